PORTOLAN ?= portolan

.PHONY: test
.DELETE_ON_ERROR:

## Build the plugin.
plugin.wasm: component.wasm manifest.json
	$(PORTOLAN) plugin pack component.wasm --manifest manifest.json --output $@

## Run the conformance suite against the made-up chat, which sets URL and TOKEN.
test: plugin.wasm
	python3 chat.py '$(PORTOLAN) plugin test plugin.wasm --setting url=$$URL --host $$URL --credential-env token=TOKEN'

# How this language builds component.wasm.
include build.mk

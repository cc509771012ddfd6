PORTOLAN ?= portolan

.PHONY: test
.DELETE_ON_ERROR:

## Build the plugin.
plugin.wasm: component.wasm manifest.json
	$(PORTOLAN) plugin pack component.wasm --manifest manifest.json --output $@

## Run the conformance suite against the made-up manager, which sets URL and TOKEN.
test: plugin.wasm
	python3 manager.py '$(PORTOLAN) plugin test plugin.wasm --may-move --setting url=$$URL --host $$URL --credential-env token=TOKEN'

# How this language builds component.wasm.
include build.mk

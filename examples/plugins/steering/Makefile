PORTOLAN ?= portolan

.PHONY: test
.DELETE_ON_ERROR:

## Build the plugin.
plugin.wasm: component.wasm manifest.json
	$(PORTOLAN) plugin pack component.wasm --manifest manifest.json --output $@

## Have it steer the service in snapshot.json, and take the conformance suite.
test: plugin.wasm
	$(PORTOLAN) plugin run plugin.wasm steer --snapshot snapshot.json
	$(PORTOLAN) plugin test plugin.wasm

# How this language builds component.wasm.
include build.mk

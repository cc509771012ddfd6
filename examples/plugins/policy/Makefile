PORTOLAN ?= portolan

.PHONY: test
.DELETE_ON_ERROR:

## Build the plugin.
plugin.wasm: component.wasm manifest.json
	$(PORTOLAN) plugin pack component.wasm --manifest manifest.json --output $@

## Have it plan for the cluster in snapshot.json and for generated ones, and check the plans as the daemon does.
test: plugin.wasm
	$(PORTOLAN) plugin run plugin.wasm propose --snapshot snapshot.json
	$(PORTOLAN) plugin test plugin.wasm

# How this language builds component.wasm.
include build.mk

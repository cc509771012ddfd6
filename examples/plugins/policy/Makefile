PORTOLAN ?= portolan

.PHONY: test
.DELETE_ON_ERROR:

## Build the plugin.
plugin.wasm: component.wasm manifest.json
	$(PORTOLAN) plugin pack component.wasm --manifest manifest.json --output $@

## Have it plan for the cluster in snapshot.json, and check the plan as the daemon does.
test: plugin.wasm
	$(PORTOLAN) plugin run plugin.wasm propose --snapshot snapshot.json

# How this language builds component.wasm.
include build.mk

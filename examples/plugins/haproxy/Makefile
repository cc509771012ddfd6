PORTOLAN ?= portolan

.PHONY: test
.DELETE_ON_ERROR:

## Build the plugin.
plugin.wasm: component.wasm manifest.json
	$(PORTOLAN) plugin pack component.wasm --manifest manifest.json --output $@

## Run the conformance suite against a real HAProxy. balancer.py sets URL and PASSWORD.
test: plugin.wasm
	python3 balancer.py '$(PORTOLAN) plugin test plugin.wasm --may-move --host $$URL --setting url=$$URL/stats \
		--setting backend=app --setting user=admin --credential-env password=PASSWORD'

# How this language builds component.wasm.
include build.mk

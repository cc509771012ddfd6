PORTOLAN ?= portolan
GO       ?= go
WIT      := ../../wit/records-0.4.0

.DELETE_ON_ERROR:

## Build the plugin: `portolan plugin build` runs this.
plugin.wasm: core.wasm manifest.json $(wildcard $(WIT)/*.wit $(WIT)/deps/*/*.wit)
	$(PORTOLAN) plugin pack core.wasm --manifest manifest.json --wit $(WIT) --output $@

# The bindings need -checklinkname=0, and leave net/http out with the tag.
core.wasm: Makefile go.mod gbk.txt $(shell find . ../../examples/plugins/go/portolan -name '*.go')
	GOOS=wasip1 GOARCH=wasm $(GO) build -tags nonethttp -buildmode=c-shared -buildvcs=false -trimpath \
	  -ldflags='-checklinkname=0 -s -w' -o $@ .
	@touch $@

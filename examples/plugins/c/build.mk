WIT_BINDGEN ?= .tools/bin/wit-bindgen

# A core module: `portolan plugin pack` makes the component of it.
component.wasm: provider.c json.h bindings/wit.c | .venv/bin/python-zig
	.venv/bin/python-zig cc --target=wasm32-wasi -mexec-model=reactor -Os -s -Wall -Ibindings \
	  provider.c bindings/wit.c bindings/wit_component_type.o -o $@

bindings/wit.c: wit/records.wit | $(WIT_BINDGEN)
	$(WIT_BINDGEN) c wit --out-dir bindings --rename-world wit --rename portolan:records/records@0.4.0=records \
	  --rename portolan:plugin/http@0.2.0=http --rename portolan:plugin/settings@0.2.0=settings

.tools/bin/wit-bindgen:
	cargo install --debug --root .tools --no-default-features --features c wit-bindgen-cli@0.63.0

.venv/bin/python-zig:
	python3 -m venv .venv
	.venv/bin/pip install --quiet --disable-pip-version-check ziglang==0.17.1

WORLD := $(shell sed -n 's/^world \([a-z-]*\) .*/\1/p' wit/*.wit)

component.wasm: $(wildcard *.js runtime/*) | node_modules/.bin/jco
	node_modules/.bin/jco componentize runtime/main.js --cwd . --wit wit --world-name $(WORLD) \
	  --backend quickjs --backend-qjs-disable-async --backend-qjs-stub-wasi --out $@

node_modules/.bin/jco:
	npm install --no-audit --no-fund

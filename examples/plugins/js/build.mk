component.wasm: provider.js | node_modules/.bin/jco
	node_modules/.bin/jco componentize provider.js --wit wit --world-name records-provider \
	  --backend quickjs --backend-qjs-disable-async --out $@

node_modules/.bin/jco:
	npm install --no-audit --no-fund

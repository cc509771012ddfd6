component.wasm: provider.js | node_modules/.bin/componentize-js
	node_modules/.bin/componentize-js provider.js --wit wit --world-name records-provider --out $@

node_modules/.bin/componentize-js:
	npm install --no-audit --no-fund

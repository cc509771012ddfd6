component.wasm: plugin.py | .venv/bin/componentize-py
	.venv/bin/componentize-py -d wit componentize plugin -o $@

bindings: | .venv/bin/componentize-py
	.venv/bin/componentize-py -d wit bindings $@

.venv/bin/componentize-py:
	python3 -m venv .venv
	.venv/bin/pip install --quiet --disable-pip-version-check componentize-py==0.25.1

component.wasm: policy.py | .venv/bin/componentize-py
	.venv/bin/componentize-py -d wit -w steering-policy componentize --stub-wasi policy -o $@

.venv/bin/componentize-py:
	python3 -m venv .venv
	.venv/bin/pip install --quiet --disable-pip-version-check componentize-py==0.25.1

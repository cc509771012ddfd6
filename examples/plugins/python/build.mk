PIP := .venv/bin/pip install --quiet --disable-pip-version-check
WIT ?= wit

component.wasm: $(wildcard *.py */*.py) .venv/libraries
	.venv/bin/componentize-py -d $(WIT) componentize -p . -p .venv/libraries provider -o $@

bindings: | .venv/bin/componentize-py
	.venv/bin/componentize-py -d $(WIT) bindings $@

# Native code cannot run in a plugin. Libraries that use it only for speed work without it.
.venv/libraries: requirements.txt | .venv/bin/componentize-py
	rm -rf $@ $@.new && mkdir $@.new
	! grep -q '^[^#]' $< || $(PIP) $(PIP_FLAGS) --no-compile --target $@.new --requirement $<
	find $@.new -name '*.so' -delete
	mv $@.new $@

.venv/bin/componentize-py:
	python3 -m venv .venv
	$(PIP) componentize-py==0.25.1

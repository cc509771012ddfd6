PIP := .venv/bin/pip install --quiet --disable-pip-version-check
WIT ?= wit
# The folder that has the package `portolan`.
KIT ?= .
# A policy has no clock and no randomness.
STUB := $(if $(wildcard $(WIT)/policy.wit),--stub-wasi)

component.wasm: $(wildcard *.py */*.py $(KIT)/portolan*.py $(KIT)/portolan/*.py) .venv/libraries
	.venv/bin/componentize-py -d $(WIT) componentize $(STUB) $(patsubst %,-p %,. $(filter-out .,$(KIT)) .venv/libraries) \
	  portolan.main -o $@

bindings: | .venv/bin/componentize-py
	.venv/bin/componentize-py -d $(WIT) bindings $@

.venv/libraries: requirements.txt | .venv/bin/componentize-py
	rm -rf $@ $@.new && mkdir $@.new
	! grep -q '^[^#]' $< || $(PIP) $(PIP_FLAGS) --no-compile --target $@.new --requirement $<
	.venv/bin/python -I $(KIT)/portolan/native.py $@.new
	mv $@.new $@

# Every component of 0.26.0 imports `componentize-py:init/types`, which the daemon refuses.
.venv/bin/componentize-py:
	python3 -m venv .venv
	$(PIP) componentize-py==0.25.1

PIP := .venv/bin/pip install --quiet --disable-pip-version-check
WIT ?= wit
# The folder that has the package `portolan`.
KIT ?= .
# A policy has no clock and no randomness.
STUB := $(if $(wildcard $(WIT)/policy.wit),--stub-wasi)
# The interfaces get short names, such as `wit_world.imports.http`.
PACKAGE := $(shell sed -n 's/^package \(.*\);/\1/p' $(WIT)/*.wit)
EXPORT := $(shell sed -n 's/^ *export \([a-z]*\);/\1/p' $(WIT)/*.wit)
IMPORTS := cache clock credentials dns-message http log settings
COMPONENTIZE := .venv/bin/componentize-py -d $(WIT) --bindings-module wit_world \
  --export-interface-name $(subst @,/$(EXPORT)@,$(PACKAGE))=$(EXPORT) \
  $(foreach it,$(IMPORTS),--import-interface-name portolan:plugin/$(it)@0.2.0=$(subst -,_,$(it)))

component.wasm: $(wildcard *.py */*.py $(KIT)/portolan*.py $(KIT)/portolan/*.py) .venv/libraries
	$(COMPONENTIZE) componentize $(STUB) $(patsubst %,-p %,. $(filter-out .,$(KIT)) .venv/libraries) portolan.main -o $@

bindings: | .venv/bin/componentize-py
	$(COMPONENTIZE) bindings $@

.venv/libraries: requirements.txt | .venv/bin/componentize-py
	rm -rf $@ $@.new && mkdir $@.new
	! grep -q '^[^#]' $< || $(PIP) $(PIP_FLAGS) --no-compile --target $@.new --requirement $<
	.venv/bin/python -I $(KIT)/portolan/native.py $@.new
	mv $@.new $@

.venv/bin/componentize-py:
	python3 -m venv .venv
	$(PIP) componentize-py==0.26.0

# Three commands matter: `make run`, `make check` and `make test`. tests/tools/gate runs the checks, and suites.py there
# lists them. All builds share a cache outside of the checkout: see .cargo/config.toml.

# The plugins in Rust. The build of host/wasm/included finds them in the same way, and embeds them in the program.
PLUGINS   := $(patsubst plugins/%/src/manifest.json,%,$(wildcard plugins/*/src/manifest.json))
GUESTS    := sandbox-guest sandbox-guest-notifier sandbox-guest-policy sandbox-guest-resource sandbox-guest-steering
DIST      := plugins/dist
WASM      := wasm32-wasip2
# As in host/wasm/included/build.rs, so that both use the same build.
FOR_WASM  := CARGO_BUILD_BUILD_DIR=$(CURDIR)/target RUSTC_WORKSPACE_WRAPPER= cargo
# It is the first build of the gate, which must not mend a Cargo.lock that was not committed.
AS_PLUGIN := --target $(WASM) --profile plugin $(if $(LINTED),--locked)
# Builds a program of the tests. Without the daemon beside it, cargo would compile most dependencies a second time.
BUILD_TOOL := cargo build --workspace --bin portolan --bin
GATE      := python3 -B tests/tools/gate
# The commit that `make upgrade-test` upgrades from: 0.5.0.
LAST_RELEASE := a351fdca
# Those that are targets of their own. `make suite NAME=dns` runs any.
SUITES    := format licences linters console api clients gateways monitoring sentinel wit examples
# Property tests and faults are the same in each run. `PROPTEST_RNG_SEED=7 make test` tries others.
export PROPTEST_RNG_SEED ?= 1
test suite: export PORTOLAN_FAULTS_SEED ?= $(PROPTEST_RNG_SEED)

.PHONY: $(SUITES) run check test test-all suite gate lint daemon screenshots openapi release package packaged package-test
.PHONY: upgrade-test release-test install-test conformance fuzz doc sdk fixtures simulate faults bench plugins guests
.PHONY: lint-components go-plugins targets packages powerdns valkey fmt clean

## Build everything and start a group of one on 127.0.0.1:8420, its data in ./portolan-data, that also
## answers DNS queries on 127.0.0.1:8453, with the lines of examples/lines.txt. Plugins that are built anew run at once.
run: daemon
	PORTOLAN_DNS_LINES=examples/lines.txt PORTOLAN_PLUGINS_TRUST=directory \
	  target/debug/portolan serve --plugins $(DIST) --dns-listen 127.0.0.1:8453

## The format, clippy, and the tests of the crates that have changed since the upstream branch, or since `BASE=COMMIT`.
## Without either, since the last commit.
check:
	@$(GATE) check $(BASE:%=--base %)

## Unit tests, simulations, stories on virtual time, and the stories on real servers that guard the three jobs.
test:
	@$(GATE) test $(ALSO:%=--also %)
	@tests/setup.sh skipped

## Every lint and every suite, in the cache's copy of the checkout. Needs root.
test-all:
	.ci/run all

## The gate.
gate:
	.ci/run

## Some suites: `make suite NAME='dns sites'`. An unknown name lists them.
suite:
	@$(GATE) run $(NAME)
$(SUITES):
	@$(GATE) run $@

## The packages under a real systemd, the image under runc, and the chart at a real API server. Needs root.
package-test:
	@$(GATE) run package

## Formatting, licences, the linters of the other languages, and clippy on all crates.
lint:
	@LINTED=1 $(GATE) run format licences linters wasm-clippy build

## Run the console's tests, and have them write the screenshots in docs/console anew.
screenshots: export PORTOLAN_SCREENSHOTS := 1
screenshots: console

## A loaded group of three of the last release, which is built from git, is upgraded one member at a time. `OLD=FILE`
## takes a ready program instead. The gate does not include it.
upgrade-test: packages daemon
	old=$(if $(OLD),$(abspath $(OLD)),$$(tests/tools/last-release.sh $(LAST_RELEASE))) && PORTOLAN_OLD_BIN=$$old \
	  cargo test --workspace --test blackbox -- --ignored --nocapture upgrades::rolling resharding::upgrade

## `cargo install` builds the last commit in an empty home, and that program changes a record at PowerDNS. The gate does
## not include it.
install-test: packages plugins
	program=$$(tests/tools/install.sh) && PORTOLAN_BIN=$$program \
	  cargo test --workspace --test blackbox plugins_included::the_bare_program

## target/debug/portolan. With the whole workspace, so that all crates have the features that the tests need.
daemon: plugins
	cargo build --workspace --bin portolan
	-@if python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then $(GATE) trim; fi

## The conformance suite of the providers, or of one: `make conformance PROVIDER=alidns`.
conformance: packages go-plugins
	$$(tests/tools/nextest.sh) run --workspace --test conformance $(PROVIDER)

## Write docs/openapi.json and docs/reference anew, after a change of the API, a command or an option.
openapi:
	PORTOLAN_OPENAPI=1 cargo test --workspace --tests --quiet _is_current

## libFuzzer on each parser of foreign input, a minute each: `make fuzz TARGETS=dns SECONDS=3600`. What breaks a rule
## is kept in the corpus, target/fuzz, and fails every later run. Needs a C++ compiler.
fuzz:
	RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/fuzz/rustc.sh cargo build --workspace --bin fuzz --features portolan-fuzz/libfuzzer
	@for target in $(or $(TARGETS),manifest component url dns dyndns page json text zone import time state lines networks form search index proxy sentinel hello site); do echo "$$target"; \
	  target/debug/fuzz target/fuzz/$$target -artifact_prefix=target/fuzz/$$target/ -verbosity=0 -print_funcs=0 \
	    -print_final_stats=1 -timeout=10 -max_total_time=$(or $(SECONDS),60) || exit; done
ifeq ($(TARGETS),)
	go=$$(tests/tools/conda.sh go) && CGO_ENABLED=0 "$$go" -C plugins/westcn test -fuzz . -fuzztime $(or $(SECONDS),60)s
endif

## The reference of the SDK, in target/doc/portolan_plugin.
doc:
	RUSTDOCFLAGS=-Dwarnings cargo doc --no-deps --all-features -p portolan-plugin

## The SDK and the crates that it needs, packed for a registry and built from the packages, in target/package.
sdk:
	cargo package --allow-dirty --all-features -p portolan-plugin -p portolan-rdata -p portolan-tsig -p portolan-credentials

## Keep what this release writes, in tests/fixtures: its messages, a member's data directory, and its interfaces.
## All later releases must accept them. What is there is never overwritten.
fixtures: packages daemon
	PORTOLAN_FIXTURES=1 cargo test --workspace --tests --quiet has_fixtures

## 100,000 runs of the simulation of survivor mode, some minutes. `make test` has 2,000 of them.
simulate:
	PORTOLAN_SEEDS=$(or $(SEEDS),100000) cargo test -p portolan-survivor whatever_happens_lines_have_one_owner

## Seeded faults, ten minutes for each part; the gate has short runs. In `PART=group`, members die, stand still,
## lose or fill their disks, get wrong clocks, hear one another badly or not at all, and users hang up or fill the store.
## In `PART=clusters`, nodes of Kvrocks, Redis and Valkey die, return with less
## data or are cut off, while shards and replica sets fail over and slots move.
## `SECONDS=3600` goes on for an hour, `SEED=7` replays. In `PART=sites`, 200 seeds (`RUNS=N`) try to fool the forecast.
## In `PART=twins`, as many seeds compare what clients get with Portolan and without it.
## In `PART=resharding`, as many seeds move slots under clients, and pause, cancel or disturb the moves.
## In `PART=balancing`, only on request, as many seeds skew clusters for `hot-slots`, and a balanced one must stay untouched.
## `PART=soak`, only on request, checks that memory, descriptors and disk level off under mixed work.
faults: export PORTOLAN_FAULTS_SECONDS := $(or $(SECONDS),600)
faults: export PORTOLAN_FAULTS_SEED := $(SEED)
faults: export PORTOLAN_FAULTS_RUNS := $(or $(RUNS),200)
faults: daemon $(if $(filter group soak,$(PART)),,packages)
	$(if $(filter-out group clusters resharding balancing sites account twins soak,$(PART)),$(error PART is group, clusters, resharding, balancing, sites, account, twins or soak))
ifeq ($(or $(PART),group),group)
	cargo test --workspace --test faults -- --nocapture whatever_happens
endif
ifeq ($(or $(PART),clusters),clusters)
	cargo test --workspace --test cluster_faults -- --nocapture --test-threads 2
	@tests/setup.sh skipped
endif
ifeq ($(or $(PART),resharding),resharding)
	cargo test --workspace --test resharding -- --nocapture --test-threads 1
	@tests/setup.sh skipped
endif
ifeq ($(PART),balancing)
	cargo test --workspace --test blackbox -- --nocapture --test-threads 1 balancing::seeded a_balanced_cluster_stays
	@tests/setup.sh skipped
endif
ifeq ($(or $(PART),sites),sites)
	cargo test --workspace --test blackbox -- --nocapture a_site_that_is_called_safe
endif
ifeq ($(PART),account)
	@tests/setup.sh all
	cargo test --workspace --test blackbox -- --nocapture the_account_is_that_of_the_clients
endif
ifeq ($(or $(PART),twins),twins)
	@tests/setup.sh all
	cargo test --workspace --test twins -- --nocapture --test-threads 1
endif
ifeq ($(PART),soak)
	cargo test --workspace --test blackbox -- --nocapture --ignored budgets::soak
endif

## Compare with etcd and others in the same run: goals.md, growth.svg and etcd.json in target/bench. `BENCH=steer,idle`
## measures these parts alone: write, read, secure, probe, steer, move, vendor, large, query, plugin, watch, growth,
## isp, outage and servers (these need root), verify, lines, sentinel, sites, postgres, everyday, history, idle, resharding, counts or
## packaged. `BENCH=pause` and `BENCH=stall` (needs root) take an hour each, and run only on request.
bench: packages guests $(if $(findstring packaged,$(or $(BENCH),packaged)),packaged)
	@tests/setup.sh all; tests/setup.sh bench
	cargo build --locked --release -p portolan
	cargo build --release -p portolan-tests --bin bench
ifneq ($(findstring plugin,$(or $(BENCH),plugin)),)
	@GO=$$(tests/tools/conda.sh go) || exit; export GO; \
	mkdir -p target/examples; cd target/examples; for language in rust c go js js-fetch python; do \
	  [ -d $$language ] || ../release/portolan plugin new --lang $$language $$language; \
	  ../release/portolan plugin build $$language || exit; done
endif
	ulimit -n $$(ulimit -Hn); etcd=$$(tests/bench/etcd.sh) && ETCD=$$etcd target/release/bench $(BENCH:%=--operations %)

## Build the components, providers and migration policies, into plugins/dist.
plugins: targets
	$(FOR_WASM) build $(AS_PLUGIN) $(PLUGINS:%=-p portolan-%)
	@mkdir -p $(DIST)
	@for plugin in $(PLUGINS); do \
	  cp -u "target/$(WASM)/plugin/portolan_$$(echo $$plugin | tr - _).wasm" $(DIST)/$$plugin.wasm; done

## The provider in Go, into target/go-plugins. It is compiled once here, and not by each test that loads it.
go-plugins: daemon
	tests/tools/go-plugins.sh

## The plugins that misbehave in the tests. With the others, so that no dependency gets other features.
guests: plugins
	$(FOR_WASM) build $(AS_PLUGIN) $(patsubst %,-p portolan-%,$(PLUGINS) $(GUESTS))

lint-components: targets
	$(FOR_WASM) clippy $(AS_PLUGIN) $(patsubst %,-p portolan-%,$(PLUGINS) $(GUESTS)) -- -D warnings

## What a release page needs for x86-64 and arm64, in target/release-files: a tarball, a .deb, an .rpm, an OCI
## image, the Helm chart, the compose file, the SBOM and checksums. It publishes nothing.
release: targets
	@tests/setup.sh release
	host/portolan/package/release.sh $(or $(ARCHITECTURES),x86_64 aarch64)

## Each program of `make release` fails a name over with a plugin, on glibc 2.17. The other architecture runs under QEMU.
release-test: packages
	@for machine in x86_64 aarch64; do tests/tools/conda.sh glibc-$$machine >/dev/null || exit; done
	PYTHONPATH=tests/interfaces/console tests/tools/suite.sh tests/packaging/release unshare --map-root-user --mount --net

## A .deb, an .rpm and an SBOM, in target/dist. `FORMATS` chooses among deb, rpm, tar, image, chart and compose.
package: packaged
	host/portolan/package/build.sh target/dist $(or $(FORMATS),deb rpm)

## The program of the packages and the image, target/packaged/portolan.
packaged: targets
	cargo build --locked --profile packaged -p portolan

## What a fresh machine lacks: the compiler's targets, and the servers that tests need.
targets:
	@tests/setup.sh build
packages: targets
	@tests/setup.sh test

## A PowerDNS on loopback with temporary data, for the tour in the README. Ctrl-C stops it.
powerdns: packages
	$(BUILD_TOOL) powerdns
	target/debug/powerdns

## Eight empty Valkey servers on loopback with temporary data, to make a cluster of. Ctrl-C stops them.
valkey:
	$(BUILD_TOOL) valkey
	target/debug/valkey

fmt:
	cargo fmt --all

## What this checkout has built and installed. `cargo clean` also empties the build cache.
clean:
	rm -rf target $(DIST)

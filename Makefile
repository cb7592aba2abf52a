# Everything a newcomer and CI need. `make demo` and `make test` install what is missing, and say what and why.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# One target directory outside the clone: a fresh clone reuses the compiled dependencies.
CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/sublet
export CARGO_TARGET_DIR ?= $(CACHE)/target
export SUBLET_IMAGES ?= $(CACHE)/images
export SUBLET_CONTAINER_FIXTURES := $(CACHE)/container-fixtures
export BIN := $(CARGO_TARGET_DIR)/debug
export PYTHONDONTWRITEBYTECODE := 1

# Cargo chooses the features of dependencies by the packages that are selected, and by whether tests are built. Every build here
# selects the workspace, and --examples counts as tests, so each dependency is compiled once. --bin then limits what is built.
BUILD := cargo build --locked --workspace --examples
# The demo's binary lacks the AWS SDK. It gets a folder of its own, so that it never replaces the full one.
DEMO := $(CARGO_TARGET_DIR)/demo
OPTIMISED_HARNESS := cargo run --release --locked --package sublet-tests --bin harness --

.PHONY: help
help:
	@awk -F ':.*## ' '/^[a-z%-]+:.*## / { sub(/%/, "NAME", $$1); printf "  make %-10s %s\n", $$1, $$2 }' Makefile
	@echo "CONTRIBUTING.md has the options, and the targets that are needed less often."

.PHONY: demo
demo: tiny-image claim-target ## One narrated trade on a local chain (KEEP=1 leaves it running)
	CARGO_BUILD_BUILD_DIR=$(CARGO_TARGET_DIR) $(BUILD) --target-dir $(DEMO) --no-default-features --bin sublet --bin harness
	@$(if $(DEBIAN),guest/debian-12/build.sh $(SUBLET_IMAGES)/debian-12)
	@$(if $(CONTAINER),$(MAKE) demo-container)
	@$(DEMO)/debug/harness demo $(if $(KEEP),--keep,$(if $(DEBIAN),--debian,$(if $(CONTAINER),--container,$(if $(filter 0,$(ROUTERS)),,--routers))))

.PHONY: build
build: ## Build the binary with all features, and the test programs
	$(BUILD) --bins

.PHONY: check
check: tools ## Format, clippy and the quick tests of what your changes reach
	@scripts/check

.PHONY: test
test: ## Everything that CI runs

.PHONY: suites
suites: ## List the suites, and mark those that changes touch
	@scripts/suites list

%-test: always ## Run one of them
	@scripts/suites run $@

# The suites whose target has another name.
.PHONY: always chaos contracts-prove experiments manual sim soak
test chaos contracts-prove experiments manual sim soak:
	@scripts/suites run $@

.PHONY: test-all
test-all: ## Run the suites that have not passed yet; needs root (TIME=90m)
	@scripts/suites all

.PHONY: lint
lint: lint-scripts ## All linters, and the dependency policy
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings
	@scripts/check-dependencies

.PHONY: lint-scripts
lint-scripts: tools
	@scripts/lint-scripts && scripts/lint/self-test

.PHONY: fuzz
fuzz: ## Fuzz the parsers of untrusted input (TIME=60 TARGET=a,b)
	@$(BUILD) --quiet --bin campaign
	@$(BIN)/campaign --time $(or $(TIME),60) $(if $(TARGET),--target $(TARGET)) $(if $(KEEP),--keep)

.PHONY: fuzz-corpus
fuzz-corpus:
	@$(BUILD) --quiet --bin campaign && $(BIN)/campaign --regenerate

.PHONY: sim-long
sim-long: ## An hour of random markets in the simulator, optimised
	$(BUILD) --bin sublet-sim \
	  $(foreach crate,daemon engine core buyer provider fleet mobility network payments trust volumes workloads runtime api p2p infra contracts,--config profile.dev.package.sublet-$(crate).opt-level=1)
	@cp --remove-destination $(BIN)/sublet-sim $(BIN)/sim-long && scripts/sim $(BIN)/sim-long $(or $(WITH),--time 3600)

# The benchmarks with real nodes. The others run in an optimised build.
WITH_NODES := $(filter infra sizes archive start run jobs ingress guest network settlements sandbox model,$(ONLY))
# The HTTP library is generic, so it is compiled as a part of the daemon.
OPTIMISED_INGRESS := $(BUILD) --bin sublet --config profile.dev.package.sublet-daemon.opt-level=2

.PHONY: bench
bench: $(if $(WITH_NODES),guest build) $(if $(filter run jobs,$(ONLY)),demo-container) $(if $(filter sandbox model,$(ONLY)),docker-image) ## Benchmarks, into reports/bench.json (QUICK=1 ONLY=tunnel)
	@$(if $(filter start,$(ONLY)),guest/debian-12/build.sh $(SUBLET_IMAGES)/debian-12)
	@$(if $(filter ingress,$(ONLY)),scripts/container-fixtures $(SUBLET_CONTAINER_FIXTURES) && $(OPTIMISED_INGRESS))
	@$(if $(filter sandbox,$(ONLY)),tests/sandboxes/with-sdks --incus) $(if $(filter model,$(ONLY)),tests/models/with-engine) \
	  $(if $(WITH_NODES),$(BIN)/harness,$(OPTIMISED_HARNESS)) bench $(if $(QUICK),--quick) $(if $(ONLY),--only $(ONLY))

.PHONY: scale
scale:
	@$(if $(MEASURE),$(OPTIMISED_HARNESS),$(BUILD) --quiet --bin harness && $(BIN)/harness) \
	  scale $(if $(MEASURE),--measure) $(if $(WRITE),--write)

.PHONY: console
console: ## Build the web console, which the binary embeds
	@scripts/console-build

.PHONY: console-site
console-site: ## Build the console that needs no node
	@scripts/console-build --site && ls build/console-site/*

.PHONY: console-check
console-check:
	@scripts/console-build --check

.PHONY: clients
clients: ## Generate the API's clients for TypeScript and Python
	@scripts/clients >/dev/null && ls build/clients

.PHONY: docs
docs: ## The API documentation of all crates
	RUSTDOCFLAGS="-D warnings" cargo doc --locked --workspace --no-deps --lib --examples

.PHONY: package
package: ## Build the Debian package, the archive and the container image
	SUBLET_COMMIT=$$(git rev-parse --short HEAD) cargo build --release --locked --package sublet
	@$(if $(filter 0,$(IMAGE)),,scripts/docker-up debian:bookworm-slim &&) IMAGE=$(or $(IMAGE),1) packaging/build $(CARGO_TARGET_DIR)/release/sublet build/package

.PHONY: release
release: ## Build and sign a release (VERSION=0.3.0 SIGNING_KEY=FILE)
	@packaging/release $(VERSION)

.PHONY: tools
tools: ## Install what is missing: QEMU, anvil, tools for guest images
	@scripts/install-tools

# The small image of the tests and the demo. Images are kept in the cache.
.PHONY: guest tiny-image
guest: tools tiny-image
tiny-image:
	@scripts/install-tools --debian && guest/build.sh $(SUBLET_IMAGES)/tiny

.PHONY: confidential-image
confidential-image: tools build
	@SUBLET_AGENT=$(BIN)/sublet-guest guest/confidential/build.sh $(SUBLET_IMAGES)/confidential

# The machine image with Docker, and the containers that tests run in it.
.PHONY: docker-image
docker-image: tools
	@guest/docker/build.sh $(SUBLET_IMAGES)/docker && scripts/container-fixtures $(SUBLET_CONTAINER_FIXTURES)

# The demo's container image, in this host's Docker.
.PHONY: demo-container
demo-container: docker-image
	@scripts/docker-up debian:bookworm-slim
	@tar -C $(SUBLET_CONTAINER_FIXTURES)/busybox -c . | docker import --change 'ENV PATH=/bin' - sublet-demo/busybox:1 >/dev/null

.PHONY: claim-target
claim-target:
	@scripts/claim-target

build check lint docs package bench scale fuzz fuzz-corpus sim-long: claim-target

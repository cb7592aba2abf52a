# Everything a newcomer and CI need. `make demo` and `make test` install what is missing, and say what and why.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# One target directory outside the clone: a fresh clone reuses the compiled dependencies.
CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/sublet
export CARGO_TARGET_DIR ?= $(CACHE)/target
export SUBLET_IMAGES ?= $(CACHE)/images
FIXTURES := $(CACHE)/container-fixtures
BIN := $(CARGO_TARGET_DIR)/debug
# Optimised, and without the cloud's SDKs, which have no part in what is measured.
MEASURE_WITH := cargo run --release --locked --package sublet-tests --no-default-features
# Of the whole workspace: for some packages alone, dependencies would be compiled anew with other features.
RUNNER := scripts/cargo-tool cargo-nextest 0.9.143 "runs the tests in parallel, one process each"
NEXTEST := runner=$$($(RUNNER)) && $$runner nextest run --locked --workspace --profile report

.PHONY: help
help: ## This list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' Makefile

.PHONY: tools
tools: ## Install what is missing: qemu, anvil and the Solidity toolchain, tools for the guest image
	@scripts/install-tools

.PHONY: guest
guest: tools ## Build the small image that tests and demo use, from Debian packages; it is kept
	@guest/build.sh $(SUBLET_IMAGES)/tiny

.PHONY: debian-test
debian-test: tools build ## Build Debian 12 and 13, boot them as tenants get them, install packages: about an hour under emulation
	@guest/debian-12/build.sh $(SUBLET_IMAGES)/debian-12 && guest/debian-13/build.sh $(SUBLET_IMAGES)/debian-13
	@$(NEXTEST) --ignore-default-filter --test-threads 1 --success-output final \
	  -E 'test(/^(debian|warm)::/) | test(/^machines::packages::/)'

.PHONY: containers-test
containers-test: tools guest build ## sublet run and sublet compose, with Docker in real machines and a private registry: reports/containers.json (ONLY=compose:: chooses by name)
	@guest/docker/build.sh $(SUBLET_IMAGES)/docker && scripts/container-fixtures $(FIXTURES)
	@scripts/docker-up debian:bookworm-slim && rm -rf reports/containers
	@export SUBLET_CONTAINER_FIXTURES=$(FIXTURES) && \
	  $(NEXTEST) --ignore-default-filter $(ONLY) -E 'test(/^(containers|addresses)::/)' && scripts/report-rows containers

.PHONY: volumes-test
volumes-test: tools guest build ## Volumes with restic in real machines, and PostgreSQL whose provider is killed: reports/volumes.json (ONLY=postgres chooses by name)
	@guest/docker/build.sh $(SUBLET_IMAGES)/docker && scripts/container-fixtures $(FIXTURES)
	@scripts/docker-up debian:bookworm-slim && rm -rf reports/volumes
	@export SUBLET_CONTAINER_FIXTURES=$(FIXTURES) && \
	  $(NEXTEST) --ignore-default-filter $(ONLY) -E 'test(/^volumes::/)' && scripts/report-rows volumes

.PHONY: jobs-test
jobs-test: tools guest build ## Batch jobs and functions in real machines, with providers that die or lie, and the Python package with Dask: reports/jobs.json (ONLY=thousand chooses by name)
	@guest/docker/build.sh $(SUBLET_IMAGES)/docker && scripts/container-fixtures $(FIXTURES) && rm -rf reports/jobs
	@export SUBLET_CONTAINER_FIXTURES=$(FIXTURES) && \
	  $(NEXTEST) --ignore-default-filter $(ONLY) -E 'test(/^jobs::/)'
	@$(if $(ONLY),,scripts/python-test $(BIN)/sublet &&) scripts/report-rows jobs

.PHONY: payments-test
payments-test: tools guest build ## Wallets without gas, vouchers, interruptible machines and reservations on a market in USDC, with containers and viem: reports/payments.json
	@guest/docker/build.sh $(SUBLET_IMAGES)/docker && scripts/container-fixtures $(FIXTURES) && rm -rf reports/payments
	@scripts/npm-install tests/interop "viem, for a foreign wallet"
	@export SUBLET_CONTAINER_FIXTURES=$(FIXTURES) && \
	  $(NEXTEST) --ignore-default-filter $(ONLY) -E 'binary_id(sublet-tests::it) & test(/^payments::/)' && scripts/report-rows payments

.PHONY: confidential-image
confidential-image: tools build ## Build the image of confidential machines, with this build's agent; it is kept
	@SUBLET_AGENT=$(BIN)/sublet-guest guest/confidential/build.sh $(SUBLET_IMAGES)/confidential

.PHONY: confidential-test
confidential-test: guest confidential-image ## Confidential machines with an emulated attester, key holders, a selfish host and an application: reports/confidential.json (ONLY=holders chooses by name)
	@SUBLET_AGENT=$(BIN)/sublet-guest guest/confidential-docker/build.sh $(SUBLET_IMAGES)/confidential-docker
	@guest/docker/build.sh $(SUBLET_IMAGES)/docker && scripts/container-fixtures $(FIXTURES) && rm -rf reports/confidential
	@export SUBLET_CONTAINER_FIXTURES=$(FIXTURES) && \
	  $(NEXTEST) --ignore-default-filter $(ONLY) -E 'package(sublet-attestation) | test(/^confidential::/)' && scripts/report-rows confidential
	@$(if $(ONLY),,SUBLET_AGENT=$(BIN)/sublet-guest guest/confidential/check.sh)

.PHONY: qemu-10-test
qemu-10-test: tools guest confidential-image ## The tests of the QEMU adapter on QEMU 10, from Debian's backports; needs root
	@runner=$$($(RUNNER)) && scripts/with-qemu-10 $$runner nextest run --locked --workspace --profile report \
	  --ignore-default-filter -E 'package(sublet-adapter-hypervisor) - test(/^(debian|warm)::/)'

# With --examples cargo chooses the features that tests get: without, much would be compiled a second time for them.
WORKSPACE := --workspace --bins --examples

.PHONY: claim-target
claim-target:
	@scripts/claim-target

build lint docs package bench scale fuzz fuzz-corpus: claim-target

.PHONY: build
build: ## Build the binary and the harness
	cargo build --locked $(WORKSPACE)

.PHONY: demo
demo: tools guest build ## The story of one trade, told while it happens; as root behind home routers (ROUTERS=0: not; KEEP=1 leaves the network up; DEBIAN=1 or CONTAINER=1: a whole Debian or a container too, minutes)
	@$(if $(DEBIAN),guest/debian-12/build.sh $(SUBLET_IMAGES)/debian-12)
	@$(if $(CONTAINER),$(MAKE) --no-print-directory demo-container)
	@$(BIN)/demo $(if $(KEEP),--keep,$(if $(DEBIAN),--debian,$(if $(CONTAINER),--container,$(if $(filter 0,$(ROUTERS)),,--routers))))

# The machine image, and the container image in this host's Docker.
.PHONY: demo-container
demo-container: tools
	@guest/docker/build.sh $(SUBLET_IMAGES)/docker && scripts/container-fixtures $(FIXTURES) && scripts/docker-up debian:bookworm-slim
	@tar -C $(FIXTURES)/busybox -c . | docker import --change 'ENV PATH=/bin' - sublet-demo/busybox:1 >/dev/null

.PHONY: experiments
experiments: tools guest build ## The three reference experiments (ADAPTER=aws: on a strict EC2 server, ADAPTER=incus: in containers)
	@$(BIN)/experiments --adapter $(or $(ADAPTER),hypervisor)

.PHONY: compose-test
compose-test: build ## Trades between containers: one on QEMU, one on EC2 (installs docker if there is none)
	@scripts/docker-up && $(BIN)/suite compose

.PHONY: public-market-test
public-market-test: compose-test ## The compose file of a public test market, on a development chain: a newcomer joins
	@scripts/public-market-test

.PHONY: chains-test
chains-test: tools guest build ## A market's first day behind each profile of real RPC endpoints: reports/chains.json
	@rm -rf reports/chains; trap 'scripts/report-rows chains' EXIT; \
	  $(NEXTEST) --ignore-default-filter --test-threads 9 -E 'test(/^chains::profiles::each::/)'

.PHONY: interop-test
interop-test: tools guest build ## js-libp2p, viem, eth-account and did-jwt-vc: a peer, a buyer and a reader of credentials that are not ours
	@scripts/npm-install tests/interop "js-libp2p, viem and did-jwt-vc, for a foreign peer"
	@env=$$(scripts/python-env interop tests/interop/requirements.txt "eth-account, a wallet that is not ours") && \
	  $(BIN)/suite interop && $$env/bin/python tests/interop/eth_account_agrees.py reports/interop.json

.PHONY: cluster-test
cluster-test: tools guest build ## Machines of an Incus or LXD server, and of a cluster of three: reports/cluster.json, and the experiments; needs root
	@scripts/incus-up >/dev/null && scripts/incus-cluster-up >/dev/null && rm -rf reports/cluster
	@scripts/incus-remote-up >/dev/null && scripts/incus-sweep
	@export INCUS_TEST_SERVER=remote && $(NEXTEST) --ignore-default-filter -E 'binary_id(sublet-adapter-incus::it) - test(/^(cluster|remote)::/)'
	@$(NEXTEST) --ignore-default-filter -E 'binary_id(sublet-adapter-incus::it)'
	@$(NEXTEST) --ignore-default-filter -E 'test(/^examples::guides::incus_/)'
	@scripts/report-rows cluster && $(BIN)/experiments --adapter incus

.PHONY: console
console: ## Build the web console into console/dist, which the binary embeds
	@scripts/console-build

.PHONY: clients
clients: ## The API's clients for TypeScript and Python, into build/clients
	@scripts/clients >/dev/null && ls build/clients

.PHONY: console-check
console-check: ## Type-check the console, and compare console/dist with what its sources make
	@scripts/console-build --check

.PHONY: console-test
console-test: tools guest build console-check ## The console in a real browser over a devnet: reports/console.json (SCREENSHOTS=1: the pictures of the manual)
	@scripts/console-test $(BIN)/sublet

.PHONY: reach-test
reach-test: tools guest build ## Peers behind home routers of four kinds trade: reports/reach.json, 2 minutes; needs root
	@$(BIN)/suite reach

.PHONY: deploy-test
deploy-test: tools guest build ## Two tiers over three providers from one file: load, a dead provider, a budget: reports/deploy.json, 4 minutes
	@$(BIN)/suite deploy

.PHONY: federation-test
federation-test: tools guest build ## A busy machine goes round three providers over shaped links, nodes die, a host is emptied: reports/federation.json; needs root (QUICK=1: four moves)
	@$(BIN)/suite federation $(if $(QUICK),--quick)

.PHONY: infra-test
infra-test: tools guest build ## Eight hosts run an application on chain, and three validators look: reports/infra.json, 4 minutes
	@$(BIN)/suite infra

.PHONY: trust-test
trust-test: tools guest build ## An outage is attested by seven validators of which two lie, and credited; credentials; grants: reports/trust.json, 3 minutes (ALONE=1: the outage only)
	@$(BIN)/suite trust
	@$(if $(ALONE),,$(NEXTEST) -E 'binary_id(sublet-tests::it) & test(/^(identity|access)::/)' && scripts/report-tests trust)

.PHONY: chaos
chaos: tools guest build ## Trades under crashes, a failing RPC, reorganisations, faults of the host, attacks; a good hour (PART=rpc: one part; SHORT=1: a few cases of each)
	@$(BIN)/suite chaos $(if $(FAULT),--part host --fault $(FAULT),$(if $(PART),--part $(PART))) $(if $(ONLY),--only $(ONLY)) $(if $(SHORT),--short)

.PHONY: attack-test
attack-test: tools guest build ## What strangers, partners, endpoints and tenants try, and what they get: reports/attacks.json
	@rm -rf reports/attacks
	@$(NEXTEST) --ignore-default-filter -E 'test(/^attacks::/)' && scripts/report-rows attacks

.PHONY: machine-test
machine-test: tools guest build ## What a tenant gets of a machine, seen from inside real ones: reports/machine.json
	@rm -rf reports/machine
	@$(NEXTEST) --ignore-default-filter -E 'test(/^(machines|own_image)::/) - test(/^machines::packages::/) | binary_id(sublet-adapter-hypervisor::it) & test(/^(grub|images|uefi)::/)'
	@scripts/report-rows machine && scripts/report-tests machine

.PHONY: soak
soak: machine-test debian-test ## All that is tried of machines, also what is too slow for CI: a whole Debian, built twice; more than an hour
	@scripts/report-tests machine
	@guest/debian-12/check.sh $(SUBLET_IMAGES)/debian-12

.PHONY: bench
bench: ## What the book, the checks of orders and the network cost: reports/bench.json, 15 minutes (QUICK=1: fewer; ONLY=tunnel: one part, no report)
	@$(if $(filter start,$(ONLY)),$(MAKE) --no-print-directory tools && guest/debian-12/build.sh $(SUBLET_IMAGES)/debian-12)
	@$(if $(filter ingress,$(ONLY)),$(MAKE) --no-print-directory tools && scripts/container-fixtures $(FIXTURES))
	@$(if $(filter run jobs,$(ONLY)),$(MAKE) --no-print-directory demo-container)
	@$(if $(filter infra sizes archive start run jobs ingress,$(ONLY)),$(MAKE) --no-print-directory guest build && SUBLET_CONTAINER_FIXTURES=$(FIXTURES) $(BIN)/bench,$(MEASURE_WITH) --bin bench --) $(if $(QUICK),--quick) $(if $(ONLY),--only $(ONLY))

.PHONY: scale
scale: ## What one peer needs at 1,000 to 100,000 peers, as docs/reference/scale.md says it (MEASURE=1: measures first, 15 minutes)
	@$(if $(MEASURE),$(MEASURE_WITH) --bin scale -- --measure,cargo run --quiet --locked --package sublet-tests --bin scale)

.PHONY: fuzz
fuzz: ## Strangers' bytes into everything that reads them (TIME=60 s for each; TARGET=a,b: these; KEEP=1: keep finds)
	@cargo run --quiet --locked --package sublet-fuzz --bin campaign -- --time $(or $(TIME),60) \
	  $(if $(TARGET),--target $(TARGET)) $(if $(KEEP),--keep)

.PHONY: fuzz-corpus
fuzz-corpus: ## Make the committed corpora anew, after a change of an envelope
	@cargo run --quiet --locked --package sublet-fuzz --bin corpus

.PHONY: sim
sim: build ## Random markets in the simulator, and fixed faults found again: reports/sim.json (SEED=7 replays one; WITH='--time 600': options)
	@$(if $(SEED),$(BIN)/sublet-sim $(SEED) $(WITH),scripts/sim $(BIN)/sublet-sim $(or $(WITH),--regressions))

.PHONY: sim-long
sim-long: claim-target ## An hour of random markets, optimised (WITH='--first 1000 --time 600': options)
	cargo build --locked --workspace --bin sublet-sim --test scenarios --config profile.dev.opt-level=1 --config profile.dev.debug=false
	@cp --remove-destination $(BIN)/sublet-sim $(BIN)/sim-long && scripts/sim $(BIN)/sim-long $(or $(WITH),--time 3600)

.PHONY: test
test: ## Everything that CI runs
	@scripts/run-all

.PHONY: test-all
test-all: ## The same, then every other suite; needs root
	@scripts/run-all --all

.PHONY: stress-test
stress-test: tools guest confidential-image ## Each end-to-end test 20 times beside two busy loops, to find races; many hours (TIMES=3; ONLY=moves:: chooses by name)
	@runner=$$($(RUNNER)) && scripts/under-load $(or $(TIMES),20) $$runner nextest run --locked --workspace --profile report \
	  --ignore-default-filter $(ONLY) -E 'binary_id(sublet-tests::it) - test(/^(machines::packages|containers|volumes::machines|jobs::containers|payments::(containers|foreign)|confidential::containers)::|a_worker_with_docker_|guides::incus_/)'

.PHONY: examples-test
examples-test: tools guest build ## The examples of the README and the manual, as typed, on sublet devnet
	@$(NEXTEST) --ignore-default-filter -E 'binary_id(sublet-tests::it) & test(/^examples::/) - test(/guides::incus_/)'

.PHONY: long-test
long-test: tools guest build ## The tests that make test leaves out, but for those of Debian, Docker, Incus and RPC profiles (ONLY=moves:: chooses by name)
	@$(NEXTEST) --ignore-default-filter $(ONLY) \
	  -E 'all() - default() - binary_id(sublet-adapter-incus::it) - test(/^(debian|warm|confidential|containers|volumes::machines|jobs|payments::(containers|foreign|jobs|reservations)|machines::packages|chains::profiles::each)::|guides::incus_/)'

.PHONY: install-test
install-test: tools ## cargo install --git of the last commit, then a machine on sublet devnet, outside the checkout
	@packaging/install-test

.PHONY: lint
lint: lint-scripts ## Format, lints, dependency policy
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings
	@scripts/check-dependencies

.PHONY: lint-scripts
lint-scripts: tools ## ESLint, ruff, shellcheck and type checks for the files that are not Rust
	@scripts/lint-scripts && scripts/lint/self-test

.PHONY: package
package: ## A Debian package, an archive, the container image, checksums and a list of contents, in build/package (SIGNING_KEY=FILE signs; IMAGE=0: no image)
	SUBLET_COMMIT=$$(git rev-parse --short HEAD) cargo build --release --locked --package sublet
	@$(if $(filter 0,$(IMAGE)),,scripts/docker-up debian:bookworm-slim &&) IMAGE=$(or $(IMAGE),1) packaging/build $(CARGO_TARGET_DIR)/release/sublet build/package

.PHONY: release
release: ## What is published of a version, signed, after looking whether it may be (VERSION=0.2.0 SIGNING_KEY=FILE)
	@packaging/release $(VERSION)

.PHONY: package-test
package-test: build ## Installs the package in a container, upgrades it, goes back, removes it (installs docker if there is none)
	@scripts/docker-up debian:bookworm-slim && packaging/test $(BIN)/sublet

.PHONY: upgrade-test
upgrade-test: tools guest build ## The package as a service of systemd, replaced while somebody rents a machine of it; two minutes
	@scripts/docker-up debian:bookworm-slim && docker build --quiet --tag sublet-systemd:test --file packaging/systemd.Dockerfile packaging
	@rm -rf build/upgrade && LEVEL=1 packaging/build $(BIN)/sublet build/upgrade && mv build/upgrade/*.deb build/upgrade/newer.deb
	@packaging/older build/upgrade/newer.deb build/upgrade/older.deb && $(BIN)/suite upgrade build/upgrade

.PHONY: limits-test
limits-test: tools guest build ## The package's service limits machines where control groups are of version 2, in a Debian in QEMU; two minutes
	@scripts/docker-up debian:bookworm-slim && docker build --quiet --tag sublet-systemd:test --file packaging/systemd.Dockerfile packaging
	@packaging/limits-test $(BIN)/sublet

.PHONY: releases-test
releases-test: tools guest build ## Each release with today's Market and this build rent of each other, on a market that it deployed (OTHER=PACKAGE.deb or COMMIT: that one)
	@for release in $(or $(OTHER),$$(awk '!/^#/ && $$3 == 2 { print $$1 }' packaging/releases)); do \
	  other=$$(packaging/program-of "$$release"); $(BIN)/suite releases "$$other"; done

.PHONY: first-hour-test
first-hour-test: tools guest build ## A bare Debian, the package, six commands: a machine, and the money back (installs docker if there is none)
	@scripts/docker-up debian:bookworm-slim && rm -rf build/first-hour && LEVEL=1 packaging/build $(BIN)/sublet build/first-hour
	@$(BIN)/suite first-hour build/first-hour

.PHONY: contracts-test
contracts-test: ## Format, build, ABI and tests of the contracts
	@contracts/bin/test

.PHONY: contracts-prove
contracts-prove: tools ## Long fuzzing, proofs, mutants, static analysis, coverage of the contracts (stops after an hour; two cores need PATIENCE=4, which allows four)
	@contracts/bin/prove

.PHONY: manual
manual: ## The manual as a site with a search: build/manual/index.html (builds mdBook the first time, some minutes)
	@scripts/manual

.PHONY: docs
docs: ## The API documentation of all crates, without warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --locked --workspace --no-deps --lib --examples

# Everything here needs Go, git, make and bash, and nothing from the network beyond
# the modules in go.sum. A test that needs more is skipped; see `make tools`.

GO ?= go

# A Go that is too old for go.mod fetches this version as a module, also where GOTOOLCHAIN=local forbids it.
ifeq ($(shell $(GO) list -m 2>/dev/null),)
override GOTOOLCHAIN = go1.27.5
export GOTOOLCHAIN
endif
# Before make 4.4, $(shell) does not see exported variables.
SHELL_GO = $(if $(GOTOOLCHAIN),GOTOOLCHAIN=$(GOTOOLCHAIN)) $(GO)

# Tests and checks are built as users get the binary: what one of them compiled,
# the next one has, and the nodes that the process tests build.
export CGO_ENABLED = 0
# `go test` need not run a part of vet again: `make vet` runs all of it. Nothing here keeps
# the information for debuggers, and it takes a seventh of the compiler's time.
export GOFLAGS := $(shell $(SHELL_GO) env GOFLAGS) -trimpath -vet=off -gcflags=all=-dwarf=false

# With an empty build cache, the compiler and the linters spend a fifth of their time on garbage
# collection unless their heaps may grow. Tests must not get this setting: some measure their heap.
BIG_HEAP = GOGC=400

# The tests that the stages name. They stand here because test/architecture checks the names in this file.
# `make test` has these tests of whole clusters, simulated and real.
MAIN_TESTS = ^(TestClustersComeBackAndLoseNothing|TestDevicesOutliveFaults|TestTourSingleNode|TestLeaderKilled|TestFollowerWiped|TestDevicesGoOnAtALeaderThatWasKilledAndWiped)$$
# The race detector sees the quick integration tests, and the long form of these.
RACED = ^(TestLeaderDiesDuringACopy|TestStoresOfEveryFormat|TestTheRemedyOfAFindingEndsItsProblem)$$
STAGE = @GO='$(GO)' MAIN_TESTS='$(MAIN_TESTS)' RACED='$(RACED)' bash .ci/stages stage $@

MAKEFLAGS += --no-print-directory

.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*/\1/p' Makefile)

# -w leaves out the 11 MB that only a debugger reads. Stack traces and profiles keep their names.
build: ## one static binary, ./holdfast
	$(GO) build -ldflags "-w -X holdfast/cli.commit=$$([ -e .git ] && git rev-parse --short HEAD 2>/dev/null)" -o holdfast .

help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-16s %s\n", $$1, $$2 }' Makefile

install: build ## binary, unit, account, manual, completions and an example configuration; DESTDIR=FOLDER: below that
	sh packaging/stage.sh ./holdfast /usr/local '$(abspath $(DESTDIR))'

PACKAGE ?= holdfast.tar.gz

package: build ## the same for other machines, where `tar -C / -xzf` installs it: make package PACKAGE=/tmp/holdfast.tar.gz
	sh packaging/archive.sh ./holdfast '$(abspath $(PACKAGE))'

ARCHES ?= amd64 arm64 armv7

dist: ## binaries, .tar.gz, .deb and .rpm packages, the container image and checksums in dist/: make dist ARCHES=arm64 VERSION=1.2.3
	@GO='$(GO)' ARCHES='$(ARCHES)' VERSION='$(VERSION)' sh packaging/dist.sh

image: ## the container image for amd64 and arm64, ./holdfast-image.tar; ARCHES=arm64: for one of them
	@GO='$(GO)' ARCHES='$(ARCHES)' VERSION='$(VERSION)' sh packaging/dist.sh image

test-dist: dist ## the packages under systemd; the image under podman; the demo and the store tests for ARM under qemu-user. Needs `make tools-dist`
	$(GO) test -count=1 -v -run '^TestPackages$$' ./systemd -dist '$(abspath dist)'
	$(GO) test -count=1 -v ./test/container -dist '$(abspath dist)'
	@GO='$(GO)' ARCHES='$(ARCHES)' sh packaging/emulate.sh

test: ## the unit tests of the core, a short simulation and the main process tests
	$(STAGE)

test-long: ## all other tests: the quick ones, the long ones, other people's clients, the race detector and the fuzz targets
	$(STAGE)

compile: ## compiles the product, the tests and the previous release, and runs no test
	$(STAGE)

# docs/internals/testing.md describes these.
STAGES = ci ci-all quick long-integration long-releases long-computed long-fuzz long-patient long-browsers long-timed long-race
.PHONY: $(STAGES)
$(STAGES):
	$(STAGE)

test-all: ## everything that has to pass before a release: lint, test and test-long
	@$(MAKE) lint
	@$(MAKE) test
	@$(MAKE) test-long

lint: ## gofmt, go mod tidy, go vet, staticcheck, and the linters of `make scripts`
	$(STAGE)

scripts: ## eslint and tsc on all JavaScript, ruff and mypy on all Python, also on the manual's samples
	@sh .ci/scripts

page: ## the status page and the console in Chromium and Firefox while nodes are killed and wiped: make page SCREENSHOTS=/tmp/pictures
	HOLDFAST_REQUIRE_TOOLS=1 $(GO) test -count=1 -timeout 20m -v -run Browser ./test/clients

pictures: ## renews docs/console.png and docs/status-page.png, from two busy sites of `make page`
	@work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
	SCREENSHOTS=$$work LOAD_SECONDS=40 HOLDFAST_REQUIRE_TOOLS=1 $(GO) test -count=1 -timeout 20m -run 'ShowsThePages/^(outage|page)\.' ./test/clients && \
	cp "$$work/console.png" "$$work/status-page.png" docs

format:
	@unformatted=$$($$($(GO) env GOROOT)/bin/gofmt -l $$(git ls-files '*.go')); \
	if [ -n "$$unformatted" ]; then echo "gofmt -w these files:" $$unformatted; exit 1; fi

tidy:
	@$(GO) mod tidy -diff || { echo "go mod tidy must succeed and change nothing"; exit 1; }

vet:
	$(BIG_HEAP) $(GO) vet ./...
	$(GO) vet -C packaging/tools ./...

staticcheck:
	$(BIG_HEAP) $(GO) tool staticcheck ./...
	checker=$$($(GO) tool -n staticcheck) && cd packaging/tools && "$$checker" ./...

unit: ## the tests of `make test` without the simulation and the process tests
	$(STAGE)

schedules: ## what broke weaker versions of the protocol, with each rule on and off
	$(STAGE)

# Exhaustive searches of the real cores for half of MINUTES, random walks for the
# other half. MEMORY_MB bounds the live heap of a search.
MEMORY_MB ?= 8000

check-long: ## the explorer, further: make check-long MINUTES=60
	EXPLORE_MINUTES=$(MINUTES) EXPLORE_MEMORY_MB=$(MEMORY_MB) $(GO) test -count=1 -timeout 0 -v -run 'KeepsTheRules|KeepTheRules' ./test/explore

test-memory: ## nodes with 512 MiB under every kind of load; the long tier has one load for each test
	$(GO) test -count=1 -timeout 0 -v -run 'IntoMemory|AFullNode|WithoutALimit' ./test/integration -memory
	$(GO) test -count=1 -timeout 0 -v -run IntoMemory ./test/mqttbench -memory

race: ## the process tests with the race detector, in the tests and in the nodes; needs a C compiler
	CGO_ENABLED=1 $(GO) test -race -count=1 -timeout 30m -p 1 ./test/integration ./test/torture ./test/soak

# -fuzz=. builds a binary whose search follows the code that it reaches. That compiles every dependency anew,
# so `make long-fuzz` takes the plain test binaries for its thousand inputs.
FUZZ_TIME ?= 10s
FUZZED = $(addprefix fuzz/,$(shell git grep -l '^func Fuzz' -- '*_test.go' 2>/dev/null | xargs -r -n 1 dirname | sort -u))
FUZZ_WORKERS ?= $(shell getconf _NPROCESSORS_ONLN)
fuzz: $(FUZZED) ## every decoder of bytes from the network or the disk, and what clients send: make fuzz FUZZ_TIME=5m

fuzz/%:
	@work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
	$(BIG_HEAP) $(GO) test -c -fuzz=. -o "$$work/test" ./$* && GO='$(GO)' sh .ci/fuzz $* "$$work/test" $(FUZZ_TIME) $(FUZZ_WORKERS)

# A run of the simulation is a function of its seed; a failure prints it.
SEED ?= 1
MINUTES ?= 10

simulate: ## one simulated run with a readable trace: make simulate SEED=7
	@$(GO) test -count=1 ./test/simulation -run '^TestReplay$$' -seed=$(SEED) -v

simulate-long: ## hunts with fresh seeds: make simulate-long MINUTES=60
	@$(GO) test -count=1 -timeout 0 ./test/simulation -run '^TestHunt$$' -hunt=$(MINUTES)m -v

power: ## cuts the power of stores and nodes at random moments: make power MINUTES=30; needs root and /dev/fuse
	$(GO) test -count=1 -timeout 0 -v -run '^TestPowerCuts$$' ./wal ./test/integration -power=$(MINUTES)m

# Real processes under every fault there is, and what checkers say of it. MINUTES is
# for each column: TARGETS=holdfast,always,default NODES=3 compares with JetStream.
# SEED=0 draws a fresh plan of faults. PREVIOUS is a git revision to upgrade from and
# to go back to. STORES=disk puts the nodes' disks into files of TMPDIR; it needs root.
TARGETS ?= holdfast
NODES ?= 3,5
PREVIOUS ?=
STORES ?= memory

torture: SEED = 0
torture: ## kill, freeze, wipe, damage, fill and cut off real nodes: make torture MINUTES=10
	$(GO) run ./test/torture -minutes $(MINUTES) -nodes $(NODES) -targets $(TARGETS) -seed $(SEED) -stores $(STORES) $(if $(PREVIOUS),-previous $(PREVIOUS))

# A whole site with its hub and its bucket, whose clocks are moved. PREVIOUS is the revision that all nodes run.
# FROM is a revision that sets the site up, which is then upgraded.
MONTHS ?= 12
FROM ?=

year: SEED = 0
year: ## months of a site's life, with an operator who follows the status: make year MONTHS=12 SEED=7
	$(GO) run ./test/torture -months $(MONTHS) -seed $(SEED) -stores $(STORES) $(if $(PREVIOUS),-previous $(PREVIOUS)) $(if $(FROM),-from $(FROM))

soak: ## hours of churn, and what grows meanwhile: make soak MINUTES=120
	$(GO) run ./test/soak -minutes $(MINUTES)

# The only targets that install packages. Only `ci` and `ci-all` depend on one of them.
tools: ## the programs, clients, browsers and linters that the tests need; on Debian, as root, with npm and micromamba
	@$(BIG_HEAP) sh .ci/tools-go & building=$$!; sh .ci/tools-conda & conda=$$!; sh .ci/tools-npm & npm=$$!; failed=0; \
	for part in tools tools-ssh tools-mosquitto tools-keepalived tools-monitoring; do sh .ci/$$part || failed=1; done; \
	for job in $$building $$conda $$npm; do wait $$job || failed=1; done; exit $$failed

tools-dist: tools ## also what test-dist needs: qemu-user, rpm, podman and skopeo
	@sh .ci/tools-dist

bench: ## three nodes and one node, each beside nats-server; BENCH="-only sync1 -rounds 1": a part
	$(GO) run ./test/bench $(BENCH)

# A build with a profile compiles every package again, so only `make dist` and `make bench` use it.
# It names ./holdfast, because pprof would otherwise record the path of the benchmark's temporary binary.
profile: build ## renews packaging/cpu.pprof, by which the compiler optimises `make dist` and `make bench`
	@work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
	$(GO) run ./test/bench -rounds 1 -seconds 5 -dir /dev/shm -binary '$(CURDIR)/holdfast' -profiles "$$work" -only holdfast,async128,async1k,consume,sync64,kvput,kvget,queue && \
	PATH="$$PATH:$(CURDIR)/.tools/mosquitto/usr/sbin" $(GO) run ./test/mqttbench -rounds 1 -seconds 3 -dir /dev/shm -binary '$(CURDIR)/holdfast' -profiles "$$work" -only qos1,qos0 && \
	$(GO) tool pprof -proto -symbolize=none -output packaging/cpu.pprof holdfast "$$work"/*.pprof

bench-uplink: ## a site and its hub on slow lines, seven minutes; BENCH="-only fast": a fast link
	$(GO) run ./test/uplinkbench $(BENCH)

bench-streaming: ## three nodes of ours beside three of nats-streaming-server; BENCH="-rounds 1": under a minute
	$(GO) run ./test/stanbench $(BENCH)

bench-mqtt: ## one node and three beside Debian's Mosquitto, over half an hour; BENCH="-only qos1 -rounds 1": a part
	PATH="$$PATH:$(CURDIR)/.tools/mosquitto/usr/sbin" $(GO) run ./test/mqttbench $(BENCH)

bench-power: ## what Holdfast, JetStream and Mosquitto lose in twenty power failures; needs root and /dev/fuse
	PATH="$$PATH:$(CURDIR)/.tools/mosquitto/usr/sbin" $(GO) run ./test/powerbench $(BENCH)

demo: ## three nodes in one process: publish, kill, wipe, heal, verify
	$(GO) run . demo

clean: ## removes what build, test, package, image, dist and tools have put here
	rm -rf holdfast holdfast.tar.gz holdfast-image.tar dist .tools .tests

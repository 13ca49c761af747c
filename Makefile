# Newcomers only need `make demo` and `make test`. `make help` lists the rest.
GO ?= go
# sudo forgets where Go's own installation is.
export PATH := $(PATH):/usr/local/go/bin
# Builds, vet and tests without the race detector use the same settings, so that they share the build cache.
STATIC := CGO_ENABLED=0 GOFLAGS='$(strip $(GOFLAGS) -trimpath)'

.PHONY: build install uninstall deb test check lint bench fuzz mutate e2e browser-test readers-test chaos demo demo-stop demo-cluster demo-cluster-stop docs clean help

# BIN is where programs are built, PREFIX where they are installed. If DESTDIR is set, it comes before PREFIX.
BIN := $(CURDIR)/bin
PREFIX ?= /usr/local
export BIN PREFIX DESTDIR

build: ## build bin/mainstay, one static binary
	@[ ! -e .git ] || git rev-parse HEAD >/dev/null # in another user's clone, Git says how to fix that; Go would hide it
	@[ -e $(BIN)/mainstay ] || echo "The first build takes a few minutes, without any output"
	$(STATIC) $(GO) build -ldflags '-s -w' -o $(BIN)/mainstay ./cmd/mainstay

$(BIN)/mainstay.1: build # the manual page shows root's default paths
	XDG_DATA_HOME=/var/lib $(STATIC) $(GO) run ./packaging/man $(BIN)/mainstay >$@

install: $(BIN)/mainstay.1 ## install program, systemd units, completion and manual page below PREFIX=/usr/local
	packaging/install.sh install

uninstall: ## remove what install put there; containers, configuration and data stay
	packaging/install.sh uninstall

deb: $(BIN)/mainstay.1 ## make a Debian package in bin/
	packaging/deb.sh

# The end-to-end tests take longest and mostly wait, so they start first and get an extra slot. `make lint` runs vet.
PACKAGES ?= $(shell echo $$(($$(nproc) + 1)))
test: ## run every test, with the race detector; installs what they need
	hack/prerequisites.sh test
	CGO_ENABLED=1 $(GO) test -race -tags docker -vet=off -p $(PACKAGES) -timeout 45m ./e2e ./...

check: lint test ## everything that must hold before a change lands

lint: ## gofmt, length of lines, vet and staticcheck
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$unformatted" ]; then echo "run gofmt -w on:"; echo "$$unformatted"; exit 1; fi
	hack/long-lines.sh
	$(STATIC) $(GO) vet -tags docker,chaos,quota,browser,readers ./...
	$(STATIC) $(GO) tool -modfile=tools/go.mod staticcheck -tags docker,chaos,quota,browser,readers ./...

bench: ## run the benchmarks; docs/benchmarks.md holds the results and how they were taken
	hack/prerequisites.sh test
	hack/bench.sh

fuzz: ## fuzz each decoder that reads foreign bytes for a minute
	hack/fuzz.sh 60s

PKG ?= ./plan ./sched
mutate: ## plant faults in PKG, one at a time, and list those that its tests miss
	$(STATIC) $(GO) run ./hack/mutate $(PKG)

e2e: ## run only the end-to-end tests: a real binary, a real engine, a real repository
	hack/prerequisites.sh test
	$(GO) test -count=1 -v -timeout 45m ./e2e/...

browser-test: ## test the web page in Chromium; PICTURES=DIR also writes screenshots
	hack/prerequisites.sh browser-test
	$(if $(PICTURES),mkdir -p $(PICTURES))
	$(STATIC) $(GO) test -tags browser -count=1 -v ./api/webpage -run Browser -pictures '$(abspath $(PICTURES))'

readers-test: ## build kubectl, Prometheus, k9s and other clients from their modules, and run them on a real cluster
	hack/prerequisites.sh readers-test
	hack/build-readers.sh $(BIN)/readers
	MAINSTAY_TEST_KUBECTL=$(BIN)/readers/kubectl $(STATIC) $(GO) test -count=1 ./api -run Kubectl
	$(STATIC) $(GO) test -tags readers -count=1 -v -timeout 30m ./e2e -run TestReaders -readers $(BIN)/readers

# Options of `make chaos`:
#   DURATION  how long faults are injected, in all tests together
#   SEED      repeats a run; 0 chooses a random seed
#   KILLS     how many leaders to kill during activations, however long that takes
#   ROUNDS    how often to take each step, however long that takes
#   ONLY      runs only the tests whose names match
DURATION ?= 10m
SEED ?= 0
KILLS ?= 0
ROUNDS ?= 0
ONLY ?= .
chaos: ## inject random faults into three and five real servers for DURATION=10m: see e2e/chaos/README.md
	hack/prerequisites.sh test
	$(STATIC) $(GO) test -tags chaos ./state/raftlog -run '^TestAnOrder' # nothing else runs the tests that need this tag
	$(STATIC) $(GO) test -tags chaos -count=1 -v -timeout 0 ./e2e/chaos -run '$(ONLY)' \
		-duration $(DURATION) -seed $(SEED) -kills $(KILLS) -rounds $(ROUNDS)

demo: build ## start Mainstay on this machine's Docker Engine with a Git copy of examples/repo
	hack/demo.sh start

demo-stop: build ## stop the demo and remove everything it made
	hack/demo.sh stop

demo-cluster: build ## start three servers and three nodes on this machine, and kill one of each
	hack/demo-cluster.sh start

demo-cluster-stop: build ## remove the cluster demo's hosts
	hack/demo-cluster.sh stop

docs: ## write the pages of docs/ that are generated from the code
	$(STATIC) $(GO) test ./object/kube -update

clean: ## stop the demo, if it runs, and remove what was built
	@if [ -e .demo ] && [ -x bin/mainstay ]; then hack/demo.sh stop; fi
	rm -rf bin
	@[ -d .demo/data/node/volumes ] || rm -rf .demo # volumes with data stay until `make demo-stop DELETE_VOLUMES=1`

help: ## list these targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# "make build" and "make test" need only Go. The targets that need more install it, as root on Debian.

GO      ?= go
BIN     := bin/aureole
PKG     := github.com/aureole-cloud/aureole
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
COMMIT  := $(shell git rev-parse HEAD 2>/dev/null)
INFO    := $(PKG)/cmd/internal/buildinfo
LDFLAGS := -s -w -X $(INFO).version=$(VERSION) -X $(INFO).commit=$(COMMIT)

# Arguments of the server in "make run", or of the benchmark: make run ARGS="--data /disk1 --data /disk2"
ARGS     ?=
# Further flags of go test in the four test tiers: make test TESTFLAGS=-count=1
TESTFLAGS ?=
# Which long suite, benchmark, cluster or setup: make test-long WHAT=deaths. "make help" lists them.
WHAT ?=

# What shortens a first build: fewer garbage collections in the compiler (-toolexec keeps that setting from the tests),
# no debug information (the linker strips it anyway), and no optimization of the huge packages that only tests use.
# The compiler fails on ec2/schemas unless it optimizes.
FASTER := '-toolexec=env GOGC=400 GOMEMLIMIT=2GiB' -gcflags=all=-dwarf=false \
	$(foreach s,ec2 iam s3 s3control acm autoscaling cloudwatch elasticloadbalancing elasticloadbalancingv2 sns route53 secretsmanager cloudwatchlogs cloudformation costexplorer,'-gcflags=github.com/aws/aws-sdk-go-v2/service/$(s)/...=-dwarf=false -N -l') \
	-gcflags=github.com/aws/aws-sdk-go-v2/service/ec2/schemas=-dwarf=false \
	'-gcflags=github.com/nats-io/nats-server/...=-dwarf=false -N -l'

# Every go command gets the flags of "make build", so that all targets share the compiled packages.
export CGO_ENABLED := 0
export GOFLAGS := $(FASTER) $(shell $(GO) env GOFLAGS 2>/dev/null) -trimpath

.DEFAULT_GOAL := build
.PHONY: help run uninstall cluster build build-as-user build-race console lint setup clean dist docs release
.PHONY: test-quick test test-race test-system test-console test-long test-server test-all search build-gate bench

help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/\1\t\2/p' Makefile | expand -t 14
	@sed -n 's/^long\/\([a-z-]*\):.*## /test-long WHAT=\1\t/p; s/^bench\/\([a-z-]*\):.*## /bench WHAT=\1\t/p' integration/long.mk | expand -t 32

# Under sudo, the owner of the source tree builds: root has no Go on its PATH, and would leave files of its own.
BUILD := $(if $(and $(SUDO_USER),$(filter 0,$(shell id -u)),$(filter-out root,$(filter $(SUDO_USER),$(shell stat -c %U .)))),build-as-user,build)

build-as-user:
	@runuser -u $(SUDO_USER) -- env -u GOFLAGS sh -lc 'PATH=$$PATH:/usr/local/go/bin exec make -C "$$0" build' '$(CURDIR)' || \
		{ echo 'The build as $(SUDO_USER) has failed. Run make without sudo: "make run" asks for root when it needs it.' >&2; exit 1; }

# It offers to install and start what virtual machines need; YES=1 skips the question. AUREOLE_HYPERVISOR=off: no offer.
run: $(BUILD) ## build and serve, by default from ./data on 127.0.0.1:9000
	@exec sh cmd/aureole/run.sh ./$(BIN) $(ARGS)

uninstall: $(BUILD) ## undo what "make run" has installed and changed on this machine; the data stays
	@exec sh cmd/aureole/uninstall.sh ./$(BIN)

cluster: $(BUILD) $(if $(WHAT),setup/$(WHAT)) ## three simulated hosts on this machine, as root; WHAT=vitess keeps the object index in Vitess, WHAT=ceph the volumes in Ceph
ifeq ($(WHAT),vitess)
	@VITESS=data-vitess/vitess exec sh cmd/aureole/cluster.sh ./$(BIN) data-vitess/nodes
else ifeq ($(WHAT),ceph)
	@CEPH=data-ceph/ceph exec sh cmd/aureole/cluster.sh ./$(BIN) data-ceph/nodes
else
	@exec sh cmd/aureole/cluster.sh ./$(BIN) $(ARGS)
endif

# One static binary: no C compiler is needed, and it runs on any Linux of the architecture.
build: ## build bin/aureole; with the web console if Node.js is installed
	@sh console/make.sh optional
	$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/aureole

build-race:
	bash .ci/compiler
	CGO_ENABLED=1 $(GO) build -race -ldflags '$(LDFLAGS)' -o $(BIN)-race ./cmd/aureole

# The test tiers. integration/tier lists what each one runs; CONTRIBUTING.md says where a new test belongs.
RUNTESTS := $(GO) run ./integration/runtests

test-quick: ## one scenario for each service, in one test binary and in virtual time
	$(GO) test -vet=off ./integration/quick $(TESTFLAGS)

test: build ## go test ./...: all tests that need only Go
	$(RUNTESTS) test $(TESTFLAGS)

test-race: build build-race ## concurrent tests, and the Go SDK against the server, under the race detector
	$(RUNTESTS) test-race $(TESTFLAGS)

test-system: build setup/system ## networks, guests, a cluster and the main clients; needs root
	$(RUNTESTS) test-system -count=1 $(TESTFLAGS)

test-console: console build ## the console in Chromium against a real server; after "make setup WHAT=console"
	WORKERS=2 sh console/make.sh test $(ARGS)

test-long: $(addprefix long/,$(or $(WHAT),fuzz tier core cluster race-server guests)) ## the long tier, or the long suites that WHAT names; most need root

# SCENARIO selects tests by name, such as SCENARIO=Reboots, and SKIP excludes tests. Without nested KVM, a scenario takes
# ten to forty minutes.
test-server: build ## the package on stock Debian servers with systemd, AppArmor and KVM, in virtual machines; needs root
	sh integration/setup.sh server
	GO='$(GO)' sh packaging/build.sh amd64
	$(GO) test -tags system,long,server -count=1 -timeout 8h -v -exec 'unshare --net' ./integration/server -run='$(SCENARIO)' -skip='$(SKIP)' $(TESTFLAGS)

REJECT_WHAT = $(if $(WHAT),$(error $@ takes SUITES instead of WHAT, such as SUITES=long/model))

# Both test COMMIT (by default HEAD) in separate git worktrees. SUITES selects rows of integration/tier/suites.go.
test-all: build-gate ## the release gate: every suite once, resumable; needs root and hours; ARGS=-dry-run prints the schedule
	$(REJECT_WHAT)
	@exec bin/gate -commit '$(COMMIT)' $(ARGS) $(SUITES)

search: build-gate ## repeat the randomized suites with new seeds and record the results; needs root; FOR=30m sets the duration (default 2h)
	$(REJECT_WHAT)
	@exec bin/gate -commit '$(COMMIT)' -search $(or $(FOR),2h) $(ARGS) $(SUITES)

build-gate:
	@$(GO) build -o bin/gate ./integration/gate

bench: bench/$(or $(WHAT),server) ## benchmark the server, or run the benchmark that WHAT names

setup: setup/$(or $(WHAT),long) ## install the long tier's dependencies, or those of WHAT=system, console, vitess or ceph; needs root

setup/%:
	$(if $(filter system long,$*),bash .ci/compiler)
	sh integration/setup.sh $*

console: ## bundle the web console, or fail without Node.js; "make build" embeds the bundle
	sh console/make.sh build

# The architectures and systems of "make dist".
ARCHS   ?= amd64 arm64
SYSTEMS ?= linux darwin

dist: ## archives, .deb, .rpm and container images in ./dist; ARCHS=amd64 SYSTEMS=linux builds for one target
	GO='$(GO)' SYSTEMS='$(SYSTEMS)' sh packaging/build.sh $(ARCHS)

release: ## the same, signed, with an apt repository, a Helm chart and the site, in ./release; see packaging/README.md
	GO='$(GO)' SYSTEMS='$(SYSTEMS)' sh packaging/release.sh $(ARCHS)

docs: ## the documentation as a site with search, in bin/site; needs Python with venv, and Node.js
	sh docs/site/build.sh

lint: ## formatting, vet, staticcheck and the house rules; with Node.js also the console
	sh console/make.sh lint
	bash .ci/lint

clean: ## remove the build output
	rm -rf bin console/dist/app console/node_modules

include integration/long.mk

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
# Seconds that each fuzz target runs.
FUZZTIME ?= 5
# How often "make kills" kills the server under each load.
KILLS    ?= 60
# Servers that "make damage" starts on a damaged directory.
DAMAGES  ?= 3000
# The version of Terraform's AWS provider that "make terraform" tests. Run it with 5.100.0 too.
PROVIDER ?= 6.46.0

# What shortens a first build: fewer garbage collections in the compiler (-toolexec keeps that setting from the tests),
# no debug information (the linker strips it anyway), and no optimization of the huge clients that tests use.
FASTER := '-toolexec=env GOGC=400 GOMEMLIMIT=2GiB' -gcflags=all=-dwarf=false \
	$(foreach s,ec2 iam s3 s3control acm autoscaling cloudwatch elasticloadbalancing elasticloadbalancingv2,'-gcflags=github.com/aws/aws-sdk-go-v2/service/$(s)/...=-dwarf=false -N -l')

# Every go command gets the flags of "make build", so that all targets share the compiled packages.
export CGO_ENABLED := 0
export GOFLAGS := $(FASTER) $(shell $(GO) env GOFLAGS 2>/dev/null) -trimpath

.DEFAULT_GOAL := build
.PHONY: run cluster build build-race test test-race test-system test-long setup-system setup lint fuzz bench clean
.PHONY: mirrors damage terraform automation roles warm kills faults

.PHONY: help
help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/\1\t\2/p' Makefile | expand -t 15

# Under sudo, the owner of the source tree builds: root has no Go on its PATH, and would leave files of its own.
BUILD := $(if $(and $(SUDO_USER),$(filter 0,$(shell id -u)),$(filter-out root,$(filter $(SUDO_USER),$(shell stat -c %U .)))),build-as-user,build)

.PHONY: build-as-user uninstall
build-as-user:
	@runuser -u $(SUDO_USER) -- env -u GOFLAGS sh -lc 'PATH=$$PATH:/usr/local/go/bin exec make -C "$$0" build' '$(CURDIR)' || \
		{ echo 'The build as $(SUDO_USER) has failed. Run make without sudo: "make run" asks for root when it needs it.' >&2; exit 1; }

# It offers to install and start what virtual machines need; YES=1 skips the question. AUREOLE_HYPERVISOR=off: no offer.
run: $(BUILD) ## build and serve, by default from ./data on 127.0.0.1:9000
	@exec sh cmd/aureole/run.sh ./$(BIN) $(ARGS)

uninstall: $(BUILD) ## undo what "make run" has installed and changed on this machine; the data stays
	@exec sh cmd/aureole/uninstall.sh ./$(BIN)

cluster: $(BUILD) ## three simulated hosts on this machine, from ./data-cluster; as root
	@exec sh cmd/aureole/cluster.sh ./$(BIN) $(ARGS)

.PHONY: cluster-vitess setup-vitess test-vitess
cluster-vitess: $(BUILD) setup-vitess ## like cluster, with the index in Vitess, from ./data-vitess; as root, 4 GB of memory
	@VITESS=data-vitess/vitess exec sh cmd/aureole/cluster.sh ./$(BIN) data-vitess/nodes

setup-vitess: ## install MySQL and etcd with micromamba, and build Vitess; as root
	sh integration/setup.sh vitess

# One static binary: no C compiler is needed, and it runs on any Linux of the architecture.
build: ## build bin/aureole; with the web console if Node.js is installed
	@sh console/make.sh optional
	$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/aureole

build-race: ## build bin/aureole-race, the server with the race detector
	bash .ci/compiler
	CGO_ENABLED=1 $(GO) build -race -ldflags '$(LDFLAGS)' -o $(BIN)-race ./cmd/aureole

# The test tiers. integration/tier lists what each one runs; CONTRIBUTING.md says where a new test belongs.
RUNTESTS := $(GO) run ./integration/runtests

test: build ## go test ./...: all tests that need only Go
	$(RUNTESTS) test $(TESTFLAGS)

test-race: build build-race ## concurrent tests, and the Go SDK against the server, under the race detector
	$(RUNTESTS) test-race $(TESTFLAGS)

test-system: build setup-system ## networks, guests, a cluster and the main clients; as root
	$(RUNTESTS) test-system -count=1 $(TESTFLAGS)

test-long: build build-race setup ## fuzzing, then all tests with the race detector and new seeds; as root, one to two hours
	rm -rf bin/test/responses && mkdir -p bin/test/responses
	AUREOLE_TEST_RESPONSES=$(CURDIR)/bin/test/responses FUZZTIME=$(FUZZTIME) $(RUNTESTS) test-long -count=1 $(TESTFLAGS)

setup-system: ## install what "make test-system" needs
	bash .ci/compiler
	sh integration/setup.sh system

setup: ## install what "make test-long" needs
	bash .ci/compiler
	sh integration/setup.sh long

.PHONY: console setup-console test-console test-console-long bench-console
console: ## bundle the web console, or fail without Node.js; "make build" embeds the bundle
	sh console/make.sh build

setup-console: ## install Node.js and Chromium; as root
	sh integration/setup.sh console

test-console: console build ## the console in Chromium against a real server; needs what setup-console installs
	WORKERS=2 sh console/make.sh test $(ARGS)

test-console-long: console build setup ## the console's long flows, a real guest, and its command lines; as root
	rm -f bin/command-lines
	COMMAND_LINES=$(CURDIR)/bin/command-lines TAGS='^(?!.*@bench)' sh console/make.sh test $(ARGS)
	python3 console/tests/command_lines.py bin/command-lines

.PHONY: bench-metrics
bench-metrics: ## the CPU that 10,000 simulated instances take for their metrics and 2,000 alarms; ten minutes
	$(GO) test -timeout 30m -run '^$$' -bench IdleRegion -benchtime 1x ./integration/cloudwatch

bench-console: console build ## the console's speed in Chromium, also with 1,000,000 objects and 5,000 instances
	TAGS=@bench sh console/make.sh test $(ARGS)

mirrors: setup ## mirrored volumes on three simulated hosts: snapshots, stale mirrors, takeovers, and kills during migrations
	$(GO) test -tags system,long,mirrors -timeout 1h -v -run 'Mirror|TestMigration' ./integration/hosts -hosts.disks -hosts.move-kills 6

.PHONY: truth-table bench-network bench-balancer
truth-table: setup-system ## packets in 500 generated networks, on one host and on three, and the mutants; as root, 20 minutes
	$(GO) test -tags system,long -count=1 -timeout 1h -v ./core/ec2/dataplane/truthtable -table.networks 500
	sh core/ec2/dataplane/truthtable/mutants.sh

bench-network: setup-system ## flows and changes in a large VPC against a small one, and a NAT gateway against bare NAT; as root
	$(GO) test -tags system -timeout 1h -run '^$$' -bench . -skip Balancer -benchtime 15x ./core/ec2/dataplane/truthtable

bench-balancer: setup-system ## load balancers against plain routing and HAProxy; as root, 2 minutes
	command -v haproxy && command -v wrk || apt-get install -y --no-install-recommends haproxy wrk
	$(GO) test -tags system -timeout 1h -run '^$$' -bench Balancer -benchtime 9x ./core/ec2/dataplane/truthtable

.PHONY: test-year bench-years
test-year: setup-system ## a year of backups under faults, on one server and on three nodes; as root, half an hour, 18 GB of memory
	$(GO) test -tags system,long,year -count=1 -timeout 90m -v -run TestYear ./integration/years $(ARGS)

bench-years: setup-system ## the seeks and the speed of a scrub, and uploads beside a frozen disk; as root
	$(GO) test -tags system,long -count=1 -timeout 30m -v -run InOrder -bench . -benchtime 1x ./integration/years

.PHONY: deaths
deaths: setup ## 100 deaths of simulated hosts under guests that write; see docs/reference/hosts.md
	$(GO) test -tags system,long -timeout 5h -v -run TestGuestRecoversFromHostFailures ./integration/hosts -hosts.disks -hosts.outages 4 -hosts.deaths 12 -hosts.lease 20s
	$(GO) test -tags system,long -timeout 5h -v -run TestGuestRecoversFromHostFailures ./integration/hosts -hosts.disks -hosts.outages 4 -hosts.deaths 90 -hosts.lease 6s
	$(GO) test -tags system,long -timeout 2h -v -skip 'TestPlace|TestComputeOnly' ./integration/hosts -hosts.stores 3 -hosts.disks -hosts.outages 2 -hosts.deaths 6
	$(GO) test -tags system,long -timeout 1h -v -run TestVPCSpansHosts ./integration/hosts -hosts.stores 1 -hosts.relay-above 1
	sh integration/hosts/mutants.sh

damage: ## damage the files of a store and of a data directory at thousands of places: every loss must be reported
	$(GO) test -tags system,long -timeout 2h -v -run 'TestDamageNeverLosesRowsSilently' ./storage/kv/local -damage.places 200
	$(GO) test -tags system,long -timeout 4h -v -run 'TestDamagedDirectory$$' ./cmd/internal/server -damage.cases $(DAMAGES) -damage.seed $$(date +%s)

terraform: setup ## version PROVIDER of Terraform's AWS provider against S3, IAM and EC2, with real guests too
	sh integration/provider.sh $(PROVIDER)
	$(GO) test -tags system,long,terraform -count=1 -timeout 1h -run 'TestTerraform' -v ./integration/autoscaling ./integration/clients ./integration/ec2api ./integration/ec2 ./integration/iamapi ./integration/elbapi ./integration/jsonapi ./integration/cloudwatch

# The tests that are left out cut the power of the embedded store, search its files, or count its allocations.
test-vitess: setup-vitess ## kvtest, fault histories and their mutants on a real Vitess; as root, up to an hour, 8 GB of memory
	$(GO) test -tags system,vitess -count=1 -p 1 -timeout 2h -v -run TestVitess ./storage/kv/mysql ./integration/linear
	sh integration/vitess/mutants.sh

.PHONY: test-mysql
test-mysql: build setup-system ## the tests of S3 with the index in a real MySQL; as root, ten minutes
	AUREOLE_TEST_INDEX=mysql AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) test -count=1 -p 1 -timeout 30m \
		-skip 'PowerCuts$$|^TestFilesContainNoPlaintextOrKeys$$|^TestEncryptedAtRest$$|^TestAllocations' \
		./core/s3/object ./s3api ./integration/clients $(TESTFLAGS)

.PHONY: test-docs
test-docs: setup ## the commands of the tutorial and the how-tos, as written; as root
	sh integration/provider.sh $(PROVIDER)
	$(GO) test -tags system,long,docs -count=1 -timeout 1h -v ./integration/docs

# The network namespace keeps the other stores from calling their makers.
MIGRATION := -count=1 -timeout 2h -v -exec "unshare --net sh -c 'ip link set lo up && exec \"\$$@\"' sh"

.PHONY: test-migration bench-migration
test-migration: ## migrations from the real programs, with kills, and their how-tos; as root
	sh integration/setup.sh migration
	$(GO) test -tags system,long,migration $(MIGRATION) ./integration/migration -skip TestMeasure $(ARGS)

bench-migration: ## a migration beside mc and rclone, and its memory with a million objects; as root
	sh integration/setup.sh migration
	$(GO) test -tags system,long,migration $(MIGRATION) ./integration/migration -run TestMeasure $(ARGS)

automation: setup ## Ansible's collection, salt-cloud and Packer's builder for AWS against EC2, with real guests too
	sh integration/setup.sh automation
	$(GO) test -tags system,long,automation -timeout 30m -run 'TestAnsible|TestSalt|TestPacker' -v ./integration/ec2api ./integration/ec2

roles: setup ## the AWS CLI in a Debian guest, with the role of its instance; some minutes
	$(GO) test -tags system,long,roles -timeout 40m -run 'TestInstanceRole$$' -v ./integration/cloudinit

warm: setup ## launches of a warm image against cold ones, and a hundred warm instances at once; needs 10 GB of memory
	$(GO) test -tags system,long,warm -timeout 40m -p 1 -run TestWarm -v ./integration/ec2 ./integration/cloudinit

kills: setup ## kill -9 under load, KILLS times on one device and on three, with every acknowledged write read back; "make test-long" does so 25 times
	$(GO) test -tags system,long -timeout 2h -run TestKillLosesNoAcknowledgedWrite -v ./integration/crash -crash.rounds=$(KILLS)
	$(GO) test -tags system,long -timeout 2h -run TestKillLosesNoAcknowledgedWrite -v ./integration/crash -crash.rounds=$(KILLS) -crash.devices=3
	$(GO) test -tags system,long -timeout 2h -v ./integration/linear -linear.length=$(KILLS)s -linear.kills=$(KILLS)
	$(GO) test -tags system,long -timeout 2h -run TestVolumeActionsSurviveServerKills -v ./integration/ec2 -disk.stages

faults: setup ## the long fault runs of a cluster, and the mutants that the tests must catch; see docs/explanation/faults.md
	$(GO) test -tags system,long -timeout 4h -v -run 'TestFaults|TestFailover' ./storage/kv/replicated -kv.seed 0 -faults.histories 240 -faults.kills 500
	$(GO) test -tags system,long -timeout 12h -v -run TestFaults ./integration/cluster -faults.seed 0 -faults.more -faults.power -faults.overlap \
		-faults.histories 60 -faults.rounds 28 -faults.reads 100 -faults.pause 1ms
	for nodes in 3 5; do $(GO) test -tags system,long -timeout 12h -v -run TestFaults ./integration/cluster -faults.seed 0 -faults.second \
		-faults.nodes $$nodes -faults.histories 10 -faults.rounds 30 || exit; done
	$(GO) test -tags system,long -timeout 4h -v -run 'TestFailover|TestCLISyncSurvivesANodeKill|TestUpgrade' ./integration/cluster \
		-faults.kills 100 -sync.files 15000 -upgrade.from '$(abspath $(PREVIOUS))'
	$(GO) test -tags system,long -timeout 1h -v -run TestCatchUpUnderLoad ./integration/cluster -catchup.objects 80000 -catchup.ready 15s
	sh integration/cluster/mutants.sh

# The architectures of "make dist".
ARCHS ?= amd64 arm64

.PHONY: dist test-dist
dist: ## archives, .deb, .rpm and container images in ./dist; ARCHS=amd64 builds for one architecture
	GO='$(GO)' sh packaging/build.sh $(ARCHS)

# TESTFLAGS=-dist.cold compiles the second build with an empty cache.
test-dist: dist ## the packages under systemd in a fresh Debian, the image, the files of deploy/, and equal bytes; as root
	sh integration/setup.sh dist
	$(GO) -C packaging vet .
	$(GO) test -tags system,long,dist -count=1 -timeout 1h -v ./integration/dist $(TESTFLAGS)

.PHONY: test-server
# STORY selects tests by name, such as STORY=Reboots. Without nested KVM, a story takes ten to forty minutes.
test-server: build ## the package on stock Debian servers with systemd, AppArmor and KVM, in virtual machines; as root
	sh integration/setup.sh server
	GO='$(GO)' sh packaging/build.sh amd64
	$(GO) test -tags system,long,server -count=1 -timeout 8h -v -exec 'unshare --net' ./integration/server -run='$(STORY)' $(TESTFLAGS)

fuzz: ## each fuzz target for FUZZTIME seconds
	FUZZTIME=$(FUZZTIME) bash .ci/fuzz

bench: build ## measure the server; BENCH_PEER=URL measures another one beside it, ARGS=-quick takes a minute
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) run ./integration/bench $(ARGS)

.PHONY: bench-minio
bench-minio: build ## "make bench" with three nodes beside three of MinIO, in a network namespace; needs micromamba
	@command -v micromamba >/dev/null || { echo 'micromamba is not on PATH; MinIO comes from conda-forge' >&2; exit 1; }
	test -x bin/minio/bin/minio || micromamba create -qy -p $(CURDIR)/bin/minio --override-channels -c conda-forge minio-server=2025.01.20.14.49.07
	$(GO) build -o bin/bench ./integration/bench
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) unshare -rn sh -ec 'ip link set lo up; ip address add 192.0.2.1 dev lo; \
		exec bin/bench -nodes 3 -minio bin/minio/bin/minio -minio-ip 192.0.2.1 -only put-4k,get-4k,put-1m,put-64m,get-64m,copy-64m,metadata-64m $(ARGS)'

.PHONY: bench-moto
bench-moto: build ## the start and 500 calls of an ephemeral server beside moto_server; needs Python with venv
	python3 -m venv bin/moto && bin/moto/bin/pip install --quiet -r integration/bench/moto/requirements.txt
	bin/moto/bin/python integration/bench/moto/compare.py $(BIN) $(ARGS)

.PHONY: bench-groups
bench-groups: ## the processor time of 1,000 idle Auto Scaling groups with 10,000 simulated instances; takes 25 minutes
	$(GO) test -tags system,long -timeout 1h -run '^$$' -bench IdleGroups -benchtime 5x ./integration/autoscaling $(ARGS)

.PHONY: bench-growth
bench-growth: build ## the index in MySQL: 3 and 9 nodes, 100,000 and 10 million objects; after "make setup-system"; needs 8 GB
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) run ./integration/bench -growth -million 10000000 -duration 2s $(ARGS)

.PHONY: bench-region
bench-region: build ## what hosts and calls cost in regions of up to a million instances; needs 22 GiB; ARGS=-region.sizes=2000,40000
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) test -v -timeout 2h -run '^$$' -bench . -benchtime 1x ./cmd/internal/regiontest $(ARGS)

.PHONY: test-region
test-region: build ## three nodes and 100,000 instances: the leader is killed during launches, then 100 hosts die
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) test -v -timeout 1h -run Survives ./cmd/internal/regiontest -region.failure-size 100000 $(ARGS)

.PHONY: bench-disks
bench-disks: ## volumes against a raw file in a real guest, and the cost of snapshots; as root, after "make setup"
	$(GO) test -tags system,long,diskspeed -count=1 -timeout 30m -run 'TestDiskSpeed|TestManyVolumes' -v ./integration/ec2 $(ARGS)

lint: ## formatting, vet, staticcheck and the house rules; with Node.js also the console
	sh console/make.sh lint
	bash .ci/lint

clean:
	rm -rf bin console/dist/app console/node_modules

# The long suites and the benchmarks. "make test-long WHAT=deaths" runs long/deaths, and "make bench WHAT=region" runs
# bench/region. Every long/ target needs a row in integration/tier/suites.go, and must finish within 90 minutes.

# $(call size,GATE,FULL) is the size of a randomized suite. At the gate's size, every kind of fault occurs at least
# once; "make search" repeats that with new seeds. FULL=1 asks for one long run instead, which can take two hours.
size = $(if $(FULL),$2,$1)

# Seconds that each fuzz target runs.
FUZZTIME ?= $(call size,1,5)
# How often long/kills kills the server under each load.
KILLS    ?= $(call size,6,60)
# Servers that long/damage starts on a corrupt directory.
DAMAGES  ?= $(call size,300,3000)
# Sequences that long/stacks runs.
SEQUENCES ?= $(call size,200,2000)
# The binary that long/failover upgrades from. If empty, the one that "make setup" has built.
PREVIOUS ?=
# The version of Terraform's AWS provider that long/terraform tests. Run it with 5.100.0 too.
PROVIDER ?= 6.46.0
# The network namespace keeps the other stores from calling their makers.
MIGRATION := -count=1 -timeout 2h -v -exec "unshare --net sh -c 'ip link set lo up && exec \"\$$@\"' sh"

long/tier: build setup/long ## long tier: the APIs, clients and commands, with the race detector and new seeds; needs root
	rm -rf bin/test/responses && mkdir -p bin/test/responses
	AUREOLE_TEST_RESPONSES=$(CURDIR)/bin/test/responses $(RUNTESTS) test-long -count=1 $(TESTFLAGS)

long/core: build setup/long ## long tier: core, storage and netfw; needs root
	$(RUNTESTS) long/core -count=1 $(TESTFLAGS)

long/cluster: build setup/long ## long tier: clusters and disk failures; needs root
	$(RUNTESTS) long/cluster -count=1 $(TESTFLAGS)

long/race-server: build-race setup/long ## long tier: the Go SDK and crash tests against a server built with the race detector; needs root
	$(RUNTESTS) long/race-server -count=1 $(TESTFLAGS)

long/guests: build setup/long ## long tier: the tests that boot guests; needs root
	$(RUNTESTS) long/guests -count=1 $(TESTFLAGS)

long/fuzz: ## each fuzz target for FUZZTIME seconds
	FUZZTIME=$(FUZZTIME) bash .ci/fuzz

long/kills: setup/long ## kill -9 under load, KILLS times on one device and on three; every acknowledged write is read back
	$(GO) test -tags system,long -timeout 2h -run TestKillLosesNoAcknowledgedWrite -v ./integration/crash -crash.rounds=$(KILLS)
	$(GO) test -tags system,long -timeout 2h -run TestKillLosesNoAcknowledgedWrite -v ./integration/crash -crash.rounds=$(KILLS) -crash.devices=3
	$(GO) test -tags system,long -timeout 2h -v ./integration/linear -linear.length=$(KILLS)s -linear.kills=$(KILLS)
	$(GO) test -tags system,long -timeout 2h -run TestVolumeActionsSurviveServerKills -v ./integration/ec2 -disk.stages

long/damage: ## corrupt the files of a metadata store and a data directory; every loss must be reported
	$(GO) test -tags system,long -timeout 2h -v -run 'TestDamageNeverLosesRowsSilently' ./storage/kv/local -damage.places $(call size,20,200)
	$(GO) test -tags system,long -timeout 4h -v -run 'TestDamagedDirectory$$' ./cmd/internal/server -damage.cases $(DAMAGES)

long/stacks: ## SEQUENCES random sequences of CloudFormation updates, failures and rollbacks; half a second of CPU each
	$(GO) test -tags system,long -timeout 4h -v -run TestRandomSequencesWithFailingCalls ./integration/stacks -stacks.sequences $(SEQUENCES)

# In virtual time, a second thread mostly spins.
long/model: ## the model-based test across services: 300 faults, or 1,000 with FULL=1; needs only Go
	GOGC=400 $(GO) test -tags system,long -count=1 -cpu 1 -timeout 80m -v ./integration/model -model.faults 100 -model.histories $(call size,3,10) $(ARGS)

long/operator: ## random backups, restores, rollbacks, cuts and failovers of a region pair: 100 sequences, or 500 with FULL=1; needs only Go
	GOGC=400 $(GO) test -tags system,long -count=1 -cpu 1 -timeout 80m -run TestOperatorSteps ./integration/regions -operator.sequences $(call size,100,500)

long/disasters: setup/long ## destroy the primary region at 20 random moments of restic's and kopia's backups and prunes
	$(GO) test -tags system,long -count=1 -timeout 1h -v -run TestSnapshotsUpToTheRecoveryPoint ./integration/regions -drill.disasters 20

long/model-mutants: ## services with a deliberate bug each, which the model must catch
	sh integration/model/mutants.sh

long/store-faults: ## fault injection in the replicated metadata store; see docs/explanation/faults.md
	$(GO) test -tags system,long -timeout 4h -v -run 'TestFaults|TestFailover' ./storage/kv/replicated \
		-faults.histories $(call size,24,240) -faults.kills $(call size,50,500)

long/faults: setup/long ## fault injection in real nodes, with overlapping faults and power cuts
	$(GO) test -tags system,long -timeout 12h -v -run TestFaults ./integration/cluster -faults.more -faults.power -faults.overlap \
		-faults.histories $(call size,6,60 -faults.rounds 28) -faults.reads 100 -faults.pause 1ms

SECOND_FAULTS = $(GO) test -tags system,long -timeout 12h -v -run TestFaults ./integration/cluster -faults.second \
	-faults.histories $(call size,2,10 -faults.rounds 30)

long/second-faults: setup/long ## during each fault, kill as many more nodes as the status says the cluster tolerates
	$(SECOND_FAULTS) -faults.nodes 3

long/five-nodes: setup/long ## the same with five nodes, of which two may fail
	$(SECOND_FAULTS) -faults.nodes 5

long/failover: setup/long ## repeated leader failover, a CLI sync during a node failure, and an upgrade
	$(GO) test -tags system,long -timeout 4h -v -run 'TestFailover|TestCLISyncSurvivesANodeKill|TestUpgrade' ./integration/cluster \
		-faults.kills $(call size,10,100) -sync.files $(call size,1500,15000) -upgrade.from '$(abspath $(PREVIOUS))'

long/catch-up: setup/long ## a node catches up with a 1.2 GiB shard under load; needs an idle machine
	$(GO) test -tags system,long -timeout 1h -v -run TestCatchUpUnderLoad ./integration/cluster -catchup.objects 80000 -catchup.ready 15s

long/mutants: setup/long ## nodes and hosts with a deliberate bug each, which the tests must catch
	sh integration/cluster/mutants.sh
	sh integration/hosts/mutants.sh

long/deaths: setup/long ## every kind of host failure under guests that write; see docs/reference/hosts.md
	$(GO) test -tags system,long -timeout 5h -v -run TestGuestRecoversFromHostFailures ./integration/hosts -hosts.disks -hosts.every-fault -hosts.deaths $(call size,6,12) -hosts.lease 20s
	$(GO) test -tags system,long -timeout 5h -v -run TestGuestRecoversFromHostFailures ./integration/hosts -hosts.disks -hosts.every-fault -hosts.deaths $(call size,6,90) -hosts.lease 6s

long/compute-only: setup/long ## the multi-host tests with compute-only hosts
	$(GO) test -tags system,long -timeout 2h -v -skip 'TestPlace|TestComputeOnly' ./integration/hosts -hosts.stores 3 -hosts.disks -hosts.outages 2 -hosts.deaths 6
	$(GO) test -tags system,long -timeout 1h -v -run TestVPCSpansHosts ./integration/hosts -hosts.stores 1 -hosts.relay-above 1

long/journal: ## 200 histories of the metadata journal, with a rebuild after every round; needs only Go
	$(GO) test -count=1 -timeout 1h -v ./storage/journal -histories 200

long/mirror-faults: ## 1,500 faults of a mirrored volume's hosts and disks in virtual time, then planted bugs; needs only Go
	$(GO) test -tags system,long -count=1 -cpu 1 -timeout 1h -v ./storage/volumemirror -mirror.rounds 50
	sh storage/volumemirror/mutants.sh

long/mirrors: setup/long ## mirrored volumes on three simulated hosts: snapshots, stale mirrors, takeovers, and kills during migrations
	$(GO) test -tags system,long,mirrors -timeout 1h -v -run 'Mirror|TestMigration' ./integration/hosts -hosts.disks -hosts.move-kills 6

long/backend-changes: setup/long setup/ceph ## ModifyVolume between local files, mirrors and Ceph under a writing guest, with kills
	$(GO) test -tags system,long,mirrors -timeout 1h -v -run TestBackendChange ./integration/hosts -hosts.disks

long/backends: setup/long setup/ceph ## the conformance suite for local, mirrored and Ceph volumes, and Ceph's own features, with real guests
	$(GO) test -tags system,long,mirrors -count=1 -timeout 1h -v -run 'TestBackendConformance|TestCeph' ./integration/hosts -hosts.disks

long/rbd: setup/ceph ## keys, fencing and 60 faults on a real Ceph, with a verifying writer and no guests
	$(GO) test -tags system,long,mirrors -count=1 -timeout 3h -v -run TestRBD ./core/host/agent/volume -rbd.faults $(call size,60,300) $(ARGS)

long/volume-faults: setup/long setup/ceph ## 34 faults of hosts, disks and OSDs under a guest that verifies its writes, on mirrors and on Ceph RBD
	$(GO) test -tags system,long,mirrors -count=1 -timeout 3h -v -run TestVolumeFaults ./integration/hosts -hosts.disks -volumes.rounds $(call size,1,4) $(ARGS)

long/terraform: setup/long ## version PROVIDER of Terraform's AWS provider against S3, IAM and EC2, with real guests too
	sh integration/provider.sh $(PROVIDER)
	$(GO) test -tags system,long,terraform -count=1 -timeout 1h -run 'TestTerraform' -v ./integration/autoscaling ./integration/clients ./integration/ec2api ./integration/ec2 ./integration/iamapi ./integration/elbapi ./integration/jsonapi ./integration/messaging ./integration/cloudwatch ./integration/regions

long/automation: setup/long ## Cloud Custodian, Ansible's collection, salt-cloud and Packer's builder for AWS against EC2, with real guests too
	sh integration/setup.sh automation
	$(GO) test -tags system,long,automation -count=1 -timeout 30m -run 'TestAnsible|TestSalt|TestPacker|TestCloudCustodian' -v ./integration/autoscaling ./integration/ec2api ./integration/ec2

long/roles: setup/long ## the AWS CLI in a Debian guest, with the role of its instance; some minutes
	$(GO) test -tags system,long,roles -count=1 -timeout 40m -run 'TestInstanceRole$$' -v ./integration/cloudinit

long/warm: setup/long ## launches of a warm image against cold ones, and a hundred warm instances at once; needs 10 GB of memory
	$(GO) test -tags system,long,warm -count=1 -timeout 40m -p 1 -run TestWarm -v ./integration/ec2 ./integration/cloudinit

long/truth-table: setup/system ## real packets against a model in generated networks, on one host and on three; needs root
	$(GO) test -tags system,long -count=1 -timeout 1h -v ./core/ec2/dataplane/truthtable -table.networks $(call size,100,500)

long/network-mutants: setup/system ## firewall and routing rules with a deliberate bug each, which the tests must catch; needs root
	sh core/ec2/dataplane/truthtable/mutants.sh

long/docs: setup/long ## the commands of the tutorial and the how-tos, as written; needs root
	sh integration/provider.sh $(PROVIDER)
	$(GO) test -tags system,long,docs -count=1 -timeout 1h -v ./integration/docs

long/year: setup/system ## a year of backups under faults, on one server and on three nodes; needs root, half an hour, 18 GB of memory
	$(GO) test -tags system,long,year -count=1 -timeout 90m -v -run TestYear ./integration/years $(ARGS)

# The soak test cannot be much shorter: caches and grace periods must reach their steady state in its first quarter.
# It uses little CPU, so the gate runs it beside other suites.
long/soak: ## load on all services must leave memory, goroutines, descriptors and disk use flat; two hours with FULL=1
	$(GO) test -tags system,long,soak -count=1 -timeout 3h -v -run TestSoak ./cmd/internal/server -soak.for $(call size,75m,2h) $(ARGS)

long/migration: ## migrations from real object stores, with kills, and their how-tos; kills during transitions to MinIO; needs root
	sh integration/setup.sh migration
	$(GO) test -tags system,long,migration $(MIGRATION) ./integration/migration -skip TestMeasure $(ARGS)

# The tests that are left out cut the power of the embedded store, search its files, or count its allocations.
long/mysql: build setup/long ## the tests of S3 and of usage with the object index in a real MySQL; needs root, ten minutes
	AUREOLE_TEST_INDEX=mysql AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) test -count=1 -p 1 -timeout 30m \
		-skip 'PowerCuts$$|^TestFilesContainNoPlaintextOrKeys$$|^TestEncryptedAtRest$$|^TestAllocations' \
		./core/s3/object ./core/services/queue/spool ./s3api ./integration/clients $(TESTFLAGS)
	AUREOLE_TEST_INDEX=mysql $(GO) test -tags system,long -count=1 -timeout 40m ./integration/usage

long/vitess: setup/vitess ## kvtest, fault histories and their mutants on a real Vitess; needs root, up to an hour, 8 GB of memory
	$(GO) test -tags system,vitess -count=1 -p 1 -timeout 2h -v -run TestVitess ./storage/kv/mysql ./integration/linear
	sh integration/vitess/mutants.sh

# The 250 simulated hosts of a process share a heap. With less room, its collector would stall their heartbeats.
long/region: build ## three nodes and 100,000 instances: the leader is killed during launches, then 100 hosts die
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) test -v -timeout 1h -run Survives ./cmd/internal/regiontest -region.failure-size 100000 -region.host-mib 12 $(ARGS)

# TESTFLAGS=-dist.cold compiles the second build with an empty cache.
long/dist: dist ## the packages under systemd in a fresh Debian, the image, the files of deploy/, and equal bytes; needs root
	sh integration/setup.sh dist
	$(GO) -C packaging vet .
	$(GO) test -tags system,long,dist -count=1 -timeout 1h -v ./integration/dist $(TESTFLAGS)

long/console: console build setup/long ## the console's long flows, a real guest, and its command lines; needs root
	rm -f bin/command-lines
	COMMAND_LINES=$(CURDIR)/bin/command-lines TAGS='^(?!.*@bench)' sh console/make.sh test $(ARGS)
	python3 console/tests/command_lines.py bin/command-lines

bench/server: build ## measure the server; BENCH_PEER=URL measures another one beside it, ARGS=-quick takes a minute
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) run ./integration/bench $(ARGS)

bench/metrics: ## the CPU that 10,000 simulated instances take for their metrics and 2,000 alarms; ten minutes
	$(GO) test -timeout 30m -run '^$$' -bench IdleRegion -benchtime 1x ./integration/cloudwatch

bench/usage: ## the CPU that the ledger, the estimate and the export take for 100,000 unchanged instances; a minute
	$(GO) test -timeout 30m -run '^$$' -bench . -benchtime 1x ./core/services/usage

bench/console: console build ## the console's speed in Chromium, also with 1,000,000 objects and 5,000 instances
	TAGS=@bench sh console/make.sh test $(ARGS)

bench/network: setup/system ## flows and changes in a large VPC against a small one, and a NAT gateway against bare NAT; needs root
	$(GO) test -tags system -timeout 1h -run '^$$' -bench . -skip Balancer -benchtime 15x ./core/ec2/dataplane/truthtable

bench/balancer: setup/system ## load balancers against plain routing and HAProxy; needs root, 2 minutes
	command -v haproxy && command -v wrk || apt-get install -y --no-install-recommends haproxy wrk
	$(GO) test -tags system -timeout 1h -run '^$$' -bench Balancer -benchtime 9x ./core/ec2/dataplane/truthtable

bench/rbd: setup/ceph ## a volume in Ceph against bare QEMU on the same pool; needs root, 2 minutes
	$(GO) test -tags system,long,mirrors -run '^$$' -bench RBD -benchtime 41x ./core/host/agent/volume

bench/backup: ## a backup against cp and sync, and the CPU cost of the metadata journal; 3 minutes
	$(GO) test -run '^$$' -bench Backup -benchtime 5x ./integration/backup
	$(GO) test -run '^$$' -bench Journal -benchtime 30x ./integration/backup

bench/years: setup/system ## the seeks and the speed of a scrub, and uploads beside a frozen disk; needs root
	$(GO) test -tags system,long -count=1 -timeout 30m -v -run InOrder -bench . -benchtime 1x ./integration/years

bench/migration: ## a migration beside mc and rclone, and its memory with a million objects; needs root
	sh integration/setup.sh migration
	$(GO) test -tags system,long,migration $(MIGRATION) ./integration/migration -run TestMeasure $(ARGS)

bench/replication: ## replication over 100 ms beside two MinIO servers and rclone, and with the peer down; needs root
	test -x bin/replication/bin/mc || micromamba create -qy -p $(CURDIR)/bin/replication --override-channels -c conda-forge \
		minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41 rclone=1.73.3
	$(GO) test -tags system,long $(MIGRATION) -run '^$$' -bench Replication -benchtime 1x ./integration/regions $(ARGS)

bin/minio/bin/minio:
	@command -v micromamba >/dev/null || { echo 'micromamba is not on PATH; MinIO comes from conda-forge' >&2; exit 1; }
	micromamba create -qy -p $(CURDIR)/bin/minio --override-channels -c conda-forge minio-server=2025.01.20.14.49.07

bin/moto/installed: integration/bench/moto/requirements.txt
	python3 -m venv bin/moto && bin/moto/bin/pip install --quiet -r $< && touch $@

bench/page: build bin/minio/bin/minio bin/moto/installed ## the tables and plots of docs/explanation/performance.md, from one run beside MinIO and moto
	$(GO) build -o bin/bench ./integration/bench
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) unshare -rn sh integration/bench/page.sh $(ARGS)

bench/minio: build bin/minio/bin/minio ## "make bench" with three nodes beside three of MinIO, in a network namespace; needs micromamba
	$(GO) build -o bin/bench ./integration/bench
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) unshare -rn sh -ec 'ip link set lo up; ip address add 192.0.2.1 dev lo; \
		exec bin/bench -nodes 3 -minio bin/minio/bin/minio -node-ip 192.0.2.1 -only put-4k,get-4k,put-1m,put-64m,get-64m,copy-64m,metadata-64m $(ARGS)'

bench/moto: build bin/moto/installed ## the start and 500 calls of an ephemeral server beside moto_server; needs Python with venv
	bin/moto/bin/python integration/bench/moto/compare.py $(BIN) $(ARGS)

bench/queues: build ## SQS beside moto and ElasticMQ, with a million messages, and with 5,000 long polls; needs root, 9 minutes
	sh integration/setup.sh queues
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) test -tags system,long $(MIGRATION) -run '^$$' -bench . -benchtime 1x ./integration/messaging $(ARGS)

bench/stacks: setup/system ## a web stack beside OpenTofu, stacks of 20 and 500 resources, and idle stacks; needs root, 5 minutes
	sh integration/provider.sh $(PROVIDER)
	$(GO) test -timeout 30m -run '^$$' -bench . -benchtime 1x ./integration/stacks $(ARGS)

bench/groups: ## the CPU time of 1,000 idle Auto Scaling groups with 10,000 simulated instances; takes 25 minutes
	$(GO) test -tags system,long -timeout 1h -run '^$$' -bench IdleGroups -benchtime 5x ./integration/autoscaling $(ARGS)

bench/fill-and-prune: build ## 20 million objects of 100 bytes into one bucket, and their deletion; an hour and 20 GB of disk
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) run ./integration/bench -fill-and-prune -million 20000000 $(ARGS)

bench/growth: build ## the object index in MySQL: 3 and 9 nodes, 100,000 and 10 million objects; after "make setup/system"; needs 8 GB
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) run ./integration/bench -growth -million 10000000 -duration 2s $(ARGS)

bench/region: build ## what hosts and calls cost in regions of up to 200,000 instances; needs 12 GiB; ARGS=-region.sizes=2000,40000
	AUREOLE_TEST_BINARY=$(CURDIR)/$(BIN) $(GO) test -v -timeout 2h -run '^$$' -bench . -benchtime 1x ./cmd/internal/regiontest \
		-region.election 500ms -region.host-mib 8 $(ARGS)

bench/disks: ## volumes against a raw file in a real guest, and the cost of snapshots; needs root, after "make setup"
	$(GO) test -tags system,long,diskspeed -count=1 -timeout 30m -run 'TestDiskSpeed|TestManyVolumes' -v ./integration/ec2 $(ARGS)

bench/replace: ## the bytes and the CPU time for replacing an instance, in groups of 10 and of 1,000
	$(GO) test -timeout 30m -run '^$$' -bench ReplaceMember -benchtime 100x ./cmd/internal/server $(ARGS)

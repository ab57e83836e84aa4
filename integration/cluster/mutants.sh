#!/bin/sh
# Breaks one promise of the cluster at a time, and checks that a test fails. The files of the repository are not changed.
# Usage, in its root: mutants.sh [PATTERN of the names]
set -eu
. integration/mutate.sh

mutant() { # name, file, sed script, package, tests, further flags
	mutate "$1" "$2" "$3" || return 0
	export TEST_MUTANT="\"$PWD/$2\": \"$tmp/mutant.go\"" # for tests that build a server of their own
	[ "$4" != integration/cluster ] || CGO_ENABLED=0 go build -trimpath -overlay "$tmp/overlay.json" -o "$tmp/aureole" ./cmd/aureole
	AUREOLE_TEST_BINARY=$tmp/aureole go test -tags system,long -overlay "$tmp/overlay.json" -vet off -count 1 -failfast "./$4" -run "$5" ${6:-} >"$tmp/log" 2>&1 || true
	if grep -q '^--- FAIL' "$tmp/log"; then echo "caught    $1"; else echo "MISSED    $1"; tail -n 5 "$tmp/log"; missed=1; fi
}

r=storage/kv/replicated long='-faults.histories 10'
mutant 'a follower reads without asking' $r/read.go 's/if g.current() {/if true {/' $r 'TestWriteWaitsForReadLeases'
mutant 'a write leaves leases in force' $r/lease.go 's/if none {/if none || true {/' $r 'TestWriteWaitsForReadLeases'
mutant 'a new leader ignores old leases' $r/lease.go 's/l.elected); d > 0/l.elected); d > time.Hour/' $r 'TestWriteWaitsForReadLeases'
mutant 'a leader alone prolongs its lease' $r/lease.go 's,voters\[len(voters)/2\],voters[0],' $r TestLeaderAlone
mutant 'a renewed lease is not taken back' $r/read.go 's/p, lease, _ = l.point(follower)/p, _, _ = l.point(""); lease = l.leaderLease()/' $r TestLeasesAre
mutant 'an unknown outcome is retried' $r/commit.go 's/|| errors.Is(err, peer.ErrUnreachable)/|| err != nil/' $r TestFaults "$long"
mutant 'the log is cut before the state is synced' $r/snapshot.go 's/err, l.st.cfg.State.Sync()/err/' $r TestFaults "$long"
mutant 'the log is not synced' storage/kv/local/commit.go 's/ApplyNoSyncWait(pb, pebble.Sync)/Apply(pb, pebble.NoSync)/' $r TestFaults "$long"
mutant 'new nodes get only the log' $r/snapshot.go 's/state.Position(s)+2/state.Position(s)+1/' $r TestNewNodesGetRows
mutant 'a snapshot keeps deleted rows' storage/kv/local/replica.go 's/w.DeleteRange(from, end)/nil/' $r TestSnapshot
mutant 'two replicas on one node are enough' storage/blobpool/pool.go 's/!v.spread ||/true ||/' storage/blobpool/remote TestWriteNeeds
mutant 'any certificate is accepted' storage/peer/identity.go 's/ed25519.Verify(.*/true/' storage/peer Test
mutant 'an outdated disk is believed' storage/pebbledb/mirrorfs/mirror.go 's/records\[i\].Epoch != last.Epoch/records[i].Epoch == 0 \&\& last.Epoch > 0/' storage/pebbledb/mirrorfs TestDisksFail
mutant 'requests use old caches' storage/cluster/store.go 's/if s.Standalone() {/if true {/' integration/cluster TestAnyNode/keys
mutant 'a node from an older copy votes' $r/witness.go 's/have >= seen\[s\]/true/' $r TestNodeFromAnOlder
mutant 'a copy forgets what it is' $r/witness.go 's/mark != nil ||/mark != nil \&\& false ||/' $r TestCopyWithout
mutant 'logs keep nothing for others' $r/retention.go 's/case from >= needed ||/case true ||/' $r 'TestRestartedNode|TestSlowNode'
mutant 'a node that lost its log votes' $r/refill.go 's/if s == kv.Control {/if false {/' $r TestNodeThatLostItsLog
mutant 'a later term goes unheard' $r/heartbeat.go 's/b.terms\[g.shard\] == req.Term/true/; /VerifyLeader/d' $r TestNodeWithALater
mutant 'two candidates split the vote' $r/election.go 's/if !g.yieldToCandidate(string(req.ID)) ||/if false \&\&/; /^\tg.yieldToCandidate/d' $r TestSimultaneousCandidates
mutant 'a read waits for a lost leader' $r/election.go 's/(\*cancel)()//' $r TestFailover
mutant 'a backup does not wait for one moment' $r/pause.go 's/for range 4 {/& return f();/' $r TestPause
mutant 'the replica on a second node is spare' storage/repair/plan.go 's/!isNeededHandoff(.*/true/' storage/repair TestReplicatorKeeps
mutant 'fragments without parity are acknowledged' storage/blobpool/fragments.go 's/len(durable) > w.quorum/true/' storage/repair TestWriteSurvivesOneMore
mutant 'fragments are deleted by an older ring' storage/blob/digest.go 's/ringVersion < d.fence.ringVersion/false/' storage/repair TestOutdatedReplicator
mutant 'a drain gives up fragments during a failure' storage/repair/plan.go 's/if weakens ||/if weakens \&\& false ||/' storage/repair TestDrainDuringAFailure
mutant 'fragments are rebuilt in any order' storage/repair/plan.go 's/return p.tolerates/return 0/' storage/repair TestLeastRedundant
mutant 'a late connection is dropped' storage/peer/link.go 's/c.Release()/c.Close()/' storage/peer TestCallers
mutant 'a listing is not current' storage/cluster/store.go 's/return s.current().View(/return s.Store.View(/' integration/cluster TestFaults '-faults.rounds 2'
mutant 'bodies are not synced' storage/blob/group.go 's/s.grow.file.SyncData()/error(nil)/' integration/cluster TestFaults '-faults.power -faults.rounds 12'
mutant 'a clock that was set back prolongs a lease' $r/lease.go 's/wall-monotonic > clockStep/false/' $r TestLeaseDoesNotOutlast
mutant 'a lost commit of a compute-only node is sent again' storage/kv/remote/store.go 's/err != nil && !refused/false \&\& !refused/' storage/kv/remote TestLostServerRepeatsNoCommitAndEndsViews
exit $missed

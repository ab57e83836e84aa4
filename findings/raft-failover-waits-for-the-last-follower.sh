#!/bin/sh
# With hashicorp/raft, a new leader can take almost three heartbeat timeouts, and the follower that notices first does not get the lead.
#
# Expected: as in the Raft paper, the first follower whose random timeout (one to two times the setting) ends is elected.
# Actual: heartbeats do not reset a follower's timer. It looks at random intervals whether the last contact is a timeout ago, and until
# then it refuses all candidates. So three servers wait for the later of the two followers.
# Version: hashicorp/raft v1.7.3. Source: runFollower and requestPreVote in its raft.go.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main_test.go <<'GO'
package finding

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// failover returns the time without a leader in heartbeat timeouts, on a simulated clock and a network without delay.
func failover(t *testing.T) (took float64, firstWon bool) {
	var all raft.Configuration
	var links []*raft.InmemTransport
	for n := range 3 {
		address, link := raft.NewInmemTransport(raft.ServerAddress(fmt.Sprint(n)))
		all.Servers, links = append(all.Servers, raft.Server{ID: raft.ServerID(address), Address: address}), append(links, link)
	}
	var servers []*raft.Raft
	for n, link := range links {
		for _, other := range links {
			link.Connect(other.LocalAddr(), other)
		}
		c, store := raft.DefaultConfig(), raft.NewInmemStore()
		c.LocalID, c.LogLevel = all.Servers[n].ID, "off"
		r, err := raft.NewRaft(c, new(raft.MockFSM), store, store, raft.NewInmemSnapshotStore(), link)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Shutdown().Error() }()
		servers = append(servers, r)
	}
	servers[0].BootstrapCluster(all)
	time.Sleep(20 * time.Second)
	in := func(s raft.RaftState) int {
		return slices.IndexFunc(servers, func(r *raft.Raft) bool { return r.State() == s })
	}
	_ = servers[in(raft.Leader)].Shutdown().Error()
	lost, first := time.Now(), -1
	for ; in(raft.Leader) < 0; time.Sleep(time.Millisecond) {
		if first < 0 {
			first = in(raft.Candidate)
		}
	}
	return float64(time.Since(lost)) / float64(raft.DefaultConfig().HeartbeatTimeout), first < 0 || first == in(raft.Leader)
}

func TestFailover(t *testing.T) {
	var times []float64
	won := 0
	for range 300 {
		synctest.Test(t, func(t *testing.T) {
			took, firstWon := failover(t)
			if times = append(times, took); firstWon {
				won++
			}
			time.Sleep(time.Minute)
		})
	}
	slices.Sort(times)
	fmt.Printf("300 failovers: median %.2f timeouts, longest %.2f; the first candidate won %d\n", times[150], times[299], won)
	if times[150] < 1.6 || times[299] < 2.4 || won > 30 {
		t.Error("This has changed.")
	}
}
GO
{ go mod init finding && go get github.com/hashicorp/raft@v1.7.3 && go test -mod=mod -c -o finding .; } 2> log || { cat log; exit 1; }
./finding

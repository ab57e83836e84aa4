package health_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// scene is what node n1 observes. Node nK has device K.
type scene struct {
	health.Observation
	t *testing.T
}

func healthy(t *testing.T, nodes int) *scene {
	s := &scene{t: t, Observation: health.Observation{
		Self: "n1", Roster: &membership.Roster{Version: kv.BinaryVersion}, Reports: map[string]health.Report{},
		Blobs: &health.Blobs{Fewest: 3}, Shards: []replicated.ShardHealth{{Leader: "n1"}, {Leader: "n1"}},
	}}
	b := testutil.MustGet(ring.New(ring.Config{Power: 5, Replicas: 3}))(t)
	for i := range nodes {
		id := fmt.Sprint("n", i+1)
		s.Roster.Nodes = append(s.Roster.Nodes,
			membership.NodeInfo{ID: id, Name: id, Address: id + ":9002", State: membership.Active})
		s.Reports[id] = health.Report{}
		testutil.MustGet(b.Add(ring.Device{Node: id, Hint: "/data", Weight: 1}))(t)
		s.Devices = append(s.Devices,
			blobpool.DeviceUsage{Attached: true, Works: true, Blob: blob.Usage{Total: 2, Free: 1}})
	}
	for i := range s.Shards {
		for _, m := range s.Roster.Nodes {
			s.Shards[i].Replicas = append(s.Shards[i].Replicas, replicated.Replica{
				Node: m.ID, Voter: slices.Contains(s.Roster.Voters(kv.Shard(i)), m.ID),
				State: replicated.ReplicaCurrent,
			})
		}
	}
	s.build(b)
	return s
}

func (s *scene) build(b *ring.Builder) {
	var err error
	s.Ring, _, err = b.Build(time.Unix(0, 0), 1)
	testutil.Must(s.t, err)
	for i, d := range s.Ring.All() {
		s.Devices[i].Device = d
	}
}

func (s *scene) mark(change func(*ring.Builder, blobref.DeviceID) error, devices ...blobref.DeviceID) {
	b := s.Ring.Edit()
	for _, id := range devices {
		testutil.Must(s.t, change(b, id))
	}
	s.build(b)
}

// replica returns the replica of the second shard on node k.
func (s *scene) replica(k int) *replicated.Replica { return &s.Shards[1].Replicas[k-1] }

func (s *scene) stop(k int) {
	id := fmt.Sprint("n", k)
	delete(s.Reports, id)
	s.Unreachable, s.Devices[k-1].Works = append(s.Unreachable, id), false
	for _, shard := range s.Shards {
		shard.Replicas[k-1].State = replicated.ReplicaUnreachable
	}
}

func TestVerdictSaysWhatCanBeDoneNow(t *testing.T) {
	for _, tc := range []struct {
		name      string
		nodes     int
		change    func(*scene)
		tolerates int
		unready   bool
		says      string
	}{
		{"three nodes", 3, func(*scene) {}, 1, false, "Any one node may fail."},
		{"a mirror is stale", 3, func(s *scene) { s.Records.Volumes = &health.Volumes{Degraded: 2} }, 0, false,
			"Do not stop any host yet: 2 mirrored"},
		{"a mirror has two copies", 5, func(s *scene) { s.Records.Volumes = &health.Volumes{AnyMirrored: true} }, 1,
			false, "Any one node may fail."},
		{"an upgraded cluster has plain volumes", 3, func(s *scene) {
			s.Records.Volumes = &health.Volumes{SingleCopy: 2, NoDefault: true}
		}, 1, false, "run aureole admin volume map default auto"},
		{"five nodes", 5, func(*scene) {}, 2, false, "Any 2 nodes may fail."},
		{"two nodes", 2, func(*scene) {}, 0, false, "High availability requires three active nodes"},
		{"one of three stopped", 3, func(s *scene) { s.stop(3) }, 0, false, "cluster remove --force n3"},
		{"one of five stopped", 5, func(s *scene) { s.stop(3) }, 1, false, "n3 at n3:9002 does not respond"},
		{"two of three stopped", 3, func(s *scene) { s.stop(2); s.stop(3); s.Unreadable = "no majority" }, 0, true,
			"aureole cluster recover"},
		{"an election", 3, func(s *scene) { s.Shards[1].Leader = "" }, 0, false, "some requests wait for a leader"},
		{"a node catches up", 3, func(s *scene) {
			delete(s.Reports, "n2")
			s.replica(2).State, s.replica(2).Behind = replicated.ReplicaCatchingUp, 7000
		}, 0, false, "n2 is catching up: wait; 7000 entries behind"},
		{"a node is starting", 3, func(s *scene) { delete(s.Reports, "n2") }, 0, false, "n2 is starting"},
		{"an older copy", 3, func(s *scene) { s.replica(2).Outdated = true }, 0, false, "older copy"},
		{"a disk hangs", 3, func(s *scene) { s.replica(2).State = replicated.ReplicaStalled }, 0, false, "hangs"},
		{"another store is damaged", 3, func(s *scene) { s.Reports["n2"] = health.Report{DamagedFiles: 7} }, 0, false,
			"7 damaged files"},
		{"the own store is damaged", 3, func(s *scene) { s.Reports["n1"] = health.Report{DamagedFiles: 7} }, 0, true,
			"7 damaged files"},
		{"the own store has failed", 5, func(s *scene) { s.Reports["n1"] = health.Report{Failure: "EIO"} }, 1, true,
			"restart it"},
		{"only the own store is full", 3, func(s *scene) { s.Reports["n1"] = health.Report{Full: true} }, 0, true,
			"free space"},
		{"all disks are full", 3, func(s *scene) {
			for i, m := range s.Roster.Nodes {
				s.Reports[m.ID], s.Devices[i].Blob.Full = health.Report{Full: true}, true
			}
		}, 0, false, "Uploads fail"},
		{"a device is nearly full", 3, func(s *scene) { s.Devices[2].Blob.Disk = 9 }, 1, false, "is 90 % full"},
		{"a device is full", 3, func(s *scene) { s.Devices[2].Blob.Full = true }, 0, false, "aureole ring add"},
		{"a device is broken", 3, func(s *scene) { s.Devices[2].Works = false }, 0, false, "aureole ring activate 3"},
		{"a device is marked failed", 3, func(s *scene) { s.mark((*ring.Builder).Fail, 3) }, 0, false,
			"aureole ring activate 3"},
		{"a device is back", 3, func(s *scene) { s.mark((*ring.Builder).MarkAbsent, 3) }, 0, false, "automatically"},
		{"two devices are draining", 3, func(s *scene) { s.mark((*ring.Builder).Drain, 2, 3) }, 0, true,
			"aureole cluster promote"},
		{"votes are about to leave a node", 3, func(s *scene) { s.Roster.Nodes[2].State = membership.Draining }, 0,
			false, "aureole cluster promote n3"},
		{"two other nodes are cut off", 3, func(s *scene) {
			s.Reports["n2"] = health.Report{Unreachable: []string{"n3"}}
		}, 0, false, "n2 and n3 cannot reach each other"},
		{"another node cannot deliver its audit", 3, func(s *scene) {
			s.Reports["n2"] = health.Report{AuditFailure: "no bucket"}
		}, 1, false, "the audit log of node n2 is not delivered (no bucket)"},
		{"blobs are not counted", 3, func(s *scene) { s.Blobs = nil }, 0, false, "being checked"},
		{"a blob has one replica", 3, func(s *scene) { s.Blobs = &health.Blobs{Pending: 2, Short: 1, Fewest: 1} }, 0,
			false, "1 blobs have fewer than 3 replicas"},
		{"a blob has two replicas", 5, func(s *scene) { s.Blobs = &health.Blobs{Pending: 1, Short: 1, Fewest: 2} }, 1,
			false, "fewer than 3 replicas"},
		{"blobs were counted while a node is stopped", 3, func(s *scene) {
			s.stop(3)
			s.Blobs = &health.Blobs{Pending: 120, Short: 120, Fewest: 2}
		}, 0, false, "some blobs have fewer than 3 replicas: the cluster repairs them when the missing devices work"},
		{"an older program has counted", 3, func(s *scene) { s.Blobs = &health.Blobs{Pending: 1} }, 0, false,
			"still to move"},
		{"bodies are lost", 3, func(s *scene) { s.Reports["n1"] = health.Report{LostBodies: 4} }, 1, false,
			"4 objects are missing their data: aureole admin losses"},
		{"a body cannot be read", 3, func(s *scene) { s.Shards, s.Blobs = nil, &health.Blobs{Short: 1} }, 0, false,
			"too few fragments"},
		{"no survey", 3, func(s *scene) { s.Shards = nil }, 0, false, ""},
		{"this node starts", 3, func(s *scene) {
			s.stop(3)
			s.Starting, s.Reports, s.Ring = true, nil, nil
		}, 0, true, "n3 at n3:9002 does not respond"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := healthy(t, tc.nodes)
			tc.change(s)
			v := health.Assess(s.Observation)
			text := fmt.Sprint(v.Problems, " ", v.Summary)
			if v.Tolerates != tc.tolerates || v.Ready() == tc.unready || !strings.Contains(text, tc.says) {
				t.Errorf("the verdict tolerates %d, is ready: %t, and says %s; want %d, %t and %q", v.Tolerates,
					v.Ready(), text, tc.tolerates, !tc.unready, tc.says)
			}
			if strings.Contains(text, "may fail") && v.Tolerates == 0 {
				t.Errorf("the verdict tolerates nothing, but says %s", text)
			}
			for _, p := range v.Problems {
				if p.Fix == "" && p.Kind != health.KindProcess || !slices.Contains(health.Kinds(), p.Kind) {
					t.Errorf("the problem %+v has no remedy, or a kind that the metrics lack", p)
				}
			}
			s.Shards = nil
			if health.Assess(s.Observation).Ready() != v.Ready() {
				t.Errorf("without a survey the server is ready: %t; want the same as with it", !v.Ready())
			}
		})
	}
}

func TestNodeThatCatchesUpIsNotCalledLost(t *testing.T) {
	s := healthy(t, 3)
	delete(s.Reports, "n2")
	s.replica(2).State, s.Devices[1].Works = replicated.ReplicaCatchingUp, false
	if v := health.Assess(s.Observation); len(v.Problems) != 1 || strings.Contains(v.Problems[0].Fix, "remove") {
		t.Errorf("the problems are %v, want one, which does not suggest to remove the node", v.Problems)
	}
}

func TestLostMajorityComesFirstAndNoRemovalIsAdvised(t *testing.T) {
	for _, survey := range []bool{true, false} {
		s := healthy(t, 3)
		s.stop(2)
		s.stop(3)
		s.Unreadable = "kv: shard 0"
		if !survey {
			s.Shards = nil
		}
		all := health.Assess(s.Observation).Problems
		first, text := all[0], fmt.Sprint(all)
		if !first.Unready || !strings.Contains(first.Fix, "cluster recover --help") ||
			strings.Contains(text, "remove --force") || strings.Contains(text, s.Unreadable) {
			t.Errorf("with a survey: %t, the problems are %s; want recover first, no removal and no error of the store",
				survey, text)
		}
	}
}

func TestNodeThatIsBehindAMajorityAdvisesNoRecovery(t *testing.T) {
	s := healthy(t, 3)
	s.stop(3)
	s.Unreadable, s.Shards = "behind", nil
	if v := health.Assess(s.Observation); v.Ready() || strings.Contains(fmt.Sprint(v.Problems), "recover") {
		t.Errorf("the problems are %v, want a node that is not ready, and no advice to recover", v.Problems)
	}
}

func TestDeadDiskIsOneProblem(t *testing.T) {
	s := healthy(t, 3)
	s.Devices[1].Works = false
	lacking := health.Report{Copies: health.Copies{Faults: map[string]string{"/data": "gone"}}}
	s.Reports["n2"], s.Reports["n3"] = lacking, lacking
	all := health.Assess(s.Observation).Problems
	if len(all) != 2 || !strings.Contains(all[0].What, "n2 is out of service") ||
		!strings.Contains(all[0].Fix, "replace 2") || !strings.Contains(all[1].Fix, "replace /data") {
		t.Errorf("the problems are %v, want one for the disk of n2, and one for the copy on n3", all)
	}
}

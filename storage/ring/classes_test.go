package ring_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// machines returns devices from a description of each node, such as "hhs" for two HDDs and an SSD.
func machines(nodes ...string) (devs []ring.Device) {
	for n, disks := range nodes {
		for _, disk := range disks {
			d := ring.Device{Node: fmt.Sprint(n), Weight: 100}
			if disk == 's' {
				d.Class, d.Weight = ring.SSD, 5
			}
			devs = append(devs, d)
		}
	}
	return devs
}

func classedConfig() ring.Config {
	return ring.Config{Power: 6, Replicas: 3, Overload: 0.1, Window: time.Hour, Coding: ring.Coding{On: true}}
}

// ssdsPerPartition returns the most SSDs that a partition in [from, to) has in a table, and the fewest.
func ssdsPerPartition(r *ring.Ring, table func(blobref.Partition) []blobref.DeviceID, from, to int) (n [2]int) {
	n[1] = ring.MaxReplicas
	for p := from; p < to; p++ {
		ssds := 0
		for _, id := range table(blobref.Partition(p)) {
			if d, _ := r.Device(id); d.Class == ring.SSD {
				ssds++
			}
		}
		n = [2]int{max(n[0], ssds), min(n[1], ssds)}
	}
	return n
}

func TestClassIsUsedAloneOnlyWithTheSameRedundancy(t *testing.T) {
	for _, c := range []struct {
		nodes                []string
		main, ssd, fragments int // SSDs in each partition
	}{
		{[]string{"hhs", "hhs", "hhs"}, 0, 3, 0},
		{[]string{"hhhhhhsss"}, 0, 3, 0},
		{[]string{"hhsss", "hh", "hh"}, 0, 1, 0},
		{[]string{"hs", "hs", "s"}, 1, 3, 1},
	} {
		r := build(t, classedConfig(), machines(c.nodes...), 1)
		n := r.MainPartitions()
		got := [3][2]int{
			ssdsPerPartition(r, r.Devices, 0, n), ssdsPerPartition(r, r.Devices, n, 2*n),
			ssdsPerPartition(r, r.FragmentDevices, 0, n),
		}
		if want := [3][2]int{{c.main, c.main}, {c.ssd, c.ssd}, {c.fragments, c.fragments}}; got != want {
			t.Errorf("%v: main partitions, SSD partitions and fragments have %v SSDs, want %v", c.nodes, got, want)
		}
		if nodes := r.Report().Nodes; nodes != len(c.nodes) {
			t.Errorf("%v: a partition has replicas on only %d nodes", c.nodes, nodes)
		}
	}
}

func TestRandomChangesOfClassesCostNoRedundancy(t *testing.T) {
	for seed := range *seeds {
		rng := rand.New(rand.NewPCG(seed, 9))
		r := build(t, classedConfig(), machines(slices.Repeat([]string{"hhh"}, 1+rng.IntN(7))...), seed)
		for range 12 {
			b, d := r.Edit(), r.All()[rng.IntN(len(r.All()))]
			switch rng.IntN(6) {
			case 0:
				testutil.Must(t, b.Fail(d.ID))
			case 1:
				testutil.Must(t, b.Drain(d.ID))
			case 2:
				testutil.Must(t, b.Activate(d.ID))
			default:
				testutil.Must(t, b.SetClass(d.ID, ring.Class(min(1, rng.IntN(4)))))
			}
			if !slices.ContainsFunc(b.Devices(), func(d ring.Device) bool { return d.AcceptsData() }) {
				continue
			}
			before := r.Partitions()
			r, _ = converge(t, b, r, seed)
			checkClassedRing(t, r, before)
		}
	}
}

func checkClassedRing(t *testing.T, r *ring.Ring, partitionsBefore int) {
	t.Helper()
	nodes, classes := make(map[string]bool), make(map[ring.Class]bool)
	for _, d := range r.All() {
		if d.AcceptsData() {
			nodes[d.Node], classes[d.Class] = true, true
		}
	}
	if r.Partitions() < partitionsBefore {
		t.Fatalf("the ring has %d partitions, and had %d", r.Partitions(), partitionsBefore)
	}
	for p := range blobref.Partition(r.Partitions()) {
		if n := r.NodesOf(r.Devices(p)); len(classes) == 2 && n != min(3, len(nodes)) {
			t.Fatalf("partition %d is on %d of %d nodes: %+v", p, n, len(nodes), r.All())
		}
		domains := make(map[int]bool)
		for _, id := range r.FragmentDevices(p) {
			domains[r.Domain(id)] = true
		}
		if len(domains) != r.Code().Width() {
			t.Fatalf("partition %d has fragments in %d domains with the code %v", p, len(domains), r.Code())
		}
	}
	encoded := r.Append(nil)
	decoded := testutil.MustGet(ring.Decode(encoded))(t)
	if !slices.Equal(decoded.All(), r.All()) || !bytes.Equal(decoded.Append(nil), encoded) {
		t.Fatalf("the decoded ring differs, and has the devices %+v; want %+v", decoded.All(), r.All())
	}
}

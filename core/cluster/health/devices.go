package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

func full(u blobpool.DeviceUsage) bool { return u.Blob.Full }

// nearlyFull is the percentage of a device's usable space from which the operator is warned.
const nearlyFull = 85

func spaceFix(u blobpool.DeviceUsage) string {
	fix := "delete objects (their space is freed after --delete-grace) or other files on the disk, or add a device " +
		"with aureole ring add"
	if s := u.Space(); s.Reclaimable > s.Usable/20 {
		return "run aureole admin compact on its node, once no backup runs; or " + fix
	}
	return fix
}

// devices reports each device that accepts no blobs, or soon will not.
func (a *assessment) devices() {
	for _, u := range a.Devices {
		d := u.Device
		what, activate := fmt.Sprintf("device %d at %s", d.ID, d.Hint), fmt.Sprint("aureole ring activate ", d.ID)
		if a.Roster != nil {
			what, activate = what+" on node "+a.name(d.Node), activate+" on that node"
		}
		replace := fmt.Sprintf("; for a new disk, run aureole ring replace %d", d.ID)
		switch {
		case d.Node == "": // it has just left the ring
		case d.Absent && u.Works:
			a.add(KindDevice, "wait; it is reactivated automatically", "%s is back, but still marked failed", what)
		case d.Absent:
			a.add(KindDevice, fmt.Sprintf("start its node, or check its disk and run %s; to remove it, run aureole "+
				"ring remove %d", activate, d.ID)+replace,
				"%s is marked failed until it works again", what)
		case d.State == ring.Failed:
			a.add(KindDevice, fmt.Sprintf("run %s to return it to service, or aureole ring remove %d to remove it",
				activate, d.ID)+
				replace, "%s is marked failed", what)
		case !u.Works && d.Node != a.Self && a.Nodes[d.Node] != "": // already reported as a problem of its node
		case !u.Attached:
			a.add(KindDevice, "mount its disk, then run "+activate+replace, "%s is missing", what)
		case !u.Works:
			a.add(KindDevice, "check its disk; if the disk works and the problem persists, run "+activate+replace,
				"%s is broken (%v)", what, cmp.Or(u.Blob.Failed, blobpool.ErrUnavailable))
		case full(u):
			a.add(KindFull, spaceFix(u), "%s is full", what)
		case 100*u.Blob.Disk > nearlyFull*u.Space().Usable && u.Blob.Total > 0:
			a.add(KindNearlyFull, spaceFix(u), "%s is %d %% full", what, 100*u.Blob.Disk/u.Space().Usable)
		}
	}
}

// count returns, by node, the number of working devices that the ring assigns data to and satisfy ok.
func (a *assessment) count(ok func(blobpool.DeviceUsage) bool) map[string]int {
	by := make(map[string]int)
	for _, u := range a.Devices {
		if u.Works && u.Device.AcceptsData() && ok(u) {
			by[u.Device.Node]++
		}
	}
	return by
}

// writers returns, for the nodes that satisfy ok, the number of devices that can take a blob now.
func (a *assessment) writers(ok func(node string) bool) map[string]int {
	return a.count(func(u blobpool.DeviceUsage) bool { return !full(u) && ok(u.Device.Node) })
}

// spareWriters returns how many nodes may fail, beginning with the largest, before the devices of the others are too
// few for a write. The result is -1 if they are too few already. It follows the rule of blobpool.Writer.
func (a *assessment) spareWriters(devices map[string]int) int {
	taking := make(map[string]bool)
	for _, d := range a.Ring.All() {
		if d.State != ring.Draining && d.Weight > 0 {
			taking[d.Node] = true
		}
	}
	// A write needs a quorum of devices, on two nodes if the ring and the quorum allow that.
	nodes, sum := min(2, len(taking), a.Ring.Quorum()), 0
	counts := slices.Sorted(maps.Values(devices))
	for i, n := range counts {
		if sum += n; sum >= a.Ring.Quorum() && i+1 >= nodes {
			return len(counts) - (i + 1)
		}
	}
	return -1
}

// writes returns how many more nodes can fail before uploads stop working.
func (a *assessment) writes() int {
	working := a.count(func(blobpool.DeviceUsage) bool { return true })
	if a.spareWriters(working) < 0 {
		sum := 0
		for _, n := range working {
			sum += n
		}
		what := fmt.Sprintf("%d devices accept writes and %d are needed", sum, a.Ring.Quorum())
		if sum >= a.Ring.Quorum() {
			what = "only one node has devices that accept writes, and two are needed"
		}
		a.add(KindWriteQuorum, "start the missing nodes and repair the missing devices; aureole ring activate DEVICE "+
			"and aureole cluster promote NODE return failed or draining ones to service", "%s", what)
		a.unready(true)
	} else if a.spareWriters(a.writers(func(string) bool { return true })) < 0 {
		a.add(KindWriteQuorum, "delete objects, or add a device with aureole ring add",
			"too many devices are full, so large uploads are refused")
	}
	return a.spareWriters(a.writers(a.isReliable))
}

// reads returns how many more nodes can fail while every blob stays readable. It also reports missing replicas.
func (a *assessment) reads() (spare int) {
	// Without a survey of all nodes, fault tolerance is unknown. Report only otherwise unexplained data loss.
	if a.Shards == nil {
		if b := a.Blobs; len(a.Problems) == 0 && b != nil && b.Short > 0 && b.Fewest == 0 {
			a.add(KindReplicas, "run aureole admin scrub to list the affected objects",
				"some objects have too few fragments to be read")
		}
		return 0
	}
	usable := make(map[blobref.DeviceID]bool)
	for _, u := range a.Devices {
		usable[u.Device.ID] = u.Works && a.isReliable(u.Device.Node)
	}
	fewest := a.Ring.Width()
	var ids []blobref.DeviceID
	for p := range blobref.Partition(a.Ring.Partitions()) {
		ids = slices.DeleteFunc(append(ids[:0], a.Ring.Devices(p)...), func(id blobref.DeviceID) bool {
			return !usable[id]
		})
		fewest = min(fewest, a.Ring.NodesOf(ids))
		if a.Ring.OnOneNode(p) {
			a.Exposed++
		}
	}
	if a.Exposed > 0 && len(a.Roster.StorageNodes()) > 1 {
		a.add(KindReplicas, "if this persists, check replicas and zones in aureole ring",
			"%d partitions have all replicas on one node", a.Exposed)
	}
	// awaited means that a device is down but not yet marked failed.
	awaited := slices.ContainsFunc(a.Devices, func(u blobpool.DeviceUsage) bool {
		return !u.Works && u.Device.AcceptsData()
	})
	wanted, code := fmt.Sprintf("%d replicas", a.Ring.Width()), a.Ring.Code()
	if !code.IsZero() {
		wanted += fmt.Sprintf(" or %d fragments", code.Width())
	}
	// A failed device keeps its fragment slot only if no other device can take it.
	noSpare := slices.ContainsFunc(a.Ring.FragmentDevices(0), func(id blobref.DeviceID) bool {
		d, _ := a.Ring.Device(id)
		return d.State == ring.Failed
	})
	switch b := a.Blobs; {
	// The blobs have not been counted since the last change.
	case b == nil:
		return 0
	case b.Short > 0 && noSpare:
		a.add(KindReplicas, "restore the failed nodes or disks, add a node, or remove the lost node, which converts "+
			"the blobs to a layout that fits the remaining nodes",
			"%d blobs lack fragments, and too few nodes are available for erasure code %v",
			b.Short, code)
	case b.Short > 0 && awaited: // omit the count: each upload changes it, and repair has not begun
		a.add(KindReplicas, "the cluster repairs them when the missing devices work again or are marked failed, "+
			"which happens after --device-timeout", "some blobs have fewer than %s", wanted)
	case b.Short > 0:
		a.add(KindReplicas, "the cluster repairs them automatically, using healthy devices with free space",
			"%d blobs have fewer than %s", b.Short, wanted)
	}
	return a.Blobs.Tolerates(min(fewest-1, a.Ring.Tolerates(usable)))
}

// conversion reports paused rebalancing, and erasure code conversions that are waiting for free space.
func (a *assessment) conversion() {
	if a.Ring != nil && a.Ring.Paused() {
		a.add(KindOther, "when all nodes and disks are added, run aureole ring resume",
			"rebalancing is paused; only missing redundancy is repaired")
	}
	var waiting int64
	for _, r := range a.Reports {
		waiting += r.NeedSpace
	}
	if waiting > 0 {
		a.add(KindOther, "add disks or delete objects; aureole ring shows the devices",
			"the conversion of %d blobs is paused, because less than a tenth of a device is free", waiting)
	}
}

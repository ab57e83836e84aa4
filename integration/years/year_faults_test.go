//go:build year

package years

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// outage is long enough for the checker, and for a device to be marked failed.
const outage = 45 * time.Second

// victim is the node and the disk that a fault hits, and how long the fault lasts.
type victim struct {
	*node
	disk   *faultfs.Disk
	length time.Duration
}

// drawFaults causes all faults once in random order, and then further faults until the year has ended.
func (y *year) drawFaults(rng *rand.Rand) {
	faults := y.faults(rng)
	maps.DeleteFunc(faults, func(name string, _ func(victim)) bool {
		return !regexp.MustCompile(*onlySome).MatchString(name)
	})
	for first := true; len(faults) > 0; first = false {
		names := slices.Sorted(maps.Keys(faults))
		for _, i := range rng.Perm(len(names)) {
			time.Sleep(*day)
			if !first && time.Since(y.began)+2*outage > time.Duration(*days)**day {
				return
			}
			v := victim{node: y.nodes[rng.IntN(len(y.nodes))], length: []time.Duration{outage / 2, outage}[rng.IntN(2)]}
			k := rng.IntN(len(v.Data))
			v.disk = y.disks[v.Data[k]]
			y.logf("FAULT %s (%s, disk %d, %v)", names[i], v.name, k+1, v.length)
			faults[names[i]](v)
			y.recover()
		}
		delete(faults, "growth") // the disks are in memory
	}
}

func (y *year) faults(rng *rand.Rand) map[string]func(victim) {
	disk := func(f faultfs.Fault) func(victim) {
		return func(v victim) {
			v.disk.Set(f)
			y.lasts(v.length, v.disk.Dir)
			v.disk.Set(faultfs.None)
		}
	}
	clock := func(sign time.Duration) func(victim) {
		return func(v victim) {
			v.setClock(sign * []time.Duration{1, 40 * 24, 400 * 24}[rng.IntN(3)] * time.Hour)
			y.lasts(v.length, "clock")
			v.setClock(0)
		}
	}
	return map[string]func(victim){
		"a disk hangs in reads":  disk(faultfs.HangReads),
		"a disk hangs in writes": disk(faultfs.HangWrites),
		"a disk returns EIO":     disk(faultfs.Fail),
		"a clock jumps ahead":    clock(1),
		"a clock jumps back":     clock(-1),
		"a disk fills": func(v victim) {
			defer faultfs.Fill(y.t, v.disk.Backing)()
			y.lasts(5*time.Second, "full")
			time.Sleep(v.length)
		},
		"all disks fill": func(victim) {
			for _, d := range y.disks {
				defer faultfs.Fill(y.t, d.Backing)()
			}
			time.Sleep(outage)
		},
		"all disks of a node hang": func(v victim) {
			for _, dir := range v.Data {
				y.disks[dir].Set(faultfs.HangWrites)
			}
			time.Sleep(outage)
			y.heal()
		},
		"kills": func(v victim) {
			for range 3 {
				y.restart(v.node, func() {})
				time.Sleep(time.Duration(rng.Int64N(int64(*day))))
			}
			y.restart(v.node, func() { time.Sleep(v.length) })
		},
		"disks swap places": func(v victim) {
			y.restart(v.node, func() {
				a, b := v.Data[0], v.Data[1+rng.IntN(len(v.Data)-1)]
				y.disks[a], y.disks[b] = y.disks[b], y.disks[a]
				y.disks[a].Unmount()
				y.disks[b].Unmount()
				y.disks[a].Mount(&y.mounts, a)
				y.disks[b].Mount(&y.mounts, b)
			})
		},
		"a disk is replaced": func(v victim) {
			dir := v.disk.Dir
			v.disk.Set(faultfs.Fail)
			s := y.lasts(v.length, dir)
			if rng.IntN(2) == 0 {
				y.restart(v.node, func() {})
			}
			v.disk.Unmount()
			testutil.Must(y.t, unix.Unmount(v.disk.Backing, unix.MNT_DETACH))
			y.newDisk(dir)
			for _, d := range s.Devices {
				if d.Path == dir {
					v.cli("ring", "replace", fmt.Sprint(d.ID))
				}
			}
		},
		"growth": func(v victim) {
			v.cli("ring", "pause")
			for _, n := range y.nodes {
				y.newDisk(n.dir + "/new")
				n.cli("ring", "add", n.dir+"/new")
			}
			v.cli("ring", "resume")
		},
	}
}

// lasts lets a fault last, and requires the status to name its cause at the end.
func (y *year) lasts(length time.Duration, cause string) status {
	time.Sleep(length)
	s, err := y.anyNode().status()
	if !s.names(cause) {
		y.t.Errorf("after %v the status does not name %q: %+v, %v", length, cause, s.Attention, err)
	}
	return s
}

func (y *year) restart(n *node, meanwhile func()) {
	y.starting.Store(n)
	defer y.starting.Store(nil)
	n.Kill()
	meanwhile()
	testutil.Must(y.t, n.Start())
	y.symptoms.since.Clear() // the status of a stopped server was that it is stopped
}

//go:build mirrors

package hosts_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/cephtest"
	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	faultSeed   = flag.Uint64("volumes.seed", 0, "seed of TestVolumeFaults")
	faultRounds = flag.Int("volumes.rounds", 1, "how often TestVolumeFaults causes each fault")
	onlyFaults  = flag.String("volumes.only", "", "regular expression that selects faults, such as 'primary: disk'")
)

// deadDiskLimit is the longest that a dead disk may keep a guest from writing, including the guest's boot.
const deadDiskLimit = time.Minute

// volumeTrial is a guest with a verifying writer, on three hosts.
type volumeTrial struct {
	*guest
	*writer
	random *rand.Rand
	ceph   *cephtest.Cluster // nil with mirrors
	disks  map[*host]volumeDisk
	data   *volume
	gib    int32

	// The guest's host at the start of the fault, and its mirror's host or, with Ceph, any other.
	primary, second *host
	// The last completed snapshot, and the writes that were flushed before it was requested.
	snapshot *string
	saved    uint64
}

// volumeFault is a single fault. cause returns when it has been repaired.
type volumeFault struct {
	name  string
	cause func(*testing.T, *host)
	alone bool // no other operation runs, because the fault's checks could not tell the two apart
}

func (v *volumeTrial) faults() []volumeFault {
	all := []volumeFault{
		{"host crashes", v.crash, false},
		{"host freezes", v.freeze, false},
		{"host is partitioned", v.partition, false},
		{"host reboots without its unsynced writes", v.reboot, false},
		{"server restarts", v.restart, true},
	}
	if v.ceph != nil {
		return append(all, volumeFault{"OSD dies", v.killOSD, false})
	}
	return append(all, []volumeFault{
		{"disk dies", v.killDisk, false},
		{"disk hangs", v.hangDisk, false},
		{"disk fills", v.fillDisk, false},
		{"disk turns read-only", v.protectDisk, false},
		{"disk is rolled back", v.rollBackDisk, false},
		{"disk is corrupted", v.corruptDisk, true},
	}...)
}

// awaitWritesWithout waits until the guest writes on another host than h.
func (v *volumeTrial) awaitWritesWithout(t *testing.T, h *host) {
	t.Helper()
	eventually(t, "the guest leaves "+h.name, func() error {
		v.awaitFlushes(t)
		if on, i := v.region.find(t, v.id); on == h {
			return fmt.Errorf("its status there is %+v", i)
		}
		return nil
	})
	v.awaitFlushes(t)
}

// cutPower turns a host off, and runs a script on its unmounted disk.
func (v *volumeTrial) cutPower(t *testing.T, h *host, script string) {
	h.powerCut(t)
	v.disks[h].remount(t, script)
}

func (v *volumeTrial) crash(t *testing.T, h *host) {
	v.cutPower(t, h, "")
	v.awaitWritesWithout(t, h)
	h.revive(t)
}

func (v *volumeTrial) reboot(t *testing.T, h *host) {
	v.cutPower(t, h, "")
	h.revive(t)
}

// freeze stops all processes of a host. The fence and the server wake last, so that only storage stops the old VM.
func (v *volumeTrial) freeze(t *testing.T, h *host) {
	signal := func(name, pattern string) {
		output(t, exec.Command("sh", "-c",
			`kill -$1 $(pgrep --ns $(cat $0/pid) --nslist uts -f "$2"); true`, h.dir, name, pattern))
	}
	signal("STOP", ".")
	h.hung = true
	v.region.ec2 = v.region.alive().client()
	v.awaitWritesWithout(t, h)
	signal("CONT", "qemu-system|volume-io|virtlogd")
	v.awaitFlushes(t)
	v.awaitFlushes(t)
	signal("CONT", ".")
	h.revive(t)
}

// partition leaves the host its way to Ceph.
func (v *volumeTrial) partition(t *testing.T, h *host) {
	h.partition(t)
	v.awaitWritesWithout(t, h)
	h.revive(t)
}

func (v *volumeTrial) restart(t *testing.T, h *host) {
	before := v.awaitFlushes(t)
	if v.random.IntN(2) == 0 {
		h.Kill()
	} else {
		testutil.Must(t, h.Stop(t.Context()))
	}
	v.awaitFlushes(t) // while the server is down
	h.revive(t)
	if v.awaitFlushes(t).id != before.id {
		t.Fatal("the guest has rebooted, want it to outlast a restart of the server")
	}
}

func (v *volumeTrial) killOSD(t *testing.T, _ *host) {
	osd := fmt.Sprint("osd.", v.random.IntN(3))
	v.ceph.Run(t, "off", osd)
	v.awaitFlushes(t)
	v.ceph.Run(t, "on", osd)
	awaitText(t, " 3 up", func(t testing.TB) string { return v.ceph.Run(t, "ceph", "osd", "stat") })
}

func (v *volumeTrial) killDisk(t *testing.T, h *host) {
	died := time.Now()
	shutDownExt4(t, string(v.disks[h]))
	v.awaitFlushes(t)
	if took := time.Since(died); took > deadDiskLimit {
		t.Errorf("the guest wrote again %v after the disk died, want at most %v", took, deadDiskLimit)
	}
	v.awaitWritesWithout(t, h)
	v.cutPower(t, h, "rm $image;"+formatVolumeDisk)
	h.revive(t)
}

func (v *volumeTrial) hangDisk(t *testing.T, h *host) {
	v.disks[h].sh(t, `fsfreeze -f $dir`)
	defer v.disks[h].sh(t, thawVolumeDisk)
	v.awaitWritesWithout(t, h)
}

// fillDisk lets the guest wait, fail over or continue, since overwrites need no space.
func (v *volumeTrial) fillDisk(t *testing.T, h *host) {
	defer faultfs.Fill(t, string(v.disks[h]))()
	time.Sleep(10 * time.Second)
}

func (v *volumeTrial) protectDisk(t *testing.T, h *host) {
	v.disks[h].sh(t, `echo test >/sys/fs/ext4/$(basename $(findmnt -no SOURCE $dir))/trigger_fs_error
		touch $dir/probe 2>&1 | grep Read-only`)
	v.awaitWritesWithout(t, h)
	v.cutPower(t, h, `e2fsck -fy $image || [ $? = 1 ];`)
	h.revive(t)
}

func (v *volumeTrial) rollBackDisk(t *testing.T, h *host) {
	v.disks[h].sh(t, `fsfreeze -f $dir; cp --sparse=always $image $image.old || true;`+thawVolumeDisk)
	for range 1 + v.random.IntN(5) {
		v.awaitFlushes(t)
	}
	v.cutPower(t, h, `mv $image.old $image;`)
	h.revive(t)
}

// locate returns the file of a host's copy of the data volume that contains a text, or "", and the text's offset.
func (v *volumeTrial) locate(t *testing.T, h *host, text string) (string, int64) {
	for _, name := range testutil.MustGet(filepath.Glob(string(v.disks[h]) + "/volumes/" + v.data.id + ".*"))(t) {
		data, err := os.ReadFile(name)
		if !errors.Is(err, os.ErrNotExist) { // a layer may have been merged
			testutil.Must(t, err)
		}
		if at := bytes.Index(data, []byte(text)); at >= 0 {
			return name, int64(at)
		}
	}
	return "", 0
}

// corruptDisk changes data that the guest reads only when it boots. Nothing tells which copy is right.
func (v *volumeTrial) corruptDisk(t *testing.T, h *host) {
	const intact, rotten = "constant block 1536.", "bit rot on this disk"
	good, keep := v.primary, "primary"
	if h == good {
		good, keep = v.second, "mirror"
	}
	name, at := v.locate(t, h, intact)
	file := testutil.MustGet(os.OpenFile(name, os.O_WRONLY|os.O_SYNC, 0))(t)
	testutil.MustGet(file.WriteAt([]byte(rotten), at))(t)
	testutil.Must(t, file.Close())
	if report, status := v.scrub(t); !strings.Contains(status, "diverged") {
		t.Fatalf("after a scrub, the corrupt volume is %q, want diverged; the scrub said %s", status, report)
	}
	account := strings.Fields(good.awaitProblem(t, "aureole admin volume resolve "))[0]
	v.awaitFlushes(t)
	for on, text := range map[*host]string{good: intact, h: rotten} {
		if name, _ := v.locate(t, on, text); name == "" {
			t.Fatalf("the copy on %s has lost %q, want both copies kept", on.name, text)
		}
	}
	v.stopNow(t)
	testutil.MustGet(good.CLI("admin", "volume", "resolve", account, v.data.id, "--keep", keep))(t)
	v.startAgain(t)
}

// scrub returns the output of a scrub on the guest's host, and the status of the data volume after it.
func (v *volumeTrial) scrub(t *testing.T) (report, status string) {
	report = fmt.Sprint(v.region.hostOf(t, v.id).CLI("admin", "scrub")) // fails if it finds corruption
	return report, v.data.status(t)
}

// An operation starts before a fault, and returns a function that waits for its end after the repair.
type operation struct {
	name  string
	start func(*testing.T) (finish func())
}

func (v *volumeTrial) operations() []operation {
	return []operation{
		{"writes", func(*testing.T) func() { return func() {} }},
		{"a snapshot", v.startSnapshot},
		{"a resize", v.startResize},
		{"a migration", v.startMigration},
	}
}

func (v *volumeTrial) startSnapshot(t *testing.T) func() {
	before, _ := v.progress(t)
	made := testutil.MustGet(v.region.ec2.CreateSnapshot(t.Context(),
		&ec2.CreateSnapshotInput{VolumeId: &v.data.id}))(t)
	return func() {
		eventually(t, "the snapshot completes or fails", func() error {
			in := &ec2.DescribeSnapshotsInput{SnapshotIds: []string{*made.SnapshotId}}
			switch testutil.MustGet(v.region.ec2.DescribeSnapshots(t.Context(), in))(t).Snapshots[0].State {
			case types.SnapshotStatePending:
				return errors.New("it is pending")
			case types.SnapshotStateCompleted:
				v.snapshot, v.saved = made.SnapshotId, before.flushed
			}
			return nil
		})
	}
}

func (v *volumeTrial) startResize(t *testing.T) func() {
	v.gib++
	testutil.MustGet(v.region.ec2.ModifyVolume(t.Context(),
		&ec2.ModifyVolumeInput{VolumeId: &v.data.id, Size: &v.gib}))(t)
	return func() {
		awaitText(t, "completed", v.data.modification)
		awaitText(t, fmt.Sprint(int64(v.gib)<<30), func(t testing.TB) string {
			return v.sh(t, "blockdev --getsize64 "+v.data.device())
		})
	}
}

func (v *volumeTrial) startMigration(t *testing.T) func() {
	v.region.cluster(t, "migrate", v.id, v.second.name, "--wait", "0")
	time.Sleep(time.Duration(v.random.IntN(2000)) * time.Millisecond)
	return func() {
		eventually(t, "the migration completes or fails", func() error {
			if _, i := v.region.find(t, v.id); i.MovesTo != "" {
				return fmt.Errorf("the status of the instance is %+v", i)
			}
			return nil
		})
	}
}

// settle waits until the guest writes and is redundant again, so that the next fault is a single one.
func (v *volumeTrial) settle(t *testing.T) {
	v.awaitFlushes(t)
	v.region.settle(t)
	v.primary = v.region.hostOf(t, v.id)
	if v.ceph != nil {
		hosts := v.region.hosts
		v.second = hosts[(slices.Index(hosts, v.primary)+1+v.random.IntN(2))%3]
		return
	}
	v.mirrorHost(t)
	if report, status := v.scrub(t); strings.Contains(status, "diverged") {
		t.Fatalf("the two copies differ: %s", report)
	}
	v.second = v.mirrorHost(t)
}

func newVolumeTrial(t *testing.T, backend string) *volumeTrial {
	v := &volumeTrial{random: rand.New(rand.NewPCG(testutil.Seed(t, *faultSeed), 0)), gib: 1}
	if backend == "rbd" {
		v.ceph = cephtest.Start(t, clientIP, 3)
	}
	r, disks := new(region), []volumeDisk{newVolumeDisk(t), newVolumeDisk(t), newVolumeDisk(t)}
	t.Cleanup(func() { r.end(t) })
	v.disks = map[*host]volumeDisk{}
	for _, d := range disks {
		v.disks[r.add(t, "libvirt", "--instance-dir", string(d))] = d
	}
	r.settle(t)
	r.prepare(t)
	if v.ceph != nil {
		testutil.MustGet(r.alive().CLI(v.ceph.AddCommand(backend)...))(t)
	}
	testutil.MustGet(r.alive().CLI("admin", "volume", "map", "default", backend))(t)
	v.guest = r.launch(t, func(in *ec2.RunInstancesInput) {
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sdf"), Ebs: &types.EbsBlockDevice{VolumeSize: &v.gib}},
		}
	})
	v.data = &volume{region: r, id: *v.await(t, "running").BlockDeviceMappings[1].Ebs.VolumeId}
	v.writer = startWriter(t, v.guest, v.data)
	v.settle(t)
	return v
}

// run causes each fault on each of the two hosts, in random order.
func (v *volumeTrial) run(t *testing.T) {
	faults, operations, only := v.faults(), v.operations(), regexp.MustCompile(*onlyFaults)
	var deck testutil.Deck
	for _, n := range v.random.Perm(2 * len(faults)) {
		f, role, victim := faults[n/2], []string{"primary", "second"}[n%2], []*host{v.primary, v.second}[n%2]
		if !only.MatchString(role + ": " + f.name) {
			continue
		}
		during := operations[0]
		switch {
		case f.alone:
		case v.ceph != nil && victim == v.second: // that host matters only as the target of a migration
			during = operations[len(operations)-1]
		default:
			during = operations[deck.Draw(v.random, len(operations))]
		}
		t.Logf("%s %s: %s, on %s during %s", time.Now().Format(time.TimeOnly), role, f.name, victim.name, during.name)
		before := v.awaitFlushes(t)
		v.longestStall()
		finish := during.start(t)
		time.Sleep(time.Duration(v.random.IntN(300)) * time.Millisecond)
		f.cause(t, victim)
		finish()
		v.settle(t)
		after := v.awaitFlushes(t)
		rebooted := after.id != before.id
		if rebooted && role == "second" && !f.alone && during.name != "a migration" {
			t.Error("the guest has rebooted, although its own host had no fault")
		}
		t.Logf("survived with %d writes; rebooted: %v; longest stall %.2f s", after.flushed, rebooted,
			v.longestStall().Seconds())
	}
}

// verify reads the whole data volume once more, and the last snapshot, which shares blocks with the earlier ones.
func (v *volumeTrial) verify(t *testing.T) {
	v.stopNow(t)
	v.startAgain(t)
	v.awaitFlushes(t)
	if v.snapshot == nil {
		return
	}
	restored := v.newVolume(t, ec2.CreateVolumeInput{SnapshotId: v.snapshot})
	restored.attach(t, v.guest, "/dev/sdg")
	found := testutil.MustGet(strconv.ParseUint(v.sh(t, "/writer scan "+restored.device()), 10, 64))(t)
	if found < v.saved {
		t.Errorf("%s has %d writes, want the %d that were flushed before it", *v.snapshot, found, v.saved)
	}
}

// Hosts, disks and OSDs fail one at a time under a guest that writes. No flushed write is lost, no good copy is
// overwritten, and there are never two writers.
func TestVolumeFaults(t *testing.T) {
	for _, backend := range []string{"mirror", "rbd"} {
		t.Run(backend, func(t *testing.T) {
			v := newVolumeTrial(t, backend)
			for range *faultRounds {
				v.run(t)
			}
			v.verify(t)
		})
	}
}

//go:build long

package ec2

import (
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ebs"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/smithy-go"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var allStages = flag.Bool("disk.stages", false,
	"TestVolumeActionsSurviveServerKills kills at every stage of each action, not only at the first")

// usage is what the bucket of images and chunks holds.
type usage struct{ UsedObjects, UsedBytes int64 }

func (c *cloud) stored(t *testing.T) (u usage) {
	t.Helper()
	admin := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("unix", filepath.Join(c.Data[0], "admin.sock"))
		}}}
	response := testutil.MustGet(admin.Get("http://localhost/admin/v1/quotas?bucket=aureole-images"))(t)
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&u); err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response.Status, err)
	}
	return u
}

// diskLife is one life cycle of a volume. In round n the server is killed at stage n of each action.
type diskLife struct {
	*testVM
	t       *testing.T
	libvirt *intercept
	round   int
}

const (
	mostStages = 7
	lifeBlocks = 40 // more blocks than one commit stores
)

// The server is killed at every stage of every action on a volume and its snapshots. Each action completes after the
// restart, every byte is as the guest wrote it, and no file, export, key or chunk is leaked.
func TestVolumeActionsSurviveServerKills(t *testing.T) {
	libvirt := newIntercept(t)
	m := guests(t, "--libvirt-socket", libvirt.socket).launchVM(t)
	for round := 0; round == 0 || *allStages && round < mostStages && !t.Failed(); round++ {
		t.Run(fmt.Sprint(round), func(t *testing.T) { (&diskLife{m, t, libvirt, round}).live() })
	}
}

func (l *diskLife) live() {
	t, ctx, empty := l.t, l.t.Context(), l.stored(l.t)
	v := l.create(ec2.CreateVolumeInput{Size: aws.Int32(1)})
	l.attachAt(v, moments("attach", procAttach, acknowledged)...)
	l.do(t, fmt.Sprintf("dd if=/dev/urandom of=%s bs=512k count=%d iflag=fullblock conv=fsync", node(v), lifeBlocks))
	first := l.snapshotAt("snapshot", v, l.content(v),
		moments("freeze", procFreeze, l.file(v+".1.*"), l.chunks(1), l.chunks(33), l.chunks(lifeBlocks))...)
	l.writeRandom(t, v, 4)
	second := l.snapshotAt("increment", v, l.content(v),
		moments("merge", procMerge, acknowledged, l.file(v+".2.qcow2"), l.chunks(1), l.noFile(v+".1.*"))...)
	l.modify(v, 2, moments("resize", procResize, moments("limit", procLimit, acknowledged)...)...)
	l.awaitOutput(t, "blockdev --getsize64 "+node(v), fmt.Sprint(2<<30))
	if xml := l.xml(); !strings.Contains(xml, "<total_iops_sec>3000<") {
		t.Errorf("the VM has no limit: %s", xml)
	}
	l.writeRandom(t, v, 20)
	want := l.content(v)
	fromGuest := moments("detach from the guest", procDetach, acknowledged)
	for n := range fromGuest {
		fromGuest[n].skip = 1
	}
	l.detachAt(v, append(fromGuest, moments("detach from the definition", procDetach)...)...)
	l.modify(v, 3, acknowledged)
	last := l.snapshotAt("detached snapshot", v, want, l.file(v+".3.*"), l.file(v+".3.qcow2"), acknowledged,
		l.chunks(1), l.chunks(3), l.noFile(v+".2.*"))
	l.remove(v, l.noFile(v+".3.*"), acknowledged, l.noFile(v+".*"))

	l.kill("copy", func() error {
		return errorOf(l.CopySnapshot(ctx, &ec2.CopySnapshotInput{
			SourceSnapshotId: &last, SourceRegion: &l.Region, Encrypted: new(true), Description: new("copy"),
		}, once))
	}, l.chunks(33), acknowledged, l.chunks(1), l.chunks(32), l.chunks(lifeBlocks))
	copied := l.completed("copy", want)
	l.removeSnapshot(first)
	l.removeSnapshot(second)
	l.awaitChunks(empty.UsedObjects + 2*lifeBlocks)
	l.removeSnapshot(last, l.chunks(-1), acknowledged, l.chunks(-lifeBlocks/2), l.chunks(-lifeBlocks))
	l.awaitChunks(empty.UsedObjects + lifeBlocks)

	v = l.create(ec2.CreateVolumeInput{SnapshotId: &copied})
	l.removeSnapshot(copied)
	l.attachAt(v, moments("handing over the key", procSetKey)...)
	if got := l.content(v); got != want {
		t.Errorf("a volume of the copy has %s, want %s", got, want)
	}
	l.awaitFilled(t, v)
	l.detachAt(v, moments("taking back the key", procForgetKey)...)
	l.remove(v)
	l.awaitChunks(empty.UsedObjects)
	l.noLeaks(t)
	l.noKey(t, v)
	if xml := l.xml() + l.xml("--inactive"); strings.Count(xml, "<disk ") != 2 ||
		strings.Contains(xml, "protocol='nbd'") {
		t.Errorf("the VM has more than its root volume: %s", xml)
	}
}

func (m *testVM) xml(flags ...string) string {
	return strings.Join(list("virsh", append([]string{"-c", m.virsh, "dumpxml", m.id}, flags...)...), "")
}

var acknowledged = stage{name: "acknowledged"}

// moments returns the stages of a call to libvirt, followed by the stages in more.
func moments(name string, proc uint32, more ...stage) []stage {
	return append([]stage{
		{name: "during " + name, proc: proc, when: during}, {name: "before " + name, proc: proc, when: before},
		{name: "after " + name, proc: proc, when: after},
	}, more...)
}

func (l *diskLife) file(pattern string) stage {
	return stage{
		name: pattern + " is there", seen: func(c *cloud) bool { return c.files(l.t, "volumes/"+pattern) != nil },
	}
}

func (l *diskLife) noFile(pattern string) stage {
	return stage{
		name: pattern + " is gone", seen: func(c *cloud) bool { return c.files(l.t, "volumes/"+pattern) == nil },
	}
}

// chunks is the stage at which there are n chunks more than now, or fewer if n is negative.
func (l *diskLife) chunks(n int64) stage {
	now := l.stored(l.t).UsedObjects
	return stage{
		name: fmt.Sprintf("%+d chunks", n), seen: func(c *cloud) bool { return (c.stored(l.t).UsedObjects-now)/n >= 1 },
	}
}

func (l *diskLife) awaitChunks(n int64) {
	l.t.Helper()
	becomes(l.t, "the number of objects", fmt.Sprint(n), func() string { return fmt.Sprint(l.stored(l.t).UsedObjects) })
}

func once(o *ec2.Options) { o.Retryer = aws.NopRetryer{} }

// kill sends a request, kills the server at the stage of this round, if there is one, and restarts the server. The
// response may be lost, but every stage comes after the commit of the request.
func (l *diskLife) kill(action string, request func() error, stages ...stage) {
	t := l.t
	t.Helper()
	if len(stages) > mostStages {
		t.Fatalf("%s has more stages than there are rounds", action)
	}
	if l.round >= len(stages) {
		testutil.MustGet(0, request())(t)
		return
	}
	s := stages[l.round]
	if s.proc != 0 {
		l.libvirt.atLater(s.skip, s.proc, s.when, l.Kill)
		defer l.libvirt.disarm()
		s.seen = func(c *cloud) bool { return !c.Running() }
	}
	var sent sync.WaitGroup
	defer sent.Wait()
	sent.Go(func() {
		if refused, ok := errors.AsType[smithy.APIError](request()); ok {
			t.Errorf("the request to %s was refused: %v", action, refused)
		}
	})
	if s.seen == nil {
		sent.Wait()
	}
	for end := time.Now().Add(3 * boot); s.seen != nil && !s.seen(l.cloud); time.Sleep(time.Millisecond) {
		if time.Now().After(end) || t.Failed() {
			t.Fatalf("%s never reached the stage: %s", action, s.name)
		}
	}
	l.Kill()
	sent.Wait()
	testutil.MustGet(0, l.Start())(t)
	t.Logf("killed: %s, %s", action, s.name)
}

func (l *diskLife) create(in ec2.CreateVolumeInput) string {
	in.AvailabilityZone, in.ClientToken = &l.zone, new(fmt.Sprint(l.round, in.Size == nil))
	had := len(l.files(l.t, "volumes/*"))
	made := func(name, pattern string) stage {
		return stage{name: name, seen: func(c *cloud) bool { return len(c.files(l.t, pattern)) > had }}
	}
	l.kill("create", func() error { return errorOf(l.CreateVolume(l.t.Context(), &in, once)) },
		made("file under way", "volumes/*"), made("file made", "volumes/*.qcow2"), acknowledged)
	v := *testutil.MustGet(l.CreateVolume(l.t.Context(), &in))(l.t).VolumeId
	l.awaitVolume(l.t, v, "available")
	return v
}

func (l *diskLife) attachAt(v string, stages ...stage) {
	l.kill("attach", func() error {
		return errorOf(l.AttachVolume(l.t.Context(),
			&ec2.AttachVolumeInput{VolumeId: &v, InstanceId: &l.id, Device: new("/dev/sdf")}, once))
	}, stages...)
	l.awaitVolume(l.t, v, "attached")
	l.awaitOutput(l.t, "[ -b "+node(v)+" ] && echo there", "there")
}

func (l *diskLife) detachAt(v string, stages ...stage) {
	l.kill("detach", func() error {
		return errorOf(l.DetachVolume(l.t.Context(), &ec2.DetachVolumeInput{VolumeId: &v}, once))
	}, stages...)
	l.awaitVolume(l.t, v, "available")
	l.awaitOutput(l.t, "[ -L "+node(v)+" ] || echo gone", "gone")
}

func (l *diskLife) modify(v string, size int32, stages ...stage) {
	l.kill("modify", func() error {
		return errorOf(l.ModifyVolume(l.t.Context(), &ec2.ModifyVolumeInput{
			VolumeId: &v, Size: &size, VolumeType: "gp3", Iops: aws.Int32(3000),
		}, once))
	}, stages...)
	l.awaitModified(l.t, v)
}

func (l *diskLife) remove(v string, stages ...stage) {
	l.kill("delete", func() error {
		return errorOf(l.DeleteVolume(l.t.Context(), &ec2.DeleteVolumeInput{VolumeId: &v}, once))
	}, stages...)
	l.awaitVolume(l.t, v, "gone")
}

func (l *diskLife) removeSnapshot(id string, stages ...stage) {
	l.kill("delete a snapshot", func() error {
		return errorOf(l.DeleteSnapshot(l.t.Context(), &ec2.DeleteSnapshotInput{SnapshotId: &id}, once))
	}, stages...)
}

func (l *diskLife) snapshotAt(name, v, want string, stages ...stage) string {
	l.kill(name, func() error {
		return errorOf(
			l.CreateSnapshot(l.t.Context(), &ec2.CreateSnapshotInput{VolumeId: &v, Description: &name}, once))
	}, stages...)
	id := l.completed(name, want)
	becomes(l.t, "the number of layers", "2", func() string { return fmt.Sprint(len(l.files(l.t, "volumes/"+v+".*"))) })
	return id
}

// content returns the hash of what the guest reads from a volume.
func (l *diskLife) content(v string) string {
	return l.do(l.t, fmt.Sprintf("set -o pipefail; dd if=%s bs=512k count=%d iflag=direct 2>/dev/null | md5sum",
		node(v), lifeBlocks))
}

// completed waits for the snapshot with a description, compares its content, and returns its id.
func (l *diskLife) completed(description, want string) (id string) {
	t, d, sum := l.t, directOf(l.Server, l.AccessKey, l.SecretKey), md5.New()
	for _, p := range testutil.MustGet(l.DescribeSnapshots(t.Context(), nil))(t).Snapshots {
		if aws.ToString(p.Description) == description {
			id = *p.SnapshotId
		}
	}
	l.awaitSnapshot(t, id)
	for _, b := range testutil.MustGet(
		d.ListSnapshotBlocks(t.Context(), &ebs.ListSnapshotBlocksInput{SnapshotId: &id}))(t).Blocks {
		data := testutil.MustGet(d.GetSnapshotBlock(t.Context(), &ebs.GetSnapshotBlockInput{
			SnapshotId: &id, BlockIndex: b.BlockIndex, BlockToken: b.BlockToken,
		}))(t).BlockData
		testutil.MustGet(io.Copy(sum, data))(t)
		testutil.MustGet(0, data.Close())(t)
	}
	if got := fmt.Sprintf("%x  -", sum.Sum(nil)); got != want {
		t.Fatalf("the %s has %s, want %s", description, got, want)
	}
	return id
}

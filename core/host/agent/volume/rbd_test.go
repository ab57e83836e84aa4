//go:build mirrors

package volume

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/ceph"
	"github.com/aureole-cloud/aureole/integration/cephtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func errorOf[T any](_ T, err error) error { return err }

func (s *site) delete(id string) {
	s.change(id, func(d *records.Volume) { d.Deleting = true })
	testutil.Must(s, s.owner(id).work(s.Context(), id))
}

func TestRBDKeyOpensOneImageForOneHost(t *testing.T) {
	s, ctx := newSite(t, 1), t.Context()
	id, own := s.create()
	_, other := s.create()
	c := clientFor(own.RBD)
	victim := testutil.MustGet(clientFor(other.RBD).Info(ctx, other.RBD.Image))(t)
	for what, err := range map[string]error{
		"opening another image":  errorOf(c.Info(ctx, other.RBD.Image)),
		"reading its data":       errorOf(c.ReadObject(ctx, victim.DataPrefix+".0000000000000000")),
		"writing its header":     c.WriteObject(ctx, "rbd_header."+victim.ID, "x"),
		"reading the directory":  errorOf(c.ReadObject(ctx, "rbd_directory")),
		"creating an image":      c.Create(ctx, "new", "", 1<<20, ceph.Use{}),
		"blocklisting a client":  c.Blocklist(ctx, []string{"192.0.2.1:0/1"}),
		"removing another's key": c.RemoveUser(ctx, other.RBD.User),
	} {
		if !errors.Is(err, ceph.ErrDenied) {
			t.Errorf("%s with the key of a volume returned %v, want a denial", what, err)
		}
	}
	wantDenied := func(host string, op cephpool.Op) {
		r := cephpool.Request{Op: op, Account: s.who.AccountID, Volume: id, Image: s.record(id).RBDImage()}
		if _, err := s.Ceph.Serve(ctx, host, r); errs.KindOf(err) != errs.Denied {
			t.Errorf("%q by the host %s returned %v, want a denial", op, host, err)
		}
	}
	from, to := s.record(id).Host, s.successor(id)
	wantDenied(to, cephpool.Open)
	s.change(id, func(d *records.Volume) { d.SetMirrorHost(to, true) })
	wantDenied(to, cephpool.Reclaim)
	s.change(id, func(d *records.Volume) { d.PromoteMirror(false) })
	wantDenied(from, cephpool.Open)
	testutil.Eventually(t, "the previous host's key is revoked", func() bool {
		return errors.Is(errorOf(c.Info(ctx, own.RBD.Image)), ceph.ErrDenied)
	})

	weak := s.registration()
	weak.User, weak.Key = other.RBD.User, string(other.RBD.Key)
	if err := s.Ceph.Add(ctx, weak); err == nil || strings.Contains(err.Error(), weak.Key) {
		t.Errorf("registering a key with too few capabilities returned %v, want an error without the key", err)
	}
	testutil.MustGet(s.disk(id))(t)
}

func TestRBDImagesOfOthersAreNeverRemoved(t *testing.T) {
	s := newSite(t, 1)
	s.create()
	id, d := s.create()
	// Another image takes the name, and one more merely looks like a volume's.
	s.cluster.Run(t, "rbd", "rm", "volumes/"+d.RBD.Image)
	want := []string{d.RBD.Image, d.RBD.Image + "x"}
	for _, name := range want {
		if _, err := s.disk(id); !errors.Is(err, errLost) || s.record(id).State() != "error" {
			t.Fatalf("opening a volume without its image returned %v, and left it %s", err, s.record(id).State())
		}
		s.cluster.Run(t, "rbd", "create", "--size=1G", "volumes/"+name)
	}
	for _, hooks := range s.AccountHooks() {
		testutil.Eventually(t, "the account has no "+hooks.Name, func() bool {
			for _, h := range s.hosts {
				for _, id := range testutil.MustGet(s.Hosting.VolumesWithWork(t.Context(), h.id))(t) {
					testutil.Must(t, h.work(t.Context(), id))
				}
			}
			return testutil.MustGet(hooks.Remove(t.Context(), s.who.AccountID))(t)
		})
	}
	if left := strings.Fields(s.cluster.Run(t, "rbd", "ls", cephtest.Pool)); !slices.Equal(left, want) {
		t.Errorf("after the deletion of the account the pool has %v, want %v", left, want)
	}
}

func TestRBDIsLeftAloneByAnUnconfirmedCopy(t *testing.T) {
	s, ctx := newSite(t, 1), t.Context()
	used, d := s.create()
	deleted, unwanted := s.create()
	original := openWriter(t, d)
	testutil.MustGet(original.WriteAt(pageOf(1), 0))(t)
	state := func() string {
		return s.cluster.Run(t, "rbd", "ls", cephtest.Pool) + s.cluster.Run(t, "ceph", "auth", "ls") +
			s.cluster.Run(t, "ceph", "osd", "blocklist", "ls")
	}
	before := state()
	wantRefused := func() {
		if _, err := s.disk(used); !errors.Is(err, incarnation.ErrUnconfirmed) {
			t.Fatalf("opening a volume in a copy returned %v, want ErrUnconfirmed", err)
		}
	}
	// Only the token in the pool shows that this region is a clone.
	s.cluster.Run(t, "rados", "-p", cephtest.Pool, "put", testutil.MustGet(s.Ceph.Pools(ctx))(t)[0].Prefix, "doc.go")
	wantRefused()
	testutil.Must(t, incarnation.MarkRestored(ctx, s.kv))
	s.takeOver(used)
	s.delete(deleted)
	wantRefused()
	time.Sleep(5 * time.Second) // for work that must not happen
	if _, err := original.WriteAt(pageOf(2), 0); err != nil || state() != before {
		t.Fatalf("the copy has changed Ceph (a write returns %v) from\n%s\nto\n%s", err, before, state())
	}
	testutil.MustGet(incarnation.Confirm(ctx, s.kv))(t)
	user := testutil.MustGet(s.disk(used))(t).RBD.User
	time.AfterFunc(5*time.Second, original.kill) // a blocklisted client may also wait forever
	if _, err := original.WriteAt(pageOf(3), 0); err == nil {
		t.Error("the original still writes after the confirmed copy has opened the volume")
	}
	// The records of a restored region may name users that the original has removed.
	s.cluster.Run(t, "ceph", "auth", "rm", "client."+user)
	testutil.Must(t, openWriter(t, testutil.MustGet(s.disk(used))(t)).Close())
	testutil.Eventually(t, "the deleted volume leaves Ceph", func() bool {
		time.Sleep(time.Second)
		return !strings.Contains(s.cluster.Run(t, "rbd", "ls", cephtest.Pool), unwanted.RBD.Image)
	})
}

// BenchmarkRBD compares a volume with an image that has Ceph's defaults and a key for the whole pool: writes of 4 KiB
// at queue depth 16, with a flush after every 64. Aureole is not in the data path, so only image and key differ.
func BenchmarkRBD(b *testing.B) {
	s := newSite(b, 1)
	_, d := s.create()
	s.cluster.Run(b, "rbd", "create", "--size=1G", "volumes/bare")
	images := []*hypervisor.RBD{d.RBD, {Pool: cephtest.Pool, Image: "bare", User: cephtest.User,
		Key: hypervisor.Key(s.cluster.Key)}}
	const writes = 2048
	iops := func(r *hypervisor.RBD) float64 {
		name := fmt.Sprintf("%s:id=%s:key=%s:mon_host=%s", r.Source(), r.User, string(r.Key),
			strings.ReplaceAll(s.cluster.Monitor, ":", `\:`))
		out := testutil.MustGet(exec.Command("qemu-img", "bench", "-w", "-fraw", "-tnone", "-d16", "-s4k", "-S516k",
			"--flush-interval=64", fmt.Sprint("-c", writes), name).Output())(b)
		_, result, _ := strings.Cut(string(out), "completed in ")
		var seconds float64
		testutil.MustGet(fmt.Sscan(result, &seconds))(b)
		return writes / seconds
	}
	iops(images[0]) // allocates the objects
	iops(images[1])
	var rates, ratios []float64
	for first := 0; b.Loop(); first = 1 - first {
		var pair [2]float64
		pair[first] = iops(images[first])
		pair[1-first] = iops(images[1-first])
		rates, ratios = append(rates, pair[0]), append(ratios, pair[0]/pair[1])
	}
	slices.Sort(rates)
	slices.Sort(ratios)
	b.ReportMetric(rates[len(rates)/2], "IOPS")
	b.ReportMetric(ratios[len(ratios)/2], "of-bare-QEMU")
	b.Logf("the quartiles of the ratio are %.2f and %.2f", ratios[len(ratios)/4], ratios[len(ratios)*3/4])
}

package compute_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// mirrorRoot makes the reports that a host makes for the mirror of an instance's root volume.
func (c *cloud) mirrorRoot(t *testing.T, i *records.Instance) *records.Volume {
	t.Helper()
	v, err := c.Volume(t.Context(), i.Account, i.Disks[0].Volume)
	testutil.Must(t, err)
	v, err = c.services.Hosting.PlaceVolume(t.Context(), v)
	testutil.Must(t, err)
	if v.MirrorHost != "" {
		testutil.Must(t, c.services.Hosting.MarkMirrorInSync(t.Context(), v))
	}
	return v
}

// Either the host of a volume continues without the mirror or the mirror takes over, never both.
func TestMirrorIsEitherStaleOrPromoted(t *testing.T) {
	c, ctx := openHosts(t, 3), t.Context()
	account := c.who.AccountID
	testutil.Must(t, c.ChangeSettings(ctx, account, func(s *records.Settings) { s.Mirror = true }))
	launch := func(tagged tags.Set) *records.Volume {
		in := c.input(1, 1)
		in.VolumeTags = tagged
		res := testutil.MustGet(c.Run(ctx, c.who, in))(t)
		return c.mirrorRoot(t, res.Instances[0])
	}
	refused := func(what string, err error) {
		if errs.ReasonOf(err) != records.WrongState {
			t.Errorf("%s: got %v, want %s", what, err, records.WrongState)
		}
	}
	if v := launch(tags.Set{{Key: compute.MirrorTag, Value: "false"}}); v.MirrorHost != "" {
		t.Errorf("mirrored against its tag: %+v", v)
	}

	v := launch(nil)
	testutil.Must(t, c.services.Hosting.MarkMirrorStale(ctx, v))
	testutil.Must(t, c.services.Hosting.VolumeCreated(ctx, v, "lost"))
	if now := c.volumes(t)[v.ID]; now.Host != v.Host || now.State() != "error" {
		t.Errorf("with a stale mirror: %+v", now.Volume)
	}

	v = launch(nil)
	testutil.Must(t, c.services.Hosting.VolumeCreated(ctx, v, "lost"))
	refused("the former host goes on alone", c.services.Hosting.MarkMirrorStale(ctx, v))
	refused("the former host says in sync", c.services.Hosting.MarkMirrorInSync(ctx, v))
	if now := c.volumes(t)[v.ID]; now.Host != v.MirrorHost || now.Protected() || now.Error != "" {
		t.Errorf("with a mirror in sync: %+v", now.Volume)
	}

	v = launch(nil)
	testutil.Must(t, c.services.Hosting.DrainHost(ctx, v.MirrorHost, false))
	testutil.MustGet(c.services.Hosting.PlaceVolume(ctx, v))(t)
	refused("in sync with the former mirror", c.services.Hosting.MarkMirrorInSync(ctx, v))
	if left, err := c.services.Hosting.ObsoleteVolumes(ctx, v.MirrorHost); err != nil || left[v.ID] == 0 {
		t.Errorf("the former mirror is not told: %v, %v", left, err)
	}
}

// An instance counts as recoverable only while the host of its mirror has capacity for it.
func TestRecoveryNeedsCapacity(t *testing.T) {
	c, ctx := openHosts(t, 1), t.Context()
	in := c.input(1, 1)
	in.VolumeTags = tags.Set{{Key: compute.MirrorTag, Value: "true"}}
	res := testutil.MustGet(c.Run(ctx, c.who, in))(t)
	i := res.Instances[0]
	second := c.mirrorRoot(t, i).MirrorHost
	testutil.Must(t, c.services.Hosting.Report(ctx, i.Account, i.ID,
		records.Observation{Kind: records.ObservedFenced, Boot: i.Boot}))
	bound := testutil.MustGet(c.services.Hosting.InstancesOn(ctx, i.Host))(t)
	if to, err := c.services.Hosting.RecoveryHosts(ctx, bound); err != nil || to[i.ID] != second {
		t.Errorf("with room: %v, %v", to, err)
	}
	testutil.MustGet(c.Run(ctx, c.who, c.input(2, 2)))(t)
	if to, err := c.services.Hosting.RecoveryHosts(ctx, bound); err != nil || len(to) > 0 {
		t.Errorf("without room: %v, %v", to, err)
	}
}

// An instance with mirrors does not wait for a host that has died just before its start.
func TestStartOnDeadHostMovesToTheMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openHosts(t, 1), t.Context()
		in := c.input(1, 1)
		in.VolumeTags = tags.Set{{Key: compute.MirrorTag, Value: "true"}}
		res, err := c.Run(ctx, c.who, in)
		testutil.Must(t, err)
		i := res.Instances[0]
		second := c.mirrorRoot(t, i).MirrorHost
		testutil.Must(t, c.services.Hosting.Report(ctx, i.Account, i.ID,
			records.Observation{Kind: records.ObservedShutdown, Boot: i.Boot}))
		testutil.Must(t, c.services.Hosting.RenewLease(ctx, i.Host, time.Second, true))
		_, err = c.Start(ctx, iam.Principal{AccountID: i.Account}, []string{i.ID})
		testutil.Must(t, err)
		for end := time.Now().Add(time.Minute); i.Host != second; time.Sleep(50 * time.Millisecond) {
			if i, err = c.Instance(ctx, i.Account, i.ID); err != nil || time.Now().After(end) {
				t.Fatalf("the instance is %+v, error %v; want it on host %s", i, err, second)
			}
		}
	})
}

func TestLostHostIsToldOfVolumesThatWereDeletedWithoutIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openHosts(t, 1), t.Context()
		i, hosts := testutil.MustGet(c.Run(ctx, c.who, c.withDisk(true)))(t).Instances[0], c.services.Hosting
		fenced := records.Observation{Kind: records.ObservedFenced, Boot: i.Boot}
		testutil.Must(t, hosts.Report(ctx, i.Account, i.ID, fenced))
		testutil.Must(t, hosts.RenewLease(ctx, i.Host, time.Second, true))
		testutil.MustGet(c.Terminate(ctx, i.Account, []string{i.ID}))(t)
		time.Sleep(time.Minute)
		if got, err := hosts.ObsoleteVolumes(ctx, i.Host); err != nil || len(got) != 1 || got[i.Disks[0].Volume] == 0 {
			t.Errorf("the host is to remove %v, error %v; want only the root volume", got, err)
		}
	})
}

func TestOperatorChoosesACopyOnlyAfterAFault(t *testing.T) {
	c, ctx := openHosts(t, 3), t.Context()
	account, hosting := c.who.AccountID, c.services.Hosting
	testutil.Must(t, c.ChangeSettings(ctx, account, func(s *records.Settings) { s.Mirror = true }))
	i := testutil.MustGet(c.Run(ctx, c.who, c.input(1, 1)))(t).Instances[0]
	v := c.mirrorRoot(t, i)
	refused := func(what string, keepMirror, acceptDataLoss bool) {
		t.Helper()
		err := hosting.ResolveMirror(ctx, account, v.ID, keepMirror, acceptDataLoss)
		if errs.ReasonOf(err) != records.WrongState {
			t.Errorf("%s: got %v, want %s", what, err, records.WrongState)
		}
	}
	refused("discarding a healthy mirror", false, true)

	v.Diverged = true
	testutil.Must(t, hosting.MirrorCompared(ctx, v, true))
	refused("replacing the disk of an active instance", true, true)
	testutil.Must(t, hosting.ResolveMirror(ctx, account, v.ID, false, false))
	kept := testutil.MustGet(c.Volume(ctx, account, v.ID))(t)
	if kept.Host != v.Host || kept.Diverged || kept.InSync || kept.PlacementEpoch == v.PlacementEpoch {
		t.Errorf("after keeping the primary copy the mirror is %+v, want it stale in a new epoch", kept.Mirror)
	}

	testutil.Must(t, hosting.VolumeCreated(ctx, kept, "lost"))
	crash := records.Observation{Kind: records.ObservedCrashed, Boot: i.Boot}
	testutil.Must(t, hosting.Report(ctx, account, i.ID, crash))
	refused("keeping the lost copy", false, true)
	refused("keeping a stale mirror without consent", true, false)
	testutil.Must(t, hosting.ResolveMirror(ctx, account, v.ID, true, true))
	refused("repeating the command", true, true)
	testutil.MustGet(c.Start(ctx, c.who, []string{i.ID}))(t)
	if got := testutil.MustGet(c.Instance(ctx, account, i.ID))(t).Host; got != v.MirrorHost {
		t.Errorf("the instance starts on %s, want the host of the good copy, %s", got, v.MirrorHost)
	}
}

func TestRebuiltStorePromotesNoMirror(t *testing.T) {
	c, ctx := openHosts(t, 3), t.Context()
	testutil.Must(t, c.ChangeSettings(ctx, c.who.AccountID, func(s *records.Settings) { s.Mirror = true }))
	before := c.mirrorRoot(t, testutil.MustGet(c.Run(ctx, c.who, c.input(1, 1)))(t).Instances[0])
	testutil.Must(t, records.DistrustMirrors(ctx, c.store))
	if c.services.Hosting.MarkMirrorInSync(ctx, before) == nil {
		t.Error("a comparison from before the rebuild was accepted")
	}
	read := func() *records.Volume { return testutil.MustGet(c.Volume(ctx, before.Account, before.ID))(t) }
	testutil.Must(t, c.services.Hosting.VolumeCreated(ctx, read(), "lost"))
	if v := read(); v.Host != before.Host || v.RebuildEpoch != before.RebuildEpoch {
		t.Errorf("the mirror was promoted or discarded: %+v", v.Mirror)
	}
}

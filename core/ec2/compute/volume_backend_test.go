package compute_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestMirrorsAvoidTheFailureDomainAndFailedDisks(t *testing.T) {
	c, ctx := openHosts(t, 20), t.Context()
	hosting, racks := c.services.Hosting, map[string]string{"host-1": "a", "host-2": "a", "host-3": "b"}
	for id, rack := range racks {
		h := testutil.MustGet(hosting.HostRecord(ctx, id))(t)
		h.Domain = rack
		testutil.MustGet(hosting.SetHost(ctx, h))(t)
	}
	testutil.Must(t, c.MapVolumeType(ctx, records.OtherTypes, records.BackendMirror))
	launch := func() []*records.Instance { return testutil.MustGet(c.Run(ctx, c.who, c.input(12, 12)))(t).Instances }
	expect := func(all []*records.Instance, apart bool) {
		t.Helper()
		for _, i := range all {
			if v := c.mirrorRoot(t, i); v.MirrorHost == "" || (racks[v.Host] != racks[v.MirrorHost]) != apart {
				t.Fatalf("the copies are on %s and %q; want different racks: %v", v.Host, v.MirrorHost, apart)
			}
		}
	}
	expect(launch(), true)
	testutil.Must(t, hosting.ReportDisk(ctx, "host-3", records.HostDisk{Full: true, Failed: true}))
	together := launch()
	expect(together, false)
	testutil.Must(t, hosting.ReportDisk(ctx, "host-3", records.HostDisk{SizeMiB: 1 << 30, FreeMiB: 1 << 30}))
	expect(together, true)
}

// A report whose sender has seen an error may arrive at any later time.
func TestVolumeNeverSwitchesToAnEndedAttempt(t *testing.T) {
	c, ctx := openHosts(t, 1), t.Context()
	hosting := c.services.Hosting
	v := testutil.MustGet(c.CreateVolume(ctx, c.who,
		&compute.VolumeInput{Zone: "us-east-1a", Disk: compute.DiskRequest{SizeGiB: new(1)}}))(t)
	read := func() *records.Volume { return testutil.MustGet(c.Volume(ctx, v.Account, v.ID))(t) }
	report := func(seen *records.Volume, step records.ChangeStep) *records.Volume {
		testutil.Must(t, hosting.ChangeBackend(ctx, seen, step, "broken"))
		return read()
	}
	begin := func() *records.Volume { return report(report(read(), records.ChangeCleaned), records.ChangeBegin) }
	testutil.Must(t, hosting.VolumeCreated(ctx, v, ""))
	testutil.Must(t, c.MapVolumeType(ctx, "gp3", records.BackendMirror))
	testutil.MustGet(c.ModifyVolume(ctx, v.Account, v.ID, compute.DiskRequest{Type: "gp3"}, nil))(t)
	testutil.Must(t, hosting.VolumeModified(ctx, read()))

	aborted := begin()
	report(aborted, records.ChangeAbort)
	left := begin()
	if now := report(aborted, records.ChangeSwitch); now.Mirrored || now.Change.Attempt == 0 {
		t.Fatalf("after the late switch of an aborted attempt: %+v", now)
	}
	for _, host := range []string{"elsewhere", v.Host} {
		testutil.MustGet(c.services.Records.UpdateVolumeOnHost(ctx, read(),
			func(_ *records.Tx, d *records.Volume) (bool, error) {
				d.Host = host
				return true, nil
			}))(t)
	}
	if now := report(left, records.ChangeSwitch); now.Mirrored {
		t.Fatalf("the volume was on another host, and has switched to the copy from before: %+v", now)
	}
	testutil.Must(t, hosting.VolumeModified(ctx, report(report(read(), records.ChangeFail), records.ChangeCleaned)))
	if now := read(); now.ModificationState() != "failed" || now.Type != "gp2" {
		t.Fatalf("after a failure: %+v", now)
	}

	testutil.Must(t, c.ApplyMirrorTag(ctx, v.Account, []string{v.ID},
		tags.Set{{Key: compute.MirrorTag, Value: "true"}}, false, func(string) error { return nil }))
	testutil.Must(t, hosting.VolumeModified(ctx, read()))
	if now := report(begin(), records.ChangeSwitch); !now.Mirrored || now.Protected() || now.Copy == 0 {
		t.Fatalf("after a switch, the volume should use the copy, and wait for a mirror: %+v", now)
	}
}

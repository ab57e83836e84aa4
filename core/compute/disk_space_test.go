package compute_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestInstancesAndVolumesGoWhereTheDiskHasSpace(t *testing.T) {
	c, ctx := open(t, 1000, 1<<20, nil), t.Context()
	const other = "host-2" // has less memory, and so is the second choice
	testutil.MustGet(c.services.Hosting.SetHost(ctx, records.Host{ID: other, Zones: []string{"us-east-1a"},
		Architecture: "x86_64", State: records.HostUp, VCPUs: 100, MemoryMiB: 1 << 13}))(t)
	wide := records.HostDisk{SizeMiB: 1 << 20, FreeMiB: 1 << 19}
	short, full := records.HostDisk{SizeMiB: 1 << 20, FreeMiB: 100}, records.HostDisk{SizeMiB: 1 << 20, Full: true}
	for _, step := range []struct {
		first, second records.HostDisk
		want          string
	}{{wide, wide, host}, {short, wide, other}, {full, short, other}, {short, full, host}, {full, full, ""}} {
		testutil.Must(t, c.services.Hosting.ReportDisk(ctx, host, step.first))
		testutil.Must(t, c.services.Hosting.ReportDisk(ctx, other, step.second))
		res, runErr := c.Run(ctx, c.who, c.input(1, 1))
		v, err := c.CreateVolume(ctx, c.who,
			&compute.VolumeInput{Zone: "us-east-1a", Disk: compute.DiskRequest{SizeGiB: new(1)}})
		switch {
		case step.want == "":
			if errs.ReasonOf(runErr) != records.NoCapacity || errs.ReasonOf(err) != records.NoVolumeCapacity {
				t.Errorf("with full disks a launch returned %v and a volume %v, want insufficient capacity", runErr,
					err)
			}
		case runErr != nil || err != nil:
			t.Errorf("with the disks %+v a launch returned %v and a volume %v, want success", step, runErr, err)
		case res.Instances[0].Host != step.want || v.Host != step.want:
			t.Errorf("with the disks %+v the instance is on %s and the volume on %s, want %s", step,
				res.Instances[0].Host, v.Host, step.want)
		}
	}
}

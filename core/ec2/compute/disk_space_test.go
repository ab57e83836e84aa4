package compute_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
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

func TestVolumeThatIsWrittenInFullMustFitTheDisk(t *testing.T) {
	c, ctx := open(t, 2, 1024, nil), t.Context()
	testutil.Must(t, c.services.Hosting.ReportDisk(ctx, host, records.HostDisk{SizeMiB: 1 << 20, FreeMiB: 5 << 10}))
	for _, tc := range []struct {
		sizeGiB int
		inFull  bool
		want    errs.Reason
	}{{16 << 10, true, records.NoVolumeCapacity}, {16 << 10, false, ""}, {4, true, ""}} {
		err := c.services.Records.View(ctx, func(v kv.View) error {
			tx := c.services.Records.Begin(v, new(kv.Batch), c.who.AccountID)
			_, err := placement.VolumeHost(tx, "us-east-1a", tc.sizeGiB, tc.inFull)
			return err
		})
		if errs.ReasonOf(err) != tc.want || tc.want == "" && err != nil {
			t.Errorf("with 5 GiB free, placing a volume of %d GiB (written in full: %t) returned %v, want %q",
				tc.sizeGiB, tc.inFull, err, tc.want)
		}
	}
}

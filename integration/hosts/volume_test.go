//go:build system

package hosts_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func mirrorTag(value string) []types.TagSpecification {
	return []types.TagSpecification{
		{ResourceType: types.ResourceTypeVolume, Tags: []types.Tag{{Key: new("aureole:mirror"), Value: &value}}},
	}
}

// volume is a volume whose first 4 MiB are known by their checksum.
type volume struct {
	region  *region
	id, sum string
}

func (g *guest) newVolume(t testing.TB, in ec2.CreateVolumeInput) *volume {
	t.Helper()
	in.AvailabilityZone = &g.zone
	if in.SnapshotId == nil && in.Size == nil {
		in.Size = aws.Int32(1)
	}
	out := testutil.MustGet(g.region.ec2.CreateVolume(t.Context(), &in))(t)
	v := &volume{region: g.region, id: *out.VolumeId}
	awaitText(t, "available", v.state)
	return v
}

func (v *volume) device() string {
	return "/dev/disk/by-id/virtio-" + strings.ReplaceAll(v.id, "-", "")
}

func (v *volume) state(t testing.TB) string {
	out, err := v.region.ec2.DescribeVolumes(t.Context(), &ec2.DescribeVolumesInput{VolumeIds: []string{v.id}})
	testutil.Must(t, err)
	if len(out.Volumes[0].Attachments) > 0 {
		return string(out.Volumes[0].Attachments[0].State)
	}
	return string(out.Volumes[0].State)
}

func (v *volume) attach(t testing.TB, g *guest, device string) {
	t.Helper()
	_, err := v.region.ec2.AttachVolume(t.Context(),
		&ec2.AttachVolumeInput{VolumeId: &v.id, InstanceId: &g.id, Device: &device})
	testutil.Must(t, err)
	awaitText(t, "attached", v.state)
}

func (v *volume) detach(t testing.TB) {
	t.Helper()
	testutil.MustGet(v.region.ec2.DetachVolume(t.Context(), &ec2.DetachVolumeInput{VolumeId: &v.id}))(t)
	awaitText(t, "available", v.state)
}

func (v *volume) sumAfter(t testing.TB, g *guest, command string) string {
	t.Helper()
	return g.sh(t, fmt.Sprintf("set -eo pipefail; d=%s; until [ -b $d ]; do sleep 0.2; done; %s; "+
		"dd if=$d bs=1M count=4 iflag=direct status=none | md5sum", v.device(), command))
}

// write changes one MiB, bypassing the guest's cache and flushes it.
func (v *volume) write(t testing.TB, g *guest, mib int) {
	t.Helper()
	v.sum = v.sumAfter(t, g, fmt.Sprint(
		"dd if=/dev/urandom of=$d bs=1M count=1 oflag=direct conv=fsync status=none seek=", mib))
}

func (v *volume) verify(t testing.TB, g *guest) {
	t.Helper()
	if got := v.sumAfter(t, g, ":"); got != v.sum {
		t.Fatalf("%s reads as %s, not %s", v.id, got, v.sum)
	}
}

func (v *volume) files(h *host) []string {
	all, _ := filepath.Glob(filepath.Join(h.Data[0], "machines", "volumes", v.id+".*"))
	return all
}

// awaitMirrors waits until n hosts have the same files of a volume, with its layers merged, and the others have none.
func (v *volume) awaitMirrors(t testing.TB, n int) {
	t.Helper()
	eventually(t, "copies of "+v.id, func() error {
		var all []string
		for _, h := range v.region.hosts {
			if files := v.files(h); len(files) > 0 {
				all = append(all, h.run(t, "sh", "-c", `cd "$0"; md5sum $1.*; true`, filepath.Dir(files[0]), v.id))
			}
		}
		if len(all) != n || all[0] != all[n-1] || strings.Count(all[0], "\n") > 1 {
			return fmt.Errorf("the checksums of the files, by host, are %q; "+
				"want equal, merged files on the expected number of hosts", all)
		}
		return nil
	})
}

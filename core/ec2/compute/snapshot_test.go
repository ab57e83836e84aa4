package compute_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// A deleted snapshot keeps its chunks while a volume is being filled from it, and no longer.
func TestChunksStayUntilTheVolumeIsFilled(t *testing.T) {
	c, ctx := open(t, 1000, 1<<20, nil), t.Context()
	before := c.objects.len()
	p := testutil.MustGet(c.services.Snapshots.StartSnapshot(ctx, c.who,
		&snapshot.StartInput{SizeGiB: 1, Timeout: 10}))(t)
	data := bytes.Repeat([]byte{7}, chunk.Size)
	sum := sha256.Sum256(data)
	testutil.Must(t, errors.Join(c.services.Snapshots.PutBlock(ctx, c.who, p.ID, chunk.Block{Data: data}, sum[:], 0),
		c.services.Snapshots.CompleteSnapshot(ctx, p.Account, p.ID, 1, nil)))
	v := testutil.MustGet(c.CreateVolume(ctx, c.who,
		&compute.VolumeInput{Zone: "us-east-1a", Disk: compute.DiskRequest{Snapshot: p.ID}}))(t)
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	testutil.Must(t, errors.Join(err, c.services.Snapshots.DeleteSnapshot(ctx, p.Account, p.ID), c.sweep(ctx),
		c.services.Snapshots.Restore(ctx, &v.From, f), f.Close()))
	if got, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the volume has %d other bytes, %v", len(got), err)
	}
	if err := errors.Join(c.services.Hosting.VolumeCreated(ctx, v, ""), c.sweep(ctx)); err != nil ||
		c.objects.len() != before {
		t.Errorf("%d chunks are left, %v", c.objects.len()-before, err)
	}
}

// An image may use one snapshot twice, and an instance with several volumes from snapshots can be terminated.
func TestInstanceWithSeveralSnapshotVolumesTerminates(t *testing.T) {
	c, ctx := open(t, 1000, 1<<20, nil), t.Context()
	p := testutil.MustGet(c.services.Snapshots.StartSnapshot(ctx, c.who,
		&snapshot.StartInput{SizeGiB: 1, Timeout: 10}))(t)
	testutil.Must(t, c.services.Snapshots.CompleteSnapshot(ctx, p.Account, p.ID, 0, nil))
	img := testutil.MustGet(c.services.Images.RegisterSnapshots(ctx, p.Account, image.Spec{Name: "twice"},
		[]compute.DiskRequest{{Device: "/dev/sda1", Snapshot: p.ID}, {Device: "/dev/sdf", Snapshot: p.ID}}))(t)
	c.image = img.ID
	res := testutil.MustGet(c.Run(ctx, c.who, c.input(1, 1)))(t)
	for _, v := range c.volumes(t) {
		testutil.Must(t, c.services.Hosting.VolumeCreated(ctx, v.Volume, ""))
	}
	c.end(t, res.Instances[0])
	if len(c.volumes(t)) != 0 {
		t.Error("its volumes are left")
	}
}

package compute_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// registerWithKernel registers an image of an empty snapshot and of the kernel of another image.
func (c *cloud) registerWithKernel(t *testing.T, who iam.Principal, from *records.Image) *records.Image {
	ctx, snapshots := t.Context(), c.services.Snapshots
	p := testutil.MustGet(snapshots.StartSnapshot(ctx, who, &snapshot.StartInput{SizeGiB: 1, Timeout: 10}))(t)
	testutil.Must(t, snapshots.CompleteSnapshot(ctx, p.Account, p.ID, 0, nil))
	sp := image.Spec{Name: "second", Kernel: from.Source.KernelID(), RAMDisk: from.Source.RAMDiskID()}
	return testutil.MustGet(c.services.Images.RegisterSnapshots(ctx, p.Account, sp,
		[]compute.DiskRequest{{Device: "/dev/sda1", Snapshot: p.ID}}))(t)
}

// sharedImage adds an image that another account may launch. Each of its parts holds the word "secret".
func (c *cloud) sharedImage(t *testing.T, with iam.Principal, parts ...string) *records.Image {
	ctx, images := t.Context(), c.services.Images
	next := func() (p image.Part, err error) {
		if len(parts) == 0 {
			return p, io.EOF
		}
		p, parts = image.Part{Name: parts[0], Body: strings.NewReader("secret")}, parts[1:]
		return p, nil
	}
	sp := image.Spec{Name: "shared", Cmdline: "secret"}
	img := testutil.MustGet(images.AddImage(ctx, c.who.AccountID, sp, next))(t)
	testutil.Must(t, images.ModifyImage(ctx, img.Account, img.ID, image.Change{Share: []string{with.AccountID}}))
	return img
}

func TestStoredImageHasOnlyTheBootFilesOfItsOwnAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		bob := c.otherAccount(t)
		shared := c.sharedImage(t, bob, "kernel", "initrd")
		own, foreign := c.registerWithKernel(t, c.who, shared), c.registerWithKernel(t, bob, shared)
		secretsIn := func(who iam.Principal, img *records.Image) int {
			task := &records.Export{Image: img.ID, Bucket: "out"}
			testutil.Must(t, c.services.Images.Export(ctx, who, task, idempotency.Token{}, nil))
			time.Sleep(time.Second)
			body, _, err := c.objects.Get(ctx, "out/"+task.Key())
			testutil.Must(t, err)
			archive := testutil.MustGet(io.ReadAll(testutil.MustGet(gzip.NewReader(body))(t)))(t)
			return bytes.Count(archive, []byte("secret"))
		}
		for _, state := range []string{"registered", "deregistered"} {
			if got, other := secretsIn(c.who, own), secretsIn(bob, foreign); got != 3 || other != 0 {
				t.Errorf("of the kernel, initrd and command line of a %s image, its owner stores %d and another "+
					"account %d, want 3 and 0", state, got, other)
			}
			if state == "registered" {
				testutil.Must(t, c.services.Images.Deregister(ctx, shared.Account, shared.ID))
				testutil.Must(t, c.sweep(ctx))
			}
		}
	})
}

func TestNoAccountKeepsTheQuotaOfAnotherInUse(t *testing.T) {
	c, ctx := open(t, 2, 1024, nil), t.Context()
	bob := c.otherAccount(t)
	shared := c.sharedImage(t, bob, "kernel", "disk")
	c.registerWithKernel(t, bob, shared)
	c.image = shared.ID
	testutil.MustGet(c.Run(ctx, bob, c.input(1, 1)))(t)
	stored := c.objects.len()
	testutil.Must(t, c.services.Images.Deregister(ctx, shared.Account, shared.ID))
	testutil.Must(t, c.sweep(ctx))
	if c.objects.len() != stored {
		t.Errorf("%d objects were deleted that another account needs", stored-c.objects.len())
	}
	c.wantUsage(t, "deregistering what only another account uses", quota.Limits{quota.ImageBytes: kernelSize})
	c.who = bob
	c.wantUsage(t, "keeping the kernel of another account", quota.Limits{quota.ImageBytes: int64(len("secret"))})
}

func TestForgedStoredImageIsRefused(t *testing.T) {
	c, ctx := open(t, 2, 1024, nil), t.Context()
	root := func(device string) []records.Mapping {
		return []records.Mapping{{Device: device, Snapshot: "snap-1", SizeGiB: 1}}
	}
	type head struct {
		Version        int
		Cmdline        string
		Kernel, Initrd bool
		Disks          []records.Mapping
	}
	longest, disks := strings.Repeat("x", hypervisor.MaxCmdline), root("/dev/sda1")
	for name, h := range map[string]head{
		"valid":                       {Kernel: true, Cmdline: longest, Disks: disks},
		"long command line":           {Kernel: true, Cmdline: longest + "x", Disks: disks},
		"command line with NUL":       {Kernel: true, Cmdline: "a\x00", Disks: disks},
		"command line without kernel": {Cmdline: "a", Disks: disks},
		"initrd without kernel":       {Initrd: true, Disks: disks},
		"long root device":            {Disks: root(longest)},
		"root device with NUL":        {Disks: root("sda\x00")},
	} {
		h.Version = 1
		text := testutil.MustGet(json.Marshal(h))(t)
		var packed bytes.Buffer
		z := gzip.NewWriter(&packed)
		archive := tar.NewWriter(z)
		testutil.Must(t, archive.WriteHeader(&tar.Header{Name: "image.json", Size: int64(len(text))}))
		testutil.MustGet(archive.Write(text))(t)
		testutil.Must(t, z.Close())
		testutil.Must(t, c.objects.Put(ctx, "in/stored", &packed, 0))
		_, err := c.services.Images.RestoreImage(ctx, c.who, records.Location{Bucket: "in", Key: "stored"}, name, nil)
		if name == "valid" && err != nil || name != "valid" && errs.KindOf(err) != errs.Invalid {
			t.Errorf("restoring the image %q returned %v, want a refusal unless it is valid", name, err)
		}
	}
}

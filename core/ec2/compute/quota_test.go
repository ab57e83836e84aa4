package compute_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"io"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// kernelSize is the size of the only object of the image that open adds.
const kernelSize = int64(len("kernel"))

func (c *cloud) usage(t *testing.T) quota.Limits {
	t.Helper()
	used := quota.Limits{}
	for _, q := range testutil.MustGet(c.quotas.Status(t.Context(), c.who.AccountID, quota.Common()))(t) {
		used[q.Name] = q.Used
	}
	return used
}

// wantUsage checks some counters. It also checks that all counters are what an upgrade from data without counters
// finds.
func (c *cloud) wantUsage(t *testing.T, after string, want quota.Limits) {
	t.Helper()
	counted := c.usage(t)
	for name, n := range want {
		if counted[name] != n {
			t.Errorf("after %s the usage of %s is %d, want %d", after, name, counted[name], n)
		}
	}
	var b kv.Batch
	b.DeleteRange([]byte("quota."), []byte("quota/"))
	testutil.MustGet(c.store.Commit(t.Context(), kv.Control, &b))(t)
	testutil.Must(t, c.services.Records.CountOnce(t.Context()))
	if found := c.usage(t); !maps.Equal(found, counted) {
		t.Errorf("after %s the counters are %v, but the records hold %v", after, counted, found)
	}
}

func wantRefusal(t *testing.T, what string, err error, want errs.Reason) {
	t.Helper()
	if errs.KindOf(err) != errs.Limit || errs.ReasonOf(err) != want {
		t.Errorf("%s returned %v, want %s", what, err, want)
	}
}

func block(n int) []byte { return bytes.Repeat([]byte{byte(1 + n)}, chunk.Size) }

func TestConcurrentBlocksOfASnapshotFillTheQuotaExactly(t *testing.T) {
	const fit = 3
	for name, code := range map[quota.Name]errs.Reason{
		quota.Bytes: records.ResourceLimit, quota.SnapshotBytes: records.SnapshotLimit,
	} {
		c, ctx := open(t, 2, 1024, quota.Limits{name: fit*chunk.Size + kernelSize}), t.Context()
		snapshots, p, before := c.services.Snapshots, c.emptySnapshot(t), c.objects.len()
		var all sync.WaitGroup
		for n := range 8 {
			all.Go(func() {
				sum := sha256.Sum256(block(n))
				err := snapshots.PutBlock(ctx, c.who, p.ID, chunk.Block{Index: int64(n), Data: block(n)}, sum[:], 0)
				if err != nil {
					wantRefusal(t, "putting a block", err, code)
				}
			})
		}
		all.Wait()
		if c.objects.len()-before != fit {
			t.Fatalf("with a quota of %s, %d blocks were stored, want %d", name, c.objects.len()-before, fit)
		}
		testutil.Must(t, snapshots.CompleteSnapshot(ctx, p.Account, p.ID, fit, nil))

		_, err := snapshots.CopySnapshot(ctx, c.who, &snapshot.CopyInput{Source: p.ID})
		wantRefusal(t, "copying the snapshot", err, code)
		_, err = snapshots.StartSnapshot(ctx, c.who, &snapshot.StartInput{SizeGiB: 1, Timeout: 10})
		wantRefusal(t, "starting another snapshot", err, code)
		_, _, err = snapshots.CreateSnapshots(ctx, iam.Principal{AccountID: p.Account},
			&snapshot.CreateInput{Volume: c.emptyVolume(t).ID})
		wantRefusal(t, "a snapshot of a volume", err, code)
		c.wantUsage(t, "the refusals",
			quota.Limits{quota.SnapshotBytes: fit * chunk.Size, quota.Bytes: fit*chunk.Size + kernelSize})
		testutil.Must(t, snapshots.DeleteSnapshot(ctx, p.Account, p.ID))
		c.wantUsage(t, "the deletion", quota.Limits{quota.SnapshotBytes: 0, quota.Bytes: kernelSize})
	}
}

func TestBucketsAndSnapshotsShareTheQuotaOfBytes(t *testing.T) {
	c := open(t, 2, 1024, nil)
	c.quotas.AddMeter(quota.Bytes, func(context.Context, string) (int64, error) { return 10*chunk.Size - 100, nil })
	testutil.Must(t, c.quotas.Set(t.Context(), c.who.AccountID, quota.Limits{quota.Bytes: 10 * chunk.Size}))
	_, err := c.quotas.Reserve(t.Context(), c.who.AccountID, quota.Bytes, 100)
	wantRefusal(t, "an object that fits only without the image", err, "QuotaExceeded")
	_, err = c.services.Snapshots.StartSnapshot(t.Context(), c.who, &snapshot.StartInput{SizeGiB: 1, Timeout: 10})
	wantRefusal(t, "a snapshot that fits only without the buckets", err, records.ResourceLimit)
}

// memoryDisk is a disk whose blocks all have data, except that every second one holds zeros.
type memoryDisk struct{ io.Closer }

func (memoryDisk) ReadAt(p []byte, offset int64) (int, error) {
	clear(p)
	if offset/chunk.Size%2 == 0 {
		copy(p, block(int(offset/chunk.Size)))
	}
	return len(p), nil
}

func TestUploadOfASnapshotFailsBeforeItExceedsTheQuota(t *testing.T) {
	for blocks, want := range map[int64]string{6: records.SnapshotCompleted, 7: records.SnapshotError} {
		c, ctx := open(t, 2, 1024, quota.Limits{quota.SnapshotBytes: 3 * chunk.Size}), t.Context()
		snapshots, p := c.services.Snapshots, c.emptySnapshot(t)
		stored := -c.objects.len()
		testutil.Must(t, snapshots.Fill(ctx, p.ID, func(_ *records.Snapshot, key chunk.Key) error {
			from := snapshots.Charged(ctx, p.ID, chunk.Source{Disk: memoryDisk{}})
			defer func() { stored += c.objects.len() }()
			return c.services.Chunks.Import(ctx, p.ID, key, from.Disk, func(yield func(int64, bool) bool) {
				for n := int64(0); n < blocks && yield(n, true); n++ {
				}
			}, func(int) error { return nil })
		}))
		p = testutil.MustGet(snapshots.Snapshot(ctx, p.Account, p.ID))(t)
		if p.State != want || stored > 3 || want == records.SnapshotError && !strings.Contains(p.Message, "quota") {
			t.Errorf("a snapshot of %d blocks is %s (%s) and has stored %d, want %s and at most 3", blocks, p.State,
				p.Message, stored, want)
		}
	}
}

func (c *cloud) importStatus(t *testing.T, task *records.Import) (status, message string) {
	t.Helper()
	synctest.Wait()
	all, _, err := c.services.Images.Imports(t.Context(), task.Account, ids.ImportImageTask)
	testutil.Must(t, err)
	for _, now := range all {
		if now.ID == task.ID {
			return now.Status, now.Message
		}
	}
	return "missing", ""
}

func TestImportIsChargedForWhatItUnpacks(t *testing.T) {
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	testutil.MustGet(z.Write(block(0)))(t)
	testutil.Must(t, z.Close())
	for _, name := range []quota.Name{quota.Bytes, quota.ImageBytes, quota.ScratchBytes} {
		synctest.Test(t, func(t *testing.T) {
			c, ctx := open(t, 2, 1024, quota.Limits{name: chunk.Size / 2}), t.Context()
			images := c.services.Images
			testutil.Must(t, c.objects.Put(ctx, "in/disk", bytes.NewReader(packed.Bytes()), 0))
			before := c.objects.len()
			task := testutil.MustGet(images.Import(ctx, c.who, image.ImportInput{Location: "in/disk"}))(t)
			status, message := c.importStatus(t, task)
			if status != records.ImportDeleted || !strings.Contains(message, "'"+name.String()+"'") ||
				c.objects.len() != before {
				t.Fatalf("an import beyond the quota %s is %s (%s) and has stored %d objects, want a failure and none",
					name, status, message, c.objects.len()-before)
			}

			testutil.Must(t, c.quotas.Set(ctx, task.Account, quota.Limits{name: 2 * chunk.Size}))
			task = testutil.MustGet(images.Import(ctx, c.who, image.ImportInput{Location: "in/disk"}))(t)
			if status, message := c.importStatus(t, task); status != records.ImportCompleted {
				t.Fatalf("an import within the quota %s is %s (%s), want completed", name, status, message)
			}
			c.image = task.Image
			i := testutil.MustGet(c.Run(ctx, c.who, c.input(1, 1)))(t).Instances[0]
			testutil.Must(t, cmp.Or(images.Deregister(ctx, task.Account, task.Image), c.sweep(ctx)))
			c.wantUsage(t, "deregistering an image in use", quota.Limits{
				quota.ImageBytes: chunk.Size + kernelSize, quota.Images: 1, quota.ScratchBytes: 0, quota.ImportTasks: 0,
			})
			c.end(t, i)
			testutil.Must(t, c.sweep(ctx))
			c.wantUsage(t, "the end of its last instance", quota.Limits{quota.Bytes: kernelSize})
		})
	}
}

func TestVolumesAreChargedWithTheirSizes(t *testing.T) {
	c, ctx := open(t, 2, 1024, quota.Limits{quota.VolumeBytes: 4 << 30}), t.Context()
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			in := &compute.VolumeInput{Zone: "us-east-1a", Disk: compute.DiskRequest{SizeGiB: new(3)}}
			if _, err := c.CreateVolume(ctx, c.who, in); err != nil {
				wantRefusal(t, "creating a volume", err, records.VolumeLimit)
			}
		})
	}
	all.Wait()
	_, err := c.Run(ctx, c.who, c.withDisk(false))
	wantRefusal(t, "a launch with a large volume", err, records.VolumeLimit)
	v := c.emptyVolume(t)
	_, err = c.ModifyVolume(ctx, v.Account, v.ID, compute.DiskRequest{SizeGiB: new(2)}, nil)
	wantRefusal(t, "growing a volume", err, records.VolumeLimit)
	c.wantUsage(t, "the refusals", quota.Limits{quota.VolumeBytes: 4 << 30, quota.Volumes: 2})

	testutil.Must(t, c.quotas.Set(ctx, v.Account, quota.Limits{quota.VolumeBytes: 0}))
	testutil.Must(t, c.DeleteVolume(ctx, v.Account, v.ID))
	testutil.Must(t, c.services.Hosting.VolumeDeleted(ctx, host, v.ID))
	c.wantUsage(t, "a deletion above the quota", quota.Limits{quota.VolumeBytes: 3 << 30})
}

func TestHibernationAndFastLaunchShareTheQuotaOfSavedMemory(t *testing.T) {
	c, ctx := open(t, 2, 1024, quota.Limits{quota.SavedMemoryBytes: 512 << 20}), t.Context()
	i := testutil.MustGet(c.Run(ctx, c.who, c.input(1, 1)))(t).Instances[0]
	hibernate := func() error { // Service.Hibernate needs an encrypted volume
		return c.services.Records.Update(ctx, "hibernate", func(v kv.View, b *kv.Batch) error {
			return c.services.Records.Begin(v, b, i.Account).UpdateInstance(i.ID, func(i *records.Instance) error {
				i.Hibernated = true
				return nil
			})
		})
	}
	testutil.MustGet(c.services.Images.EnableFastLaunch(ctx, i.Account, c.image, ""))(t)
	wantRefusal(t, "hibernating", hibernate(), records.ResourceLimit)
	testutil.Must(t, cmp.Or(c.services.Images.DisableFastLaunch(ctx, i.Account, c.image), hibernate()))
	_, err := c.services.Images.EnableFastLaunch(ctx, i.Account, c.image, "")
	wantRefusal(t, "enabling fast launch", err, records.ResourceLimit)
	c.wantUsage(t, "the hibernation", quota.Limits{quota.SavedMemoryBytes: 512 << 20})
	c.end(t, i)
	c.wantUsage(t, "the termination", quota.Limits{quota.SavedMemoryBytes: 0})
}

func TestImagesAndTasksAreLimitedInNumber(t *testing.T) {
	c, ctx := open(t, 2, 1024, quota.Limits{quota.Images: 1, quota.ExportTasks: 0, quota.SnapshotCopies: 0}),
		t.Context()
	p := c.emptySnapshot(t)
	testutil.Must(t, c.services.Snapshots.CompleteSnapshot(ctx, p.Account, p.ID, 0, nil))
	_, err := c.services.Images.RegisterSnapshots(ctx, p.Account, image.Spec{Name: "second"},
		[]compute.DiskRequest{{Device: "/dev/sda1", Snapshot: p.ID}})
	wantRefusal(t, "registering a second image", err, records.ResourceLimit)
	_, err = c.services.Snapshots.CopySnapshot(ctx, c.who, &snapshot.CopyInput{Source: p.ID})
	wantRefusal(t, "copying a snapshot", err, records.ResourceLimit)
	err = c.services.Images.Export(ctx, c.who, &records.Export{Image: c.image, Bucket: "out"}, idempotency.Token{}, nil)
	wantRefusal(t, "storing an image", err, "ResourceCountLimitExceeded")
}

// endless is an object that gives a zero every second, for ever.
type endless struct{ reads atomic.Int64 }

func (e *endless) Read(p []byte) (int, error) {
	time.Sleep(time.Second)
	e.reads.Add(1)
	p[0] = 0
	return 1, nil
}

func TestAnImportNeitherWaitsForAnotherAccountNorOutlivesItsCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx, slow := open(t, 2, 1024, nil), t.Context(), new(endless)
		images := c.services.Images
		c.objects.streams = map[string]io.Reader{"in/endless": slow}
		testutil.Must(t, c.objects.Put(ctx, "in/small", strings.NewReader("content"), 0))
		var flood []*records.Import
		for range 20 {
			flood = append(flood,
				testutil.MustGet(images.Import(ctx, c.who, image.ImportInput{Location: "in/endless"}))(t))
		}
		_, err := images.Import(ctx, c.who, image.ImportInput{Location: "in/endless"})
		wantRefusal(t, "the 21st import", err, "ResourceCountLimitExceeded")

		time.Sleep(2 * time.Second)
		if slow.reads.Load() == 0 {
			t.Fatal("no import of the first account is running, want one")
		}
		_, key, err := c.people.CreateUser(ctx, "bob", iam.CreateUserOptions{})
		testutil.Must(t, err)
		bob := testutil.MustGet(c.people.Secret(ctx, key.ID))(t).Principal
		task := testutil.MustGet(images.Import(ctx, bob, image.ImportInput{Location: "in/small"}))(t)
		if status, message := c.importStatus(t, task); status != records.ImportCompleted ||
			task.Account == c.who.AccountID {
			t.Errorf("the import of another account is %s (%s), want completed at once", status, message)
		}

		for _, task := range flood {
			_, _, err := images.CancelImport(ctx, task.Account, task.ID, "")
			testutil.Must(t, err)
		}
		time.Sleep(2 * time.Second)
		before := slow.reads.Load()
		time.Sleep(5 * time.Second)
		if slow.reads.Load() != before {
			t.Error("a cancelled import goes on reading its object")
		}
		c.wantUsage(t, "the cancellations", quota.Limits{quota.ImportTasks: 0, quota.Images: 1})
	})
}

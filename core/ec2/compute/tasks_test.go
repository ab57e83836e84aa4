package compute_test

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// rawDisks is an inspector that takes every file for a raw disk of 1 MiB.
type rawDisks struct{}

func (rawDisks) Inspect(context.Context, string) (string, int64, error) { return "raw", 1 << 20, nil }

func (rawDisks) Convert(context.Context, string, string) (string, error) {
	return "", errors.ErrUnsupported
}

func (rawDisks) Open(context.Context, string) (chunk.Source, error) {
	return chunk.Source{}, errors.ErrUnsupported
}

func (rawDisks) Pack(_ context.Context, from, _, to, format string) error {
	if format != "raw" {
		return os.WriteFile(to, []byte(format), 0o600)
	}
	return os.Link(from, to)
}

// slowBucket is a bucket to which an upload takes a minute.
const slowBucket = "slow"

func (o *objects) Upload(
	ctx context.Context, _ iam.Principal, to records.Location, body io.Reader, _ []records.Tag,
) error {
	if to.Bucket == slowBucket {
		time.Sleep(time.Minute)
		if _, err := body.Read(make([]byte, 1)); err != nil {
			return err
		}
	}
	return o.Put(ctx, to.Bucket+"/"+to.Key, body, to.Size)
}

func (o *objects) failNext(puts int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.outages = puts
}

// Both tasks record their progress before they fail. Those writes must not make the next attempt begin at once.
func TestImportAndExportBackOffDuringAnOutageAndThenComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		images, account := c.services.Images, c.who.AccountID
		checkTask := func(what string, status func() string) {
			t.Helper()
			synctest.Wait()
			if status() != records.ImportActive {
				t.Fatalf("before any time has passed the %s is %s, want %s", what, status(), records.ImportActive)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			if status() != records.ImportCompleted {
				t.Fatalf("after the outage the %s is %s, want %s", what, status(), records.ImportCompleted)
			}
		}
		testutil.Must(t, c.objects.Put(ctx, "in/disk", strings.NewReader("content"), 7))

		c.objects.failNext(3)
		task := testutil.MustGet(images.Import(ctx, c.who, image.ImportInput{Location: "in/disk"}))(t)
		checkTask("import", func() string {
			all, _, err := images.Imports(ctx, account, ids.ImportImageTask)
			testutil.Must(t, err)
			return all[0].Status
		})

		c.objects.failNext(3)
		export := &records.Export{Image: task.Image, Format: "raw", Bucket: "out"}
		testutil.Must(t, images.Export(ctx, c.who, export, idempotency.Token{}, nil))
		checkTask("export", func() string {
			all, _, err := images.Exports(ctx, account, ids.ExportImageTask)
			testutil.Must(t, err)
			return all[0].Status
		})
		body, _, err := c.objects.Get(ctx, "out/"+export.Key())
		testutil.Must(t, err)
		if got := string(testutil.MustGet(io.ReadAll(body))(t)); got != "content" {
			t.Errorf("importing and exporting a disk gave %q, want %q", got, "content")
		}
	})
}

func TestExportsAndCopiesDoNotWaitForThoseOfAnotherAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		images, snapshots := c.services.Images, c.services.Snapshots
		testutil.Must(t, c.objects.Put(ctx, "in/disk", strings.NewReader("content"), 7))
		// start imports a disk, and then starts five exports and five copies of the disk.
		start := func(who iam.Principal, afterImport func()) (copyID string) {
			task := testutil.MustGet(images.Import(ctx, who, image.ImportInput{Location: "in/disk"}))(t)
			synctest.Wait()
			afterImport()
			var img *records.Image
			testutil.Must(t, c.services.Records.View(ctx, func(v kv.View) (err error) {
				img, err = c.services.Records.LaunchableImage(v, who.AccountID, task.Image)
				return err
			}))
			for range 5 {
				export := &records.Export{Image: img.ID, Format: "raw", Bucket: "out"}
				testutil.Must(t, images.Export(ctx, who, export, idempotency.Token{}, nil))
				in := &snapshot.CopyInput{Source: img.Mappings()[0].Snapshot}
				copyID = testutil.MustGet(snapshots.CopySnapshot(ctx, who, in))(t).ID
			}
			time.Sleep(2 * time.Second)
			return copyID
		}
		wantRunning := func(who iam.Principal, copyID string, want bool) {
			t.Helper()
			exports, _, err := images.Exports(ctx, who.AccountID, ids.ExportImageTask)
			testutil.Must(t, err)
			state := testutil.MustGet(snapshots.Snapshot(ctx, who.AccountID, copyID))(t).State
			if (exports[0].Status == records.ImportActive) != want || (state == records.SnapshotPending) != want {
				t.Errorf("an export is %s and a copy is %s, want both running: %v", exports[0].Status, state, want)
			}
		}
		slowCopy := start(c.who, c.objects.stallSystemObjects)

		_, key, err := c.people.CreateUser(ctx, "bob", iam.CreateUserOptions{})
		testutil.Must(t, err)
		bob := testutil.MustGet(c.people.Secret(ctx, key.ID))(t).Principal
		wantRunning(bob, start(bob, func() {}), false)
		wantRunning(c.who, slowCopy, true)
	})
}

// stallSystemObjects makes Get wait for ever for the objects that Aureole has stored so far.
func (o *objects) stallSystemObjects() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stalled = maps.Clone(o.all)
	delete(o.stalled, "in/disk")
}

func TestExportIsCancelledDuringItsUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		export := &records.Export{Image: c.importDisk(t, c.who).ID, Format: "raw", Bucket: slowBucket}
		testutil.Must(t, c.services.Images.Export(ctx, c.who, export, idempotency.Token{}, nil))
		time.Sleep(time.Second)
		if err := c.services.Images.CancelExport(ctx, export.Account, export.ID); err != nil {
			t.Errorf("cancelling an export during its upload returned %v, want success", err)
		}
		time.Sleep(2 * time.Minute)
		if _, _, err := c.objects.Get(ctx, slowBucket+"/"+export.Key()); err == nil {
			t.Error("a cancelled export has written its object")
		}
	})
}

// Cancelling is exempt from the quota of records.
func TestReasonForCancellingAnImportIsClipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		c.objects.streams = map[string]io.Reader{"in/endless": new(endless)}
		task := testutil.MustGet(c.services.Images.Import(ctx, c.who, image.ImportInput{Location: "in/endless"}))(t)
		_, _, err := c.services.Images.CancelImport(ctx, task.Account, task.ID, strings.Repeat("ü", 8192))
		testutil.Must(t, err)
		if _, why := c.importStatus(t, task); why != strings.Repeat("ü", 127) {
			t.Errorf("the stored reason has %d bytes, want the 127 whole characters that fit in 255", len(why))
		}
		time.Sleep(2 * time.Second) // for the last read
	})
}

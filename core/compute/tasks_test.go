package compute_test

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/core/compute/image"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/idempotency"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/integration/testutil"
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

func (rawDisks) Pack(_ context.Context, from, _, to, _ string) error { return os.Link(from, to) }

func (o *objects) upload(
	ctx context.Context, _ iam.Principal, to records.Location, body io.Reader, _ []records.Tag,
) error {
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
			if synctest.Wait(); status() != records.ImportActive {
				t.Fatalf("before any time has passed the %s is %s, want %s", what, status(), records.ImportActive)
			}
			time.Sleep(time.Minute)
			if synctest.Wait(); status() != records.ImportCompleted {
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

package audit_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/audit"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// buckets is an object service with one bucket.
type buckets struct {
	mu    sync.Mutex
	owner string
	keys  []string
}

func (b *buckets) Owner(context.Context, string) (object.Owner, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return object.Owner{AccountID: b.owner}, nil
}

func (b *buckets) Put(_ context.Context, _ iam.Principal, in *object.PutInput) (*object.PutResult, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.keys = append(b.keys, in.Bucket+" "+in.Key)
	return new(object.PutResult), nil
}

func TestTrailDeliversOnlyToABucketOfTheRoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &buckets{owner: "2"}
		var log bytes.Buffer
		trail := testutil.MustGet(audit.OpenTrail(t.Context(), audit.TrailConfig{
			Dir: t.TempDir(), Size: 1 << 20, Interval: time.Minute, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			Deliver: audit.ToBucket(b, b, iam.Principal{AccountID: "1"}, "logs/prefix/"),
		}))(t)
		testutil.Must(t, trail.Management.Append(t.Context(), &audit.Record{Account: "3"}))
		trail.RecordLost(errors.New("disk full"))
		trail.RecordLost(errors.New("disk full"))

		time.Sleep(3 * time.Minute)
		b.mu.Lock()
		if len(b.keys) != 0 {
			t.Errorf("a bucket of another account got %q, want nothing", b.keys)
		}
		b.owner = "1"
		b.mu.Unlock()

		time.Sleep(3 * time.Minute)
		testutil.Must(t, trail.Close())
		if len(b.keys) != 1 || !strings.HasPrefix(b.keys[0], "logs prefix/AWSLogs/3/") {
			t.Errorf("the root's bucket got %q, want one object below the prefix", b.keys)
		}
		if text := log.String(); !strings.Contains(text, "does not belong to the root") ||
			!strings.Contains(text, "disk full") {
			t.Errorf("the log does not name both the refused delivery and the lost records:\n%s", text)
		}
	})
}

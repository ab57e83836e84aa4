//go:build long

package clients

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestLockedCheckpointsOutliveDeletion keeps immutable backups as backup programs for VMs, such as Veeam, do. The
// program first checks the bucket. It then writes blocks, and a checkpoint that lists them, under an object lock. Each
// later run extends the locks of the blocks that it still needs. A block that no checkpoint needs is deleted by
// version, which succeeds only after its lock has expired.
func TestLockedCheckpointsOutliveDeletion(t *testing.T) {
	overBoth(t, func(t *testing.T, s *harness.Server) {
		c, ctx := goClient(t, s), t.Context()
		b := bucketName(t)
		testutil.MustGet(
			c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &b, ObjectLockEnabledForBucket: aws.Bool(true)}))(t)
		if v := testutil.MustGet(c.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: &b}))(t); v.Status !=
			"Enabled" {
			t.Fatalf("versioning is %q", v.Status)
		}
		if l := testutil.MustGet(c.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: &b}))(t).
			ObjectLockConfiguration; l.ObjectLockEnabled != "Enabled" || l.Rule != nil {
			t.Fatalf("the lock is %+v", l)
		}
		// until returns the time d from now in whole seconds, the precision of retention dates.
		until := func(d time.Duration) *time.Time {
			return aws.Time(time.Now().Add(d + time.Second).UTC().Truncate(time.Second))
		}
		write := func(key string, data []byte, end *time.Time) types.ObjectIdentifier {
			t.Helper()
			sum := md5.Sum(data)
			out := testutil.MustGet(c.PutObject(ctx,
				&s3.PutObjectInput{Bucket: &b, Key: &key, Body: bytes.NewReader(data),
					ContentMD5: aws.String(base64.StdEncoding.EncodeToString(sum[:])), ObjectLockMode: "COMPLIANCE",
					ObjectLockRetainUntilDate: end}))(t)
			return types.ObjectIdentifier{Key: &key, VersionId: out.VersionId}
		}
		// drop deletes versions and returns how many were deleted. All others must be refused because they are locked.
		drop := func(versions ...types.ObjectIdentifier) int {
			t.Helper()
			out := testutil.MustGet(
				c.DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: &b, Delete: &types.Delete{Objects: versions}}))(t)
			for _, e := range out.Errors {
				if aws.ToString(e.Code) != "AccessDenied" || aws.ToString(e.VersionId) == "" {
					t.Errorf("delete of %s: %s", aws.ToString(e.Key), aws.ToString(e.Code))
				}
			}
			if len(out.Deleted)+len(out.Errors) != len(versions) {
				t.Errorf("%d deleted and %d refused of %d", len(out.Deleted), len(out.Errors), len(versions))
			}
			return len(out.Deleted)
		}

		short := until(6 * time.Second) // every object with this retention date must be written before the date
		var blocks []types.ObjectIdentifier
		for i := range 6 {
			blocks = append(blocks, write(fmt.Sprintf("blocks/%d", i), harness.Bytes(uint64(i), 100_000), short))
		}
		first := write("checkpoints/1", []byte("0 1 2 3 4 5"), short)
		// The second run still needs half of the blocks.
		for _, block := range blocks[3:] {
			testutil.MustGet(c.PutObjectRetention(ctx,
				&s3.PutObjectRetentionInput{Bucket: &b, Key: block.Key, VersionId: block.VersionId,
					Retention: &types.ObjectLockRetention{Mode: "COMPLIANCE", RetainUntilDate: until(time.Hour)}}))(t)
			_, err := c.PutObjectRetention(ctx,
				&s3.PutObjectRetentionInput{Bucket: &b, Key: block.Key, VersionId: block.VersionId,
					BypassGovernanceRetention: aws.Bool(true),
					Retention: &types.ObjectLockRetention{
						Mode: "COMPLIANCE", RetainUntilDate: until(time.Minute),
					}})
			wantCode(t, err, "AccessDenied", 403)
		}
		write("checkpoints/2", []byte("3 4 5"), until(time.Hour))
		if time.Now().Before(*short) {
			if n := drop(append(blocks, first)...); n != 0 && time.Now().Before(*short) {
				t.Errorf("%d versions were deleted before their locks expired", n)
			}
		}
		time.Sleep(time.Until(*short) + 100*time.Millisecond)
		if n := drop(append(blocks, first)...); n > 4 {
			t.Errorf("%d versions were deleted, want 4", n)
		}
		for i, block := range blocks {
			_, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b, Key: block.Key, VersionId: block.VersionId})
			if i < 3 {
				wantCode(t, err, "NotFound", 404)
			} else if err != nil {
				t.Errorf("block %d: %v", i, err)
			}
		}
		_, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b, Key: first.Key, VersionId: first.VersionId})
		wantCode(t, err, "NotFound", 404)
	})
}

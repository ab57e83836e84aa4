package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// awaitCold waits until no version waits for a move or a lock, and the only cold store has a number of bodies.
func awaitCold(t *testing.T, s *harness.Server, bodies int) {
	t.Helper()
	testutil.EventuallySucceeds(t, fmt.Sprint(bodies, " bodies are cold"), func() error {
		var got struct {
			Busy   bool
			Stores []struct{ Bodies int }
		}
		out := testutil.MustGet(s.CLI("admin", "cold", "status"))(t)
		testutil.Must(t, json.Unmarshal([]byte(out), &got))
		if got.Busy || got.Stores[0].Bodies != bodies {
			return errors.New(out)
		}
		return nil
	})
}

func TestColdClassInAnotherServer(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.Options{Args: []string{"--delete-grace", "1s"}})
	vault := harness.Start(t, harness.Options{Standalone: true})
	ctx, c, far := t.Context(), client(t, s), client(t, vault)
	bucket, key, body := aws.String("locked"), aws.String("held/secret-name"), harness.Bytes(1, 300_000)
	for _, c := range []*s3.Client{c, far} {
		testutil.MustGet(c.CreateBucket(ctx,
			&s3.CreateBucketInput{Bucket: bucket, ObjectLockEnabledForBucket: aws.Bool(true)}))(t)
	}
	admin := func(line string) error {
		_, err := s.CLI(strings.Fields("admin " + line)...)
		return err
	}
	target := fmt.Sprintf("target put vault --kind s3 --url %s --access-key %s --secret %s --bucket ", vault.Endpoint,
		vault.AccessKey, vault.SecretKey)
	testutil.Must(t, admin(target+"locked"))
	testutil.Must(t, admin("cold map GLACIER vault"))
	putObject(t, c, *bucket, *key, body)
	testutil.MustGet(c.PutBucketLifecycleConfiguration(ctx, &s3.PutBucketLifecycleConfigurationInput{
		Bucket: bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: "Enabled", Filter: &types.LifecycleRuleFilter{Prefix: key},
			Transitions: []types.Transition{{Date: aws.Time(time.Unix(86400*18000, 0)), StorageClass: "GLACIER"}},
		}}},
	}))(t)
	testutil.Must(t, admin("lifecycle"))
	awaitCold(t, s, 1)
	wantUnreadable(t, vault.Data[0], "secret-name", string(body[:32]))
	get := &s3.GetObjectInput{Bucket: bucket, Key: key}
	_, err := c.GetObject(ctx, get)
	wantText(t, testutil.ErrorCode(err), "InvalidObjectState")
	testutil.MustGet(c.RestoreObject(ctx, &s3.RestoreObjectInput{
		Bucket: bucket, Key: key, RestoreRequest: &types.RestoreRequest{Days: aws.Int32(2)},
	}))(t)

	// Locks follow the body, and a newer version in the cold store does not hide the body.
	all := testutil.MustGet(far.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: bucket}))(t).Contents
	piece := all[slices.IndexFunc(all, func(o types.Object) bool { return path.Base(*o.Key) != "README" })].Key
	until := time.Now().Add(48 * time.Hour).Truncate(time.Second)
	testutil.MustGet(c.PutObjectRetention(ctx, &s3.PutObjectRetentionInput{
		Bucket: bucket, Key: key, Retention: &types.ObjectLockRetention{Mode: "GOVERNANCE", RetainUntilDate: &until},
	}))(t)
	testutil.MustGet(c.PutObjectLegalHold(ctx, &s3.PutObjectLegalHoldInput{
		Bucket: bucket, Key: key, LegalHold: &types.ObjectLockLegalHold{Status: "ON"},
	}))(t)
	awaitCold(t, s, 1)
	head := testutil.MustGet(far.HeadObject(ctx, &s3.HeadObjectInput{Bucket: bucket, Key: piece}))(t)
	if head.ObjectLockLegalHoldStatus != "ON" || !aws.ToTime(head.ObjectLockRetainUntilDate).Equal(until) {
		t.Errorf("the cold body has the hold %q and is retained until %v, want ON and %v",
			head.ObjectLockLegalHoldStatus, head.ObjectLockRetainUntilDate, until)
	}
	putObject(t, far, *bucket, *piece, []byte("forged"))
	testutil.Must(t, admin("master-key rotate"))
	for _, line := range []string{"target delete vault", target + "other", target + "locked --all-accounts"} {
		wantText(t, fmt.Sprint(admin(line)), "is a remote tier")
	}
	testutil.Must(t, admin(target+"locked"))
	wantObject(t, c, *bucket, *key, body)
	vault.Kill()
	_, err = c.GetObject(ctx, get)
	wantText(t, fmt.Sprint(err), "StatusCode: 503")
	testutil.Must(t, vault.Start())

	// A backup keeps the body of a deleted version, for both kinds of restore.
	place, restored := filepath.Join(t.TempDir(), "backups"), directories(t, 1)
	testutil.MustGet(backupCommand(t, s, place, "--rate", "0"))(t)
	empty(t, c, *bucket)
	testutil.MustGet(backupCommand(t, s, "restore-bucket", *bucket, "--from", place))(t)
	awaitCold(t, s, 2)
	wantObject(t, c, *bucket, *key, body)
	empty(t, c, *bucket)
	awaitCold(t, s, 1)
	testutil.MustGet(aureole(t, []string{passphrase}, "restore", place, "--data", restored[0]))(t)
	restart(t, s, restored...)
	c = client(t, s)
	wantObject(t, c, *bucket, *key, body)
	wantText(t, fmt.Sprint(admin("cold unmap GLACIER")), "remote tiers are read-only")

	empty(t, c, *bucket)
	for _, line := range []string{"confirm-original", "cold forget-backups " + place, "cold unmap GLACIER"} {
		testutil.Must(t, admin(line))
	}
	awaitCold(t, s, 0)
	testutil.Must(t, admin("target delete vault"))
	testutil.MustGet(far.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: bucket}))(t)
}

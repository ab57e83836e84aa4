package regions

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// siteBucket is the bucket "data" of one server.
type siteBucket struct {
	*s3.Client
	t    testing.TB
	name *string
}

func newSiteBucket(t testing.TB, c aws.Config) siteBucket {
	b := siteBucket{t: t, name: new("data"), Client: s3.NewFromConfig(c, func(o *s3.Options) {
		o.UsePathStyle, o.RetryMaxAttempts, o.DisableLogOutputChecksumValidationSkipped = true, 1, true
	})}
	testutil.MustGet(b.CreateBucket(t.Context(), &s3.CreateBucketInput{
		Bucket: b.name, ObjectOwnership: types.ObjectOwnershipBucketOwnerPreferred,
	}))(t)
	return b
}

func (b siteBucket) withLock() siteBucket {
	testutil.MustGet(b.PutBucketVersioning(b.t.Context(), &s3.PutBucketVersioningInput{
		Bucket: b.name, VersioningConfiguration: &types.VersioningConfiguration{Status: "Enabled"},
	}))(b.t)
	testutil.MustGet(b.PutObjectLockConfiguration(b.t.Context(), &s3.PutObjectLockConfigurationInput{
		Bucket: b.name, ObjectLockConfiguration: &types.ObjectLockConfiguration{ObjectLockEnabled: "Enabled"},
	}))(b.t)
	return b
}

// newReplicationRole returns the ARN of a role with the permissions that the how-to names.
func newReplicationRole(t testing.TB, config aws.Config) *string {
	c := iam.NewFromConfig(config)
	role := testutil.MustGet(c.CreateRole(t.Context(), &iam.CreateRoleInput{
		RoleName: new("replication"), AssumeRolePolicyDocument: new(`{"Version":"2012-10-17","Statement":[
			{"Effect":"Allow","Principal":{"Service":"s3.amazonaws.com"},"Action":"sts:AssumeRole"}]}`),
	}))(t).Role
	testutil.MustGet(c.PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{
		RoleName: role.RoleName, PolicyName: role.RoleName, PolicyDocument: new(`{"Version":"2012-10-17","Statement":[
			{"Effect":"Allow","Resource":"*","Action":["s3:GetObjectVersion*","s3:GetObjectRetention",
			"s3:GetObjectLegalHold","s3:Replicate*","kms:Decrypt","kms:GenerateDataKey"]}]}`),
	}))(t)
	return role.Arn
}

func (b siteBucket) tryReplicateTo(destination string, role *string) error {
	_, err := b.PutBucketReplication(b.t.Context(), &s3.PutBucketReplicationInput{
		Bucket: b.name, ReplicationConfiguration: &types.ReplicationConfiguration{
			Role: role, Rules: []types.ReplicationRule{{
				ID: new("all"), Status: "Enabled", Priority: new(int32(1)), Filter: &types.ReplicationRuleFilter{},
				DeleteMarkerReplication: &types.DeleteMarkerReplication{Status: "Enabled"},
				SourceSelectionCriteria: &types.SourceSelectionCriteria{
					SseKmsEncryptedObjects: &types.SseKmsEncryptedObjects{Status: "Enabled"},
				},
				Destination: &types.Destination{
					Bucket:                  new("arn:aws:s3:::" + destination),
					EncryptionConfiguration: &types.EncryptionConfiguration{ReplicaKmsKeyID: new("alias/aws/s3")},
				},
			}},
		},
	})
	return err
}

// mirroredBuckets returns a bucket with Object Lock in each region, with rules in both directions.
func (p *pair[S]) mirroredBuckets() (a, b siteBucket) {
	a, b = newSiteBucket(p.t, p.config(p.a)).withLock(), newSiteBucket(p.t, p.config(p.b)).withLock()
	role := p.sharedReplicationRole()
	testutil.Must(p.t, errors.Join(a.tryReplicateTo("data", role), b.tryReplicateTo("data", role)))
	return a, b
}

func (p *pair[S]) sharedReplicationRole() *string {
	role, name := newReplicationRole(p.t, p.config(p.a)), new("replication")
	testutil.EventuallySucceeds(p.t, "the role does not follow", func() error {
		_, err := iam.NewFromConfig(p.config(p.b)).GetRolePolicy(p.t.Context(),
			&iam.GetRolePolicyInput{RoleName: name, PolicyName: name})
		return err
	})
	return role
}

func (b siteBucket) put(key, body string, in s3.PutObjectInput) (version *string) {
	b.t.Helper()
	in.Bucket, in.Key, in.Body = b.name, &key, strings.NewReader(body)
	in.ChecksumAlgorithm = cmp.Or(in.ChecksumAlgorithm, "CRC32")
	return testutil.MustGet(b.PutObject(b.t.Context(), &in))(b.t).VersionId
}

func (b siteBucket) putParts(key string, in s3.CreateMultipartUploadInput) (version *string) {
	t, ctx := b.t, b.t.Context()
	in.Bucket, in.Key, in.ChecksumAlgorithm = b.name, &key, "CRC32"
	id, done := testutil.MustGet(b.CreateMultipartUpload(ctx, &in))(t).UploadId, new(types.CompletedMultipartUpload)
	for i, body := range []string{strings.Repeat("parts", 1<<20), key} {
		number := new(int32(i + 1))
		part := testutil.MustGet(b.UploadPart(ctx, &s3.UploadPartInput{
			Bucket: b.name, Key: &key, UploadId: id, PartNumber: number, Body: strings.NewReader(body),
			ChecksumAlgorithm: "CRC32",
		}))(t)
		done.Parts = append(done.Parts,
			types.CompletedPart{PartNumber: number, ETag: part.ETag, ChecksumCRC32: part.ChecksumCRC32})
	}
	return testutil.MustGet(b.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: b.name, Key: &key, UploadId: id, MultipartUpload: done,
	}))(t).VersionId
}

func (b siteBucket) head(key string, version *string) *s3.HeadObjectOutput {
	b.t.Helper()
	return testutil.MustGet(b.HeadObject(b.t.Context(),
		&s3.HeadObjectInput{Bucket: b.name, Key: &key, VersionId: version}))(b.t)
}

func (b siteBucket) delete(key string, version *string) {
	b.t.Helper()
	testutil.MustGet(b.DeleteObject(b.t.Context(),
		&s3.DeleteObjectInput{Bucket: b.name, Key: &key, VersionId: version}))(b.t)
}

func (b siteBucket) tag(key string, version *string, value string) error {
	_, err := b.PutObjectTagging(b.t.Context(), &s3.PutObjectTaggingInput{
		Bucket: b.name, Key: &key, VersionId: version,
		Tagging: &types.Tagging{TagSet: []types.Tag{{Key: new("t"), Value: &value}}},
	})
	return err
}

func (b siteBucket) retain(key string, version *string, mode types.ObjectLockRetentionMode, until time.Time) error {
	_, err := b.PutObjectRetention(b.t.Context(), &s3.PutObjectRetentionInput{
		Bucket: b.name, Key: &key, VersionId: version,
		Retention: &types.ObjectLockRetention{Mode: mode, RetainUntilDate: &until},
	})
	return err
}

func (b siteBucket) hold(key string, version *string, status types.ObjectLockLegalHoldStatus) error {
	_, err := b.PutObjectLegalHold(b.t.Context(), &s3.PutObjectLegalHoldInput{
		Bucket: b.name, Key: &key, VersionId: version, LegalHold: &types.ObjectLockLegalHold{Status: status},
	})
	return err
}

// contents describes each version in a line, in the order of the listing. Without exact, a line has only what S3's
// headers can carry.
func (b siteBucket) contents(exact bool) (lines []string) {
	t, ctx := b.t, b.t.Context()
	add := func(portable []any, rest func() []any) {
		if exact {
			portable = append(portable, rest()...)
		}
		lines = append(lines, string(testutil.MustGet(json.Marshal(portable))(t)))
	}
	pages := s3.NewListObjectVersionsPaginator(b, &s3.ListObjectVersionsInput{Bucket: b.name})
	for pages.HasMorePages() {
		page := testutil.MustGet(pages.NextPage(ctx))(t)
		for _, m := range page.DeleteMarkers {
			add([]any{m.Key, m.IsLatest}, func() []any { return []any{m} })
		}
		for _, v := range page.Versions {
			o := testutil.MustGet(b.GetObject(ctx,
				&s3.GetObjectInput{Bucket: b.name, Key: v.Key, VersionId: v.VersionId}))(t)
			body := sha256.Sum256(testutil.MustGet(io.ReadAll(o.Body))(t))
			o.Body.Close()
			tags := testutil.MustGet(b.GetObjectTagging(ctx,
				&s3.GetObjectTaggingInput{Bucket: b.name, Key: v.Key, VersionId: v.VersionId}))(t)
			add([]any{
				v.Key, v.IsLatest, body[:], o.Metadata, o.CacheControl, tags.TagSet, o.ObjectLockMode,
				o.ObjectLockRetainUntilDate, o.ObjectLockLegalHoldStatus,
			}, func() []any {
				acl := testutil.MustGet(b.GetObjectAcl(ctx,
					&s3.GetObjectAclInput{Bucket: b.name, Key: v.Key, VersionId: v.VersionId}))(t)
				return []any{v, acl, o.ContentType, o.ServerSideEncryption, testutil.MustGet(b.GetObjectAttributes(ctx,
					&s3.GetObjectAttributesInput{
						Bucket: b.name, Key: v.Key, VersionId: v.VersionId,
						ObjectAttributes: types.ObjectAttributes("").Values(),
					}))(t)}
			})
		}
	}
	return lines
}

// wantSame compares two buckets, and returns their contents.
func (b siteBucket) wantSame(other siteBucket, exact bool) []string {
	b.t.Helper()
	want, got := append(b.contents(exact), "end"), append(other.contents(exact), "end")
	for i := range want {
		if got[i] != want[i] {
			b.t.Fatalf("the buckets differ in entry %d of %d and %d:\n%s\n%s", i, len(want), len(got), want[i], got[i])
		}
	}
	return want[:len(want)-1]
}

// awaitBacklog waits until the status of replication has a text.
func (p *pair[S]) awaitBacklog(s S, want string) {
	p.t.Helper()
	testutil.Must(p.t, testutil.Poll(2*time.Minute, func() error {
		if got := p.cli(s, "admin", "replication", "status"); !strings.Contains(got, want) {
			time.Sleep(100 * time.Millisecond)
			return fmt.Errorf("the replication of %s is %q, want %q", s.Target().Region, got, want)
		}
		return nil
	}))
}

func (p *pair[S]) awaitReplicas() {
	p.t.Helper()
	p.awaitBacklog(p.a, "Nothing is pending")
	p.awaitBacklog(p.b, "Nothing is pending")
}

func inHours(n int) time.Time {
	return time.Now().Add(time.Duration(n) * time.Hour).Truncate(time.Second)
}

package s3api_test

import (
	"context"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/s3api"
)

// destructiveRequests returns all requests that replace, hide or delete the object "mine", or that use an upload of its
// owner.
func destructiveRequests(f *fixture, p party, b *string, upload *string) map[string]func() error {
	ctx := context.Background()
	key := aws.String("mine")
	form := form{file: "x", fields: [][2]string{{"key", "mine"}}}
	return map[string]func() error{
		"put": func() error { return p.put(b, "mine", "") },
		"copy": func() error {
			_, err := p.CopyObject(ctx,
				&s3.CopyObjectInput{Bucket: b, Key: key, CopySource: aws.String(*b + "/public")})
			return err
		},
		"delete": func() error {
			_, err := p.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: key})
			return err
		},
		"delete several": func() error {
			out, err := p.DeleteObjects(ctx, &s3.DeleteObjectsInput{
				Bucket: b, Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: key}}},
			})
			if err == nil && len(out.Errors) > 0 {
				return apiError(*out.Errors[0].Code)
			}
			return err
		},
		"delete by version": func() error {
			_, err := p.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: key, VersionId: aws.String("null")})
			return err
		},
		"begin an upload": func() error {
			_, err := p.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: b, Key: key})
			return err
		},
		"rename onto it": func() error {
			testutil.Must(f.t, p.put(b, "source", ""))
			_, err := p.RenameObject(ctx,
				&s3.RenameObjectInput{Bucket: b, Key: key, RenameSource: aws.String("source")})
			return err
		},
		"rename it": func() error {
			_, err := p.RenameObject(ctx, &s3.RenameObjectInput{Bucket: b, Key: aws.String("other"), RenameSource: key})
			return err
		},
		"tag": func() error {
			_, err := p.PutObjectTagging(ctx, &s3.PutObjectTaggingInput{
				Bucket: b, Key: key, Tagging: &types.Tagging{TagSet: []types.Tag{}},
			})
			return err
		},
		"untag": func() error {
			_, err := p.DeleteObjectTagging(ctx, &s3.DeleteObjectTaggingInput{Bucket: b, Key: key})
			return err
		},
		"change its list": func() error {
			_, err := p.PutObjectAcl(ctx, &s3.PutObjectAclInput{Bucket: b, Key: key, ACL: "public-read"})
			return err
		},
		"a form of nobody": func() error {
			body, contentType := form.encode(f.t.(*testing.T))
			if a := f.anonymous("POST", "/"+*b, body, contentType); a.status >= 300 {
				return apiError(a.code())
			}
			return nil
		},
		"a delete of nobody": func() error {
			if a := f.anonymous("DELETE", "/"+*b+"/mine", ""); a.status >= 300 {
				return apiError(a.code())
			}
			return nil
		},
		"upload a part of another's": func() error {
			_, err := p.UploadPart(ctx, &s3.UploadPartInput{
				Bucket: b, Key: aws.String("large"), UploadId: upload, PartNumber: aws.Int32(1),
				Body: strings.NewReader("x"),
			})
			return err
		},
		"list parts of another's": func() error {
			_, err := p.ListParts(ctx, &s3.ListPartsInput{Bucket: b, Key: aws.String("large"), UploadId: upload})
			return err
		},
		"abort another's": func() error {
			_, err := p.AbortMultipartUpload(ctx,
				&s3.AbortMultipartUploadInput{Bucket: b, Key: aws.String("large"), UploadId: upload})
			return err
		},
	}
}

type apiError string

func (e apiError) Error() string     { return string(e) }
func (e apiError) ErrorCode() string { return string(e) }

// TestWriteGrantIsForNewObjects checks the permission WRITE in the ACL of a bucket. It allows new objects, but existing
// ones can only be changed by their owner and the owner of the bucket. Sources: S3 API reference, CreateBucket,
// x-amz-grant-write; scality/cloudserver pull request 3782, which follows Amazon's behaviour.
func TestWriteGrantIsForNewObjects(t *testing.T) {
	f := start(t)
	ctx, c := context.Background(), f.client()
	alice, bob := f.party("alice"), f.party("bob")
	for _, o := range []types.ObjectOwnership{"ObjectWriter", "BucketOwnerPreferred"} {
		for _, versioned := range []bool{false, true} {
			name := strings.ToLower(string(o))
			if versioned {
				name += "-versioned"
			}
			b := f.listed(name, o)
			_, err := c.PutBucketAcl(ctx, &s3.PutBucketAclInput{Bucket: b, ACL: "public-read-write"})
			testutil.Must(t, err)
			if versioned {
				_, err = c.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{
					Bucket: b, VersioningConfiguration: &types.VersioningConfiguration{Status: "Enabled"},
				})
				testutil.Must(t, err)
			}
			for what, owner := range map[string]party{"the bucket owner's": {Client: c}, "another grantee's": alice} {
				testutil.Must(t, owner.put(b, "mine", "public-read"))
				testutil.Must(t, owner.put(b, "public", "public-read"))
				up, err := owner.CreateMultipartUpload(ctx,
					&s3.CreateMultipartUploadInput{Bucket: b, Key: aws.String("large")})
				testutil.Must(t, err)
				for how, do := range destructiveRequests(f, bob, b, up.UploadId) {
					if !strings.HasPrefix(how, "rename") || !versioned {
						wantCode(t, name+", "+what+": "+how, do(), "AccessDenied")
					}
				}
				wantCode(t, "the object is there", owner.get(b, "mine"), "")
				_, err = owner.AbortMultipartUpload(ctx,
					&s3.AbortMultipartUploadInput{Bucket: b, Key: aws.String("large"), UploadId: up.UploadId})
				wantCode(t, "its owner aborts an upload", err, "")
				_, err = owner.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("mine")})
				wantCode(t, "its owner deletes it", err, "")
				_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("public")})
				wantCode(t, "the bucket's owner deletes what is anybody's", err, "")
			}
			// Bob can still change his own objects, and write or delete keys without an object.
			testutil.Must(t, bob.put(b, "his", ""))
			wantCode(t, "overwrite one's own", bob.put(b, "his", ""), "")
			_, err = bob.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("his")})
			wantCode(t, "delete one's own", err, "")
			_, err = bob.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("absent")})
			wantCode(t, "delete what is not there", err, "")
			// An upload that began before the object existed.
			up, err := bob.CreateMultipartUpload(ctx,
				&s3.CreateMultipartUploadInput{Bucket: b, Key: aws.String("late")})
			testutil.Must(t, err)
			part, err := bob.UploadPart(ctx, &s3.UploadPartInput{
				Bucket: b, Key: aws.String("late"), UploadId: up.UploadId, PartNumber: aws.Int32(1),
				Body: strings.NewReader("x"),
			})
			testutil.Must(t, err)
			complete := func() error {
				_, err := bob.CompleteMultipartUpload(ctx,
					&s3.CompleteMultipartUploadInput{Bucket: b, Key: aws.String("late"), UploadId: up.UploadId,
						MultipartUpload: &types.CompletedMultipartUpload{
							Parts: []types.CompletedPart{{PartNumber: aws.Int32(1), ETag: part.ETag}},
						}})
				return err
			}
			testutil.Must(t, alice.put(b, "late", ""))
			wantCode(t, "complete an upload over another's object", complete(), "AccessDenied")
			_, err = alice.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("late")})
			testutil.Must(t, err)
			wantCode(t, "complete it when that is gone", complete(), "")
			// A policy can still allow more.
			f.putPolicy(name, `{"Effect":"Allow","Principal":{"AWS":"`+bob.account+
				`"},"Action":["s3:PutObject","s3:DeleteObject"],"Resource":"arn:aws:s3:::`+name+`/*"}`)
			testutil.Must(t, alice.put(b, "hers", ""))
			wantCode(t, "overwrite by a policy", bob.put(b, "hers", ""), "")
			testutil.Must(t, party{Client: c}.put(b, "mine", ""))
			_, err = bob.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("mine")})
			wantCode(t, "delete by a policy", err, "")
		}
	}
}

// TestWriteGrantAndNullVersion checks a put to a bucket with suspended versioning. It replaces the null version, which
// can belong to another owner although the current version does not.
func TestWriteGrantAndNullVersion(t *testing.T) {
	f := start(t)
	ctx, c, bob := context.Background(), f.client(), f.party("bob")
	b := f.listed("suspended", "ObjectWriter")
	_, err := c.PutBucketAcl(ctx, &s3.PutBucketAclInput{Bucket: b, ACL: "public-read-write"})
	testutil.Must(t, err)
	state := func(s types.BucketVersioningStatus) {
		_, err := c.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{
			Bucket: b, VersioningConfiguration: &types.VersioningConfiguration{Status: s},
		})
		testutil.Must(t, err)
	}
	testutil.Must(t, party{Client: c}.put(b, "k", ""))
	state("Enabled")
	_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("k")})
	testutil.Must(t, err)
	testutil.Must(t, bob.put(b, "k", ""))
	state("Suspended")
	wantCode(t, "put over the owner's null version", bob.put(b, "k", ""), "AccessDenied")
	_, err = c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: b, Key: aws.String("k"), VersionId: aws.String("null")})
	wantCode(t, "the null version", err, "")
}

func TestDialectWriteGrant(t *testing.T) {
	f := start(t, func(c *s3api.Config) { c.Dialect = compat.Ceph() })
	ctx, c, bob := context.Background(), f.client(), f.party("bob")
	b := f.listed("open", "ObjectWriter")
	_, err := c.PutBucketAcl(ctx, &s3.PutBucketAclInput{Bucket: b, ACL: "public-read-write"})
	testutil.Must(t, err)
	testutil.Must(t, party{Client: c}.put(b, "k", ""))
	wantCode(t, "overwrite", bob.put(b, "k", ""), "")
	testutil.Must(t, party{Client: c}.put(b, "k", ""))
	_, err = bob.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("k")})
	wantCode(t, "delete", err, "")
}

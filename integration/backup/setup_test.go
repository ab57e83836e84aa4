package backup

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const passphrase = "AUREOLE_BACKUP_PASSPHRASE=correct horse battery staple"

// aureole runs a command of the binary in a home directory of its own, so that it finds no credentials of the
// developer.
func aureole(t *testing.T, env []string, args ...string) (string, error) {
	t.Helper()
	cmd := command(t, env, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("aureole %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func command(t *testing.T, env []string, args ...string) *exec.Cmd {
	t.Helper()
	bin := testutil.MustGet(harness.Build())(t)
	cmd := exec.Command(bin, args...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}, env...)
	return cmd
}

func client(t *testing.T, s *harness.Server, keys ...string) *s3.Client {
	t.Helper()
	if keys == nil {
		keys = []string{s.AccessKey, s.SecretKey}
	}
	transport := &http.Transport{MaxIdleConnsPerHost: 16}
	t.Cleanup(transport.CloseIdleConnections)
	if s.CAFile != "" {
		pem := testutil.MustGet(os.ReadFile(s.CAFile))(t)
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(pem)
		transport.TLSClientConfig = &tls.Config{RootCAs: pool}
	}
	return s3.New(s3.Options{
		HTTPClient: &http.Client{Transport: transport, Timeout: 2 * time.Minute},
		Region:     s.Region, BaseEndpoint: &s.Endpoint, UsePathStyle: true, RetryMaxAttempts: 1,
		Credentials:                               credentials.NewStaticCredentialsProvider(keys[0], keys[1], ""),
		RequestChecksumCalculation:                aws.RequestChecksumCalculationWhenSupported,
		DisableLogOutputChecksumValidationSkipped: true,
	})
}

// customerKey returns an SSE-C key.
func customerKey() (algorithm, key, sum *string) {
	k := []byte("0123456789abcdef0123456789abcdef")
	h := md5.Sum(k)
	return aws.String("AES256"), aws.String(base64.StdEncoding.EncodeToString(k)), aws.String(
		base64.StdEncoding.EncodeToString(h[:]))
}

// fill creates buckets with every kind of data that S3 stores, and returns the access keys of a user.
func fill(t *testing.T, s *harness.Server) (user []string) {
	t.Helper()
	ctx, c := t.Context(), client(t, s)
	var made struct {
		AccessKey string `json:"accessKey"`
		SecretKey string `json:"secretKey"`
		Account   string `json:"account"`
	}
	out, err := s.CLI("admin", "user", "create", "ann")
	testutil.Must(t, err)
	testutil.Must(t, json.Unmarshal([]byte(out), &made))
	_, err = s.CLI("admin", "kms", "create-key", "--alias", "vault")
	testutil.Must(t, err)

	locked, plain := aws.String("locked"), aws.String("plain")
	_, err = c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: locked, ObjectLockEnabledForBucket: aws.Bool(true)})
	testutil.Must(t, err)
	_, err = c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: plain})
	testutil.Must(t, err)
	_, err = c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: plain, Policy: aws.String(fmt.Sprintf(
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"%s"},"Action":"s3:*","Resource":["arn:aws:s3:::plain","arn:aws:s3:::plain/*"]}]}`,
		made.Account))})
	testutil.Must(t, err)
	_, err = c.PutBucketTagging(ctx, &s3.PutBucketTaggingInput{
		Bucket: plain, Tagging: &types.Tagging{TagSet: []types.Tag{{Key: aws.String("team"), Value: aws.String("a")}}},
	})
	testutil.Must(t, err)
	_, err = c.PutBucketLifecycleConfiguration(ctx,
		&s3.PutBucketLifecycleConfigurationInput{Bucket: plain,
			LifecycleConfiguration: &types.BucketLifecycleConfiguration{
				Rules: []types.LifecycleRule{{ID: aws.String("old"), Status: types.ExpirationStatusEnabled,
					Filter:     &types.LifecycleRuleFilter{Prefix: aws.String("tmp/")},
					Expiration: &types.LifecycleExpiration{Days: aws.Int32(7)}}}}})
	testutil.Must(t, err)

	algorithm, key, sum := customerKey()
	for i, size := range []int{0, 100, 9_000, 60_000, 700_000, 9 << 20} {
		for _, in := range []*s3.PutObjectInput{
			{Bucket: locked, Key: aws.String(fmt.Sprint("versions/", size))},
			{Bucket: locked, Key: aws.String(fmt.Sprint("versions/", size)),
				ObjectLockMode:            types.ObjectLockModeGovernance,
				ObjectLockRetainUntilDate: aws.Time(time.Now().Add(48 * time.Hour))},
			{Bucket: locked, Key: aws.String(fmt.Sprint("held/", size)),
				ObjectLockLegalHoldStatus: types.ObjectLockLegalHoldStatusOn},
			{Bucket: plain, Key: aws.String(fmt.Sprint("tagged/", size)), Tagging: aws.String("a=b&c=d"),
				Metadata: map[string]string{"colour": "grün"}, ContentType: aws.String("text/x")},
			{Bucket: plain, Key: aws.String(fmt.Sprint("sse/s3/", size)),
				ServerSideEncryption: types.ServerSideEncryptionAes256},
			{Bucket: plain, Key: aws.String(fmt.Sprint("sse/kms/", size)),
				ServerSideEncryption: types.ServerSideEncryptionAwsKms, SSEKMSKeyId: aws.String("alias/vault")},
			{Bucket: plain, Key: aws.String(fmt.Sprint("customer/", size)), SSECustomerAlgorithm: algorithm,
				SSECustomerKey: key, SSECustomerKeyMD5: sum},
		} {
			// The largest objects take most of the time. Outside the long tier, one is plain and one encrypted.
			if size > 1<<20 && !testutil.Long && in.Tagging == nil && in.SSEKMSKeyId == nil {
				continue
			}
			in.Body = bytes.NewReader(harness.Bytes(uint64(i*100+len(*in.Key)), size))
			_, err := c.PutObject(ctx, in)
			testutil.Must(t, err)
		}
	}
	// a delete marker
	_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: locked, Key: aws.String("versions/100")})
	testutil.Must(t, err)

	up, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: plain, Key: aws.String("parts")})
	testutil.Must(t, err)
	var parts []types.CompletedPart
	for n := int32(1); n <= 3; n++ {
		p, err := c.UploadPart(ctx, &s3.UploadPartInput{
			Bucket: plain, Key: up.Key, UploadId: up.UploadId, PartNumber: &n,
			Body: bytes.NewReader(harness.Bytes(uint64(n), 5<<20)),
		})
		testutil.Must(t, err)
		parts = append(parts, types.CompletedPart{ETag: p.ETag, PartNumber: &n})
	}
	_, err = c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: plain, Key: up.Key, UploadId: up.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	})
	testutil.Must(t, err)
	return []string{made.AccessKey, made.SecretKey}
}

// describe lists everything that S3 reports about the buckets that fill created, one line per response.
func describe(t *testing.T, c *s3.Client) string {
	t.Helper()
	ctx := t.Context()
	var b strings.Builder
	for _, bucket := range []*string{aws.String("locked"), aws.String("plain")} {
		for _, ask := range []func() (any, error){
			func() (any, error) { return c.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: bucket}) },
			func() (any, error) { return c.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: bucket}) },
			func() (any, error) { return c.GetBucketTagging(ctx, &s3.GetBucketTaggingInput{Bucket: bucket}) },
			func() (any, error) {
				return c.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: bucket})
			},
			func() (any, error) {
				return c.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: bucket})
			},
		} {
			out, err := ask()
			note(t, &b, *bucket, out, err)
		}
		list := testutil.MustGet(c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: bucket}))(t)
		if len(list.Versions) < 10 || aws.ToBool(list.IsTruncated) {
			t.Fatalf("%s has %d versions", *bucket, len(list.Versions))
		}
		for _, m := range list.DeleteMarkers {
			note(t, &b, *bucket, m, nil)
		}
		for _, v := range list.Versions {
			note(t, &b, *bucket, v, nil)
			in := &s3.GetObjectInput{
				Bucket: bucket, Key: v.Key, VersionId: v.VersionId, ChecksumMode: types.ChecksumModeEnabled,
			}
			if strings.HasPrefix(*v.Key, "customer/") {
				in.SSECustomerAlgorithm, in.SSECustomerKey, in.SSECustomerKeyMD5 = customerKey()
			}
			out, err := c.GetObject(ctx, in)
			if err != nil {
				t.Errorf("GetObject %s/%s: %v", *bucket, *v.Key, err)
				continue
			}
			h := sha256.New()
			n := testutil.MustGet(io.Copy(h, out.Body))(t)
			testutil.Must(t, out.Body.Close())
			out.Body = nil
			note(t, &b, *bucket, out, nil)
			fmt.Fprintf(&b, "%s %d bytes %x\n", *v.Key, n, h.Sum(nil))
			tags, err := c.GetObjectTagging(ctx,
				&s3.GetObjectTaggingInput{Bucket: bucket, Key: v.Key, VersionId: v.VersionId})
			note(t, &b, *v.Key, tags, err)
		}
	}
	return b.String()
}

// note writes a response to b, without the fields that differ from request to request.
func note(t *testing.T, b *strings.Builder, of string, v any, err error) {
	t.Helper()
	if err != nil {
		_, reason, _ := strings.Cut(err.Error(), "api error ")
		fmt.Fprintln(b, of, reason)
		return
	}
	text := testutil.MustGet(json.Marshal(v))(t)
	var fields map[string]any
	testutil.Must(t, json.Unmarshal(text, &fields))
	delete(fields, "ResultMetadata")
	text = testutil.MustGet(json.Marshal(fields))(t)
	fmt.Fprintf(b, "%s %T %s\n", of, v, text)
}

// same compares two descriptions and shows the first lines that differ.
func same(t *testing.T, want, have string) {
	t.Helper()
	w, h := strings.Split(want, "\n"), strings.Split(have, "\n")
	shown := 0
	for i := range max(len(w), len(h)) {
		a, b := "", ""
		if i < len(w) {
			a = w[i]
		}
		if i < len(h) {
			b = h[i]
		}
		if a != b && shown < 5 {
			t.Errorf("before: %s\nnow:    %s", a, b)
			shown++
		}
	}
}

// restart restarts s with other data directories.
func restart(t *testing.T, s *harness.Server, directories ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if s.Running() {
		testutil.Must(t, s.Stop(ctx))
	}
	s.SetData(directories...)
	testutil.Must(t, s.Start())
}

func directories(t *testing.T, n int) (all []string) {
	dir := t.TempDir()
	for i := range n {
		all = append(all, filepath.Join(dir, fmt.Sprint("restored", i+1)))
	}
	return all
}

// noSnapshots waits until the server has removed the snapshots that the backups read.
func noSnapshots(t *testing.T, s *harness.Server) {
	t.Helper()
	var left []string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		left = nil
		for _, dir := range s.Data {
			for _, pattern := range []string{"snapshots/*", "blobs/snapshots/*"} {
				names := testutil.MustGet(filepath.Glob(filepath.Join(dir, pattern)))(t)
				left = append(left, names...)
			}
		}
		if len(left) == 0 {
			return
		}
	}
	t.Errorf("snapshots are left: %q", left)
}

package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/aureole-cloud/aureole/core/s3/object/cold"
)

// Limits of calls to a remote tier.
const (
	coldCallTime   = time.Minute      // also for each read of a download
	coldUploadTime = 20 * time.Minute // for one blob, or one listing
	maxColdListing = 1 << 21
)

// ColdBuckets connects to the targets that are remote tiers.
type ColdBuckets struct {
	targets   *Targets
	transport *http.Transport
}

// NewColdBuckets returns ColdBuckets for the targets of kind S3. The caller must call Close.
func NewColdBuckets(targets *Targets) *ColdBuckets {
	return &ColdBuckets{targets, &http.Transport{
		DialContext: targets.Network.DialContext, ForceAttemptHTTP2: true,
		MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute, TLSHandshakeTimeout: 10 * time.Second,
		ResponseHeaderTimeout: coldCallTime, DisableCompression: true,
	}}
}

// Close closes idle connections.
func (c *ColdBuckets) Close() { c.transport.CloseIdleConnections() }

// Named returns the bucket of a stored target.
func (c *ColdBuckets) Named(ctx context.Context, target string) (cold.Bucket, error) {
	t, err := c.targets.Get(ctx, target)
	if err != nil {
		return nil, err
	}
	return c.Of(t)
}

// Of returns the bucket of a target. The target must be restricted to the operator's account, so that tenants cannot
// replicate into it.
func (c *ColdBuckets) Of(t Target) (cold.Bucket, error) {
	if t.Kind != S3 || !t.exclusiveTo(c.targets.operator) {
		return nil, errors.New("a remote tier must be an s3 target that only the operator's account can use")
	}
	u, err := url.Parse(t.URL)
	if err != nil {
		return nil, err
	}
	client, err := minio.New(u.Host, &minio.Options{
		Creds: credentials.NewStaticV4(t.AccessKey, t.Secret.Reveal(), ""), Secure: u.Scheme == "https",
		Region: cmp.Or(t.Region, "us-east-1"), Transport: c.transport, MaxRetries: 2,
	})
	if err != nil {
		return nil, err
	}
	return &coldBucket{client, cmp.Or(t.Bucket, t.Name)}, nil
}

type coldBucket struct {
	client *minio.Client
	name   string
}

// Put implements cold.Bucket. It makes no multipart upload, which a crash could leave behind.
func (b *coldBucket) Put(ctx context.Context, key string, body io.Reader, size int64) (cold.Object, error) {
	ctx, cancel := context.WithTimeout(ctx, coldUploadTime)
	defer cancel()
	info, err := b.client.PutObject(ctx, b.name, key, body, size, minio.PutObjectOptions{
		DisableMultipart: true, DisableContentSha256: true, // the caller reads the object back
	})
	// S3 reports the version "null" if versioning is not enabled.
	if info.VersionID == "null" {
		info.VersionID = ""
	}
	return cold.Object{Key: key, Version: info.VersionID}, err
}

// Get implements cold.Bucket.
func (b *coldBucket) Get(ctx context.Context, o cold.Object, offset, length int64) (io.ReadCloser, error) {
	options := minio.GetObjectOptions{VersionID: o.Version}
	if err := options.SetRange(offset, offset+length-1); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	stalled := time.AfterFunc(coldCallTime, cancel)
	defer stalled.Stop()
	body, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, o.Key, options)
	if err != nil {
		cancel()
		switch minio.ToErrorResponse(err).Code {
		case minio.NoSuchKey, minio.NoSuchVersion, "InvalidRange":
			err = fmt.Errorf("%w: %w", fs.ErrNotExist, err)
		}
		return nil, err
	}
	return &download{body, stalled, cancel}, nil
}

// download aborts a stalled response. Time that the client spends between reads does not count.
type download struct {
	body    io.ReadCloser
	stalled *time.Timer
	cancel  context.CancelFunc
}

func (d *download) Read(p []byte) (int, error) {
	d.stalled.Reset(coldCallTime)
	defer d.stalled.Stop()
	return d.body.Read(p)
}

func (d *download) Close() error {
	defer d.cancel()
	return d.body.Close()
}

// List implements cold.Bucket.
func (b *coldBucket) List(ctx context.Context, prefix string) ([]cold.Object, error) {
	all, err := b.list(ctx, prefix, true)
	if minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented { // a server without versioning
		return b.list(ctx, prefix, false)
	}
	return all, err
}

func (b *coldBucket) list(ctx context.Context, prefix string, versions bool) (all []cold.Object, _ error) {
	ctx, cancel := context.WithTimeout(ctx, coldUploadTime)
	defer cancel()
	options := minio.ListObjectsOptions{Prefix: prefix, Recursive: true, WithVersions: versions}
	for o := range b.client.ListObjectsIter(ctx, b.name, options) {
		if o.Err != nil {
			return nil, o.Err
		}
		if !strings.HasPrefix(o.Key, prefix) || len(all) == maxColdListing {
			return nil, fmt.Errorf("the listing of %s has other keys, or too many", prefix)
		}
		all = append(all, cold.Object{Key: o.Key, Version: o.VersionID})
	}
	return all, ctx.Err()
}

// Delete implements cold.Bucket.
func (b *coldBucket) Delete(ctx context.Context, o cold.Object, force bool) error {
	ctx, cancel := context.WithTimeout(ctx, coldCallTime)
	defer cancel()
	err := b.client.RemoveObject(ctx, b.name, o.Key, minio.RemoveObjectOptions{VersionID: o.Version})
	if err == nil || !force {
		return err
	}
	// Object Lock may have refused the deletion. Release the legal hold, then bypass governance retention.
	if unlocking := b.SetLock(ctx, o, cold.Lock{}); unlocking != nil {
		return errors.Join(err, unlocking)
	}
	return b.client.RemoveObject(ctx, b.name, o.Key,
		minio.RemoveObjectOptions{VersionID: o.Version, GovernanceBypass: true})
}

// Locks implements cold.Bucket.
func (b *coldBucket) Locks(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, coldCallTime)
	defer cancel()
	enabled, mode, _, _, err := b.client.GetObjectLockConfig(ctx, b.name)
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case status == http.StatusNotFound || status == http.StatusNotImplemented:
		return false, nil
	case err == nil && mode != nil && *mode != "":
		return false, errors.New("its bucket has a default retention, which would keep deleted object data")
	}
	return enabled == "Enabled", err
}

// SetLock implements cold.Bucket.
func (b *coldBucket) SetLock(ctx context.Context, o cold.Object, l cold.Lock) error {
	ctx, cancel := context.WithTimeout(ctx, coldCallTime)
	defer cancel()
	mode, hold := minio.Governance, minio.LegalHoldDisabled
	if l.Compliance {
		mode = minio.Compliance
	}
	if l.Hold {
		hold = minio.LegalHoldEnabled
	}
	if l.Until != 0 {
		err := b.client.PutObjectRetention(ctx, b.name, o.Key, minio.PutObjectRetentionOptions{
			VersionID: o.Version, Mode: &mode, RetainUntilDate: new(time.Unix(l.Until, 0).UTC()),
			GovernanceBypass: true, // the source version's retention may have been shortened or changed mode
		})
		if err != nil {
			return err
		}
	}
	return b.client.PutObjectLegalHold(ctx, b.name, o.Key,
		minio.PutObjectLegalHoldOptions{VersionID: o.Version, Status: &hold})
}

package delivery

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/tags"
	"golang.org/x/net/http/httpguts"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// Replicator writes replicas to S3 endpoints.
type Replicator struct {
	targets   *Targets
	transport *http.Transport
	limiters  sync.Map // name of a target -> *rate.Limiter
}

var _ replication.Replicator = (*Replicator)(nil)

// NewReplicator returns a Replicator for the targets of kind S3.
func NewReplicator(targets *Targets) *Replicator {
	return &Replicator{targets: targets, transport: &http.Transport{
		DialContext: targets.Network.DialContext, ForceAttemptHTTP2: true,
		MaxIdleConnsPerHost: 128, IdleConnTimeout: time.Minute, TLSHandshakeTimeout: 10 * time.Second,
		ResponseHeaderTimeout: time.Minute,
		DisableCompression:    true,
	}}
}

// Close closes idle connections. Connections in use are closed after their requests.
func (r *Replicator) Close() { r.transport.CloseIdleConnections() }

// CanUse reports whether the account may use a target of kind S3 with that name.
func (r *Replicator) CanUse(ctx context.Context, to replication.RemoteBucket) (bool, error) {
	t, err := r.targets.getForAccount(ctx, to.Account, to.Name)
	if errs.KindOf(err) == errs.NotFound {
		return false, nil
	}
	return err == nil && t.Kind == S3, err
}

// location describes where a replica is: a client, a bucket and a key.
type location struct {
	client      *minio.Client
	bucket, key string
	bandwidth   int64
}

// replicaStatus returns the status that keeps the target from replicating a replica back. It returns "" for Amazon S3,
// which accepts no status from clients and replicates to no other server.
func (at location) replicaStatus() minio.ReplicationStatus {
	if s3utils.IsAmazonEndpoint(*at.client.EndpointURL()) {
		return ""
	}
	return minio.ReplicationStatusReplica
}

// location returns the location of the replica of key. It fails if the account may not use the target.
func (r *Replicator) location(ctx context.Context, to replication.RemoteBucket, key string) (location, error) {
	t, err := r.targets.getForAccount(ctx, to.Account, to.Name)
	if err != nil {
		return location{}, err
	}
	if key, err = t.keyOf(to.Account, key); err != nil {
		return location{}, err
	}
	if err := s3utils.CheckValidObjectName(key); err != nil { // the prefix may have made the key too long
		return location{}, fmt.Errorf("%w: %w", replication.ErrRefused, err)
	}
	u, err := url.Parse(t.URL)
	if err != nil {
		return location{}, err
	}
	region, bucket := t.Region, t.Bucket
	if region == "" {
		region = "us-east-1"
	}
	if bucket == "" {
		bucket = t.Name
	}
	c, err := minio.New(u.Host, &minio.Options{
		Creds: credentials.NewStaticV4(t.AccessKey, t.Secret.Reveal(), ""), Secure: u.Scheme == "https", Region: region,
		Transport: r.transport, BucketLookup: minio.BucketLookupAuto, MaxRetries: 1,
	})
	return location{c, bucket, key, t.Bandwidth}, err
}

// partSize is the minimum part size for replicating a single-part object that is too large for one request.
const partSize = 64 << 20

// abortTime is the timeout for aborting a failed multipart upload.
const abortTime = 30 * time.Second

// maxVersionID limits the length of a target's version ID that is stored in the source object.
const maxVersionID = 1024

// PutReplica uploads an object with its metadata, its tags and its lock.
func (r *Replicator) PutReplica(
	ctx context.Context, to replication.RemoteBucket, o *replication.Replica,
) (string, error) {
	at, err := r.location(ctx, to, o.Key)
	if err != nil {
		return "", err
	}
	options, err := putOptions(o)
	if err != nil {
		return "", err
	}
	options.Internal.ReplicationStatus = at.replicaStatus()
	sum := addChecksum(o, options.UserMetadata)
	var stored minio.UploadInfo
	body := r.limit(ctx, to.Name, at.bandwidth, o.Body)
	switch {
	case len(o.Parts) > 0:
		stored, err = putParts(ctx, at, body, o.Parts, sum, options)
	case o.Size > object.MaxPutSize:
		options.PartSize, options.SendContentMd5 = uint64(max(partSize, o.Size/object.MaxParts+1)), true
		stored, err = at.client.PutObject(ctx, at.bucket, at.key, body, o.Size, options)
	default:
		stored, err = minio.Core{Client: at.client}.PutObject(ctx, at.bucket, at.key, body, o.Size,
			base64.StdEncoding.EncodeToString(o.MD5), "", options)
	}
	if len(stored.VersionID) > maxVersionID {
		return "", fmt.Errorf("%w: the version ID of the replica is too long", replication.ErrRefused)
	}
	return stored.VersionID, refusal(err)
}

func putOptions(o *replication.Replica) (_ minio.PutObjectOptions, err error) {
	options := minio.PutObjectOptions{
		UserMetadata: map[string]string{}, UserTags: map[string]string{}, ContentType: o.Headers.ContentType,
		ContentEncoding: o.Headers.ContentEncoding, ContentDisposition: o.Headers.ContentDisposition,
		ContentLanguage: o.Headers.ContentLanguage, CacheControl: o.Headers.CacheControl,
		WebsiteRedirectLocation: o.Headers.WebsiteRedirect, StorageClass: o.StorageClass, DisableContentSha256: false,
		NumThreads: 1,
	}
	if t, err := http.ParseTime(o.Headers.Expires); err == nil {
		options.Expires = t
	}
	for name, value := range o.Metadata {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return options, fmt.Errorf("%w: the metadata has a character that HTTP forbids", replication.ErrRefused)
		}
		// Without the prefix, a name like x-amz-acl would become a real header.
		options.UserMetadata["x-amz-meta-"+name] = value
	}
	if o.Lock.Hold {
		options.LegalHold = minio.LegalHoldEnabled
	}
	if !o.Lock.Until.IsZero() {
		options.Mode, options.RetainUntilDate = retentionOf(o.Lock)
	}
	switch h := o.Headers; {
	case !httpguts.ValidHeaderFieldValue(h.ContentType + h.ContentEncoding + h.ContentDisposition + h.ContentLanguage +
		h.CacheControl + h.WebsiteRedirect + o.Encryption.KeyID):
		return options, fmt.Errorf("%w: a header of the object has a control character", replication.ErrRefused)
	case o.Encryption.DualLayer:
		return options, fmt.Errorf("%w: DSSE-KMS is not supported for external targets", replication.ErrRefused)
	case o.Encryption.S3:
		options.ServerSideEncryption = encrypt.NewSSE()
	case o.Encryption.KMS:
		if options.ServerSideEncryption, err = encrypt.NewSSEKMS(o.Encryption.KeyID, nil); err != nil {
			return options, fmt.Errorf("%w: %w", replication.ErrRefused, err)
		}
	}
	for _, t := range o.Tags {
		options.UserTags[t.Key] = t.Value
	}
	return options, nil
}

// putParts uploads an object with the part sizes of the original. So the replica has the ETag of the original, unless
// one of the two is encrypted with a KMS key.
func putParts(
	ctx context.Context, at location, body io.Reader, originals []replication.Part, sum checksum.Value,
	options minio.PutObjectOptions,
) (stored minio.UploadInfo, err error) {
	c := minio.Core{Client: at.client}
	id, err := c.NewMultipartUpload(ctx, at.bucket, at.key, options)
	if err != nil {
		return stored, err
	}
	defer func() {
		if err != nil { // the next attempt starts a new upload
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
			defer cancel()
			_ = c.AbortMultipartUpload(ctx, at.bucket, at.key, id)
		}
	}()
	parts := make([]minio.CompletePart, len(originals))
	for i, o := range originals {
		header := addPartChecksum(&parts[i], o, sum.Algorithm)
		p, err := c.PutObjectPart(ctx, at.bucket, at.key, id, i+1, io.LimitReader(body, o.Size), o.Size,
			minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(o.MD5), CustomHeader: header})
		if err != nil {
			return stored, err
		}
		parts[i].PartNumber, parts[i].ETag = i+1, p.ETag
	}
	var whole minio.PutObjectOptions
	if !sum.IsZero() && sum.Type != checksum.Composite {
		whole.UserMetadata = map[string]string{
			sum.Algorithm.Header(): sum.String(), "x-amz-checksum-type": sum.Type.String(),
		}
	}
	return c.CompleteMultipartUpload(ctx, at.bucket, at.key, id, parts, whole)
}

// TagReplica replaces the tags of a replica.
func (r *Replicator) TagReplica(ctx context.Context, v replication.RemoteVersion, list []tagging.Tag) error {
	at, err := r.location(ctx, v.RemoteBucket, v.Key)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return refusal(at.client.RemoveObjectTagging(ctx, at.bucket, at.key,
			minio.RemoveObjectTaggingOptions{VersionID: v.ID}))
	}
	set := map[string]string{}
	for _, t := range list {
		set[t.Key] = t.Value
	}
	t, err := tags.NewTags(set, true)
	if err != nil {
		return fmt.Errorf("%w: %w", replication.ErrRefused, err)
	}
	return refusal(at.client.PutObjectTagging(ctx, at.bucket, at.key, t,
		minio.PutObjectTaggingOptions{VersionID: v.ID}))
}

// AnnotateReplica stores an annotation of a replica. A server that does not support annotations would treat the request
// as a PutObject and replace the object with the payload. So AnnotateReplica first lists annotations, to see whether
// the server supports them.
func (r *Replicator) AnnotateReplica(
	ctx context.Context, to replication.RemoteBucket, key, annotation string, payload io.Reader, size int64,
) error {
	at, err := r.location(ctx, to, key)
	if err != nil {
		return err
	}
	send := func(method string, query url.Values, body io.Reader, size int64) (*http.Response, error) {
		query.Set("annotation", "")
		u, err := at.client.Presign(ctx, method, at.bucket, at.key, time.Hour, query)
		if err != nil {
			return nil, err
		}
		req, err := http.NewRequestWithContext(ctx, method, u.String(), body)
		if err != nil {
			return nil, err
		}
		req.ContentLength = size
		return r.transport.RoundTrip(req)
	}
	resp, err := send(http.MethodGet, url.Values{"max-annotation-results": {"1"}}, nil, 0)
	if err != nil {
		return err
	}
	start, err := io.ReadAll(io.LimitReader(resp.Body, 512))
	resp.Body.Close()
	switch {
	case err != nil:
		return err
	case resp.StatusCode != http.StatusOK:
		return annotationRefusal(resp.StatusCode, start)
	// An ETag means that the server ignored the query and returned the object itself.
	case resp.Header.Get("ETag") != "" || !bytes.Contains(start, []byte("<ListObjectAnnotationsOutput")):
		return fmt.Errorf("%w: %s has no annotations", replication.ErrRefused, to.Name)
	}
	if resp, err = send(http.MethodPut, url.Values{"annotationName": {annotation}}, payload, size); err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	start, _ = io.ReadAll(io.LimitReader(resp.Body, 512))
	return annotationRefusal(resp.StatusCode, start)
}

// annotationRefusal returns the error for a response to a request about annotations.
func annotationRefusal(status int, body []byte) error {
	return refusal(minio.ErrorResponse{StatusCode: status, Code: http.StatusText(status), Message: string(body)})
}

// DeleteReplica deletes a replica. If the bucket has versioning, this creates a delete marker.
func (r *Replicator) DeleteReplica(ctx context.Context, to replication.RemoteBucket, key string) error {
	at, err := r.location(ctx, to, key)
	if err != nil {
		return err
	}
	return refusal(at.client.RemoveObject(ctx, at.bucket, at.key, minio.RemoveObjectOptions{
		Internal: minio.AdvancedRemoveOptions{ReplicationStatus: at.replicaStatus()},
	}))
}

// refusal wraps replication.ErrRefused around errors that a retry would not resolve, and returns other errors
// unchanged.
func refusal(err error) error {
	if err == nil {
		return nil
	}
	var response minio.ErrorResponse
	if errors.As(err, &response) {
		switch s := response.StatusCode; {
		// These errors are transient, despite a 4xx status.
		case s == http.StatusRequestTimeout, s == http.StatusConflict, s == http.StatusTooManyRequests,
			strings.Contains(response.Code, "Timeout"),
			response.Code == "SlowDown", response.Code == "RequestTimeTooSkewed":
		case response.Code == "InvalidAccessKeyId", response.Code == "SignatureDoesNotMatch":
			return &errs.E{Kind: errs.Unavailable, Msg: "The target does not accept its access key.", Err: err}
		case s >= 400 && s < 500, s == http.StatusNotImplemented: // MinIO without a KMS refuses SSE-S3 with 501
			return fmt.Errorf("%w: %s: %s", replication.ErrRefused, response.Code, response.Message)
		}
	}
	return err
}

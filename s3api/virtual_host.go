package s3api

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// A client may put its bucket into the host name although the server was not told the domain. The server then takes the
// beginning of the key for the bucket, and its errors mislead. It cannot be sure of that mistake: the name of a server
// may begin with that of a bucket. So it serves what it can, and only explains what fails.

// maxHostBucketLabels is the number of labels of a host name that are tried as the name of a bucket.
const maxHostBucketLabels = 3

// unknownVirtualHost looks for an existing bucket at the beginning of a host name that is in none of the server's
// domains. It returns the account that owns the bucket, and a sentence for the client; or "" twice.
func (r *request) unknownVirtualHost() (owner, advice string) {
	name := strings.ToLower(hostname(r.host))
	if name == "" || r.hostBucket != "" || r.control || isAddress(name) || slices.Contains(r.srv.domains, name) {
		return "", ""
	}
	labels := strings.SplitN(name, ".", maxHostBucketLabels+1)
	for n := 1; n < len(labels); n++ {
		bucket := strings.Join(labels[:n], ".")
		if o, err := r.srv.objects.Buckets.Owner(r.ctx, bucket); err == nil && bucket != r.bucket {
			return o.AccountID, "The host name begins with the bucket " + bucket +
				", but is in no domain of this server. " +
				"Use path-style addressing, or start the server with --domain " + name[len(bucket)+1:] +
				" (or with --domain " + name + " if that is the server's own name)."
		}
	}
	return "", ""
}

// adviseDomain adds advice to the errors that a request to an unknown virtual host causes.
func (r *request) adviseDomain(e *s3err.Error) *s3err.Error {
	switch {
	case e.Code == s3err.NoSuchBucket, e.Code == s3err.InvalidBucketName, r.op.name == "CreateBucket",
		e.Code == s3err.MethodNotAllowed && r.level() <= onBucket:
		if _, advice := r.unknownVirtualHost(); advice != "" {
			advised := *e
			advised.Message = strings.TrimSuffix(e.Message, ".") + ". " + advice
			return &advised
		}
	}
	return e
}

// checkNotAnObject refuses a CreateBucket without a document if it may be the PutObject of an empty object. Only the
// caller's own buckets count, so that nobody can stop other accounts by the name of a bucket.
func (r *request) checkNotAnObject() error {
	if owner, _ := r.unknownVirtualHost(); owner != "" && owner == r.who.AccountID {
		return s3err.Newf(s3err.InvalidRequest, "It is not clear whether this request creates a bucket or an object")
	}
	return nil
}

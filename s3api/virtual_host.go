package s3api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// A request does not say whether it is path-style or virtual-hosted-style. "PUT /logs/x" at app.example.org is either
// the key "x" in the bucket "logs", or the key "logs/x" in the bucket "app". A wrong guess overwrites an object in
// another bucket, so the rules are:
//
//  1. At an IP address or a configured name of the server, a request is path-style.
//  2. Below a domain, a request is virtual-hosted-style.
//  3. At any other name, a request is path-style, but a write is rejected if the name is below a configured name, or
//     starts with a bucket that the client may have meant.

// localDomain is always a domain: with their defaults, several SDKs turn http://localhost into BUCKET.localhost.
const localDomain = "localhost"

// maxHostBucket is the length of the longest bucket name in a host name.
const maxHostBucket = 63

// bucketInHost returns the bucket of a virtual-hosted-style request, or "" for a path-style request.
func (s *Server) bucketInHost(host string, unsignedRead bool) string {
	bucket := bucketOfHost(host, s.domains)
	if bucket == "" || slices.Contains(s.names, strings.ToLower(hostname(host))) {
		return ""
	}
	// Local proxies give servers names such as aureole.localhost. Health checks and public links work there without
	// a setting, because a wrong guess about a read does no harm.
	if unsignedRead && s.mayBeLocalAlias(host, bucket) {
		return ""
	}
	return bucket
}

// mayBeLocalAlias reports whether a host is BUCKET.localhost for a bucket that does not exist.
func (s *Server) mayBeLocalAlias(host, bucket string) bool {
	name := hostname(host)
	if len(name) <= len(bucket) || !strings.EqualFold(name[len(bucket):], "."+localDomain) {
		return false
	}
	_, err := s.objects.Buckets.Owner(s.ctx, bucket)
	// A server-side failure does not show that the bucket is missing.
	return err != nil && !errs.OfServer(err)
}

func (r *request) bucketInHost() string {
	unsignedRead := !r.isWrite() && !r.hasHeader("Authorization") && !r.query.has("X-Amz-Signature") &&
		!r.query.has("Signature")
	return r.srv.bucketInHost(r.host, unsignedRead)
}

// hostPrefix is a possible bucket name at the start of a host name that the server does not know.
type hostPrefix struct{ bucket, domain, owner string }

func (p hostPrefix) advice() string {
	return fmt.Sprintf("The host name may start with the bucket %[1]s, but is not in a domain of this server. Start "+
		"the server with --domain %[2]s for virtual-hosted-style requests, or with --domain %[1]s.%[2]s if that is "+
		"the server's own name.", p.bucket, p.domain)
}

func (p hostPrefix) ambiguous() error {
	return s3err.Newf(s3err.InvalidRequest,
		"The request is ambiguous: it may be path-style or virtual-hosted-style. %s", p.advice())
}

// unknownHost returns the request's host name if the addressing style cannot be determined from it, and "" otherwise.
func (r *request) unknownHost() string {
	name := strings.ToLower(hostname(r.host))
	if name == "" || r.hostBucket != "" || r.control || isAddress(name) || slices.Contains(r.srv.names, name) {
		return ""
	}
	return name
}

// hostPrefixes returns the existing buckets that a request which was read as path-style may have in its host name.
func (r *request) hostPrefixes() (found []hostPrefix, _ error) {
	name := r.unknownHost()
	for end := range min(len(name), maxHostBucket+1) {
		if name[end] != '.' {
			continue
		}
		bucket := name[:end]
		switch owner, err := r.srv.objects.Buckets.Owner(r.ctx, bucket); {
		case err == nil:
			found = append(found, hostPrefix{bucket, name[len(bucket)+1:], owner.AccountID})
		case errs.OfServer(err):
			return nil, err
		}
	}
	return found, nil
}

// checkAddressing rejects a write that may be virtual-hosted-style, although it was read as path-style.
//
// On a subdomain of a configured server name, every write is rejected, whichever buckets exist. Elsewhere the bucket in
// the host name counts only if it belongs to the caller or to the owner of the bucket in the path. Otherwise any
// account could block all writes by naming a bucket after the server.
func (r *request) checkAddressing() error {
	if !r.isWrite() {
		return nil
	}
	name := r.unknownHost()
	if bucket := bucketOfHost(name, r.srv.names); bucket != "" {
		return hostPrefix{bucket: errs.Clip(bucket), domain: name[len(bucket)+1:]}.ambiguous()
	}
	prefixes, err := r.hostPrefixes()
	if len(prefixes) == 0 {
		return err
	}
	inPath, err := r.srv.objects.Buckets.Owner(r.ctx, r.bucket)
	if err != nil && errs.OfServer(err) {
		return err
	}
	for _, p := range prefixes {
		if p.owner == r.who.AccountID || p.owner == inPath.AccountID {
			return p.ambiguous()
		}
	}
	return nil
}

// adviseDomain adds advice to the errors that the wrong addressing style causes.
func (r *request) adviseDomain(e *s3err.Error) *s3err.Error {
	advice := ""
	misread := e.Code == s3err.NoSuchBucket || e.Code == s3err.InvalidBucketName || e.Code == s3err.InvalidRequest ||
		e.Code == s3err.MethodNotAllowed || e.Code == s3err.SignatureDoesNotMatch // Version 2 signs the bucket
	switch {
	case misread && r.hostBucket != "" && r.srv.mayBeLocalAlias(r.host, r.hostBucket):
		advice = fmt.Sprintf("If %[1]s is the server's own name, start the server with --domain %[1]s.",
			errs.Clip(hostname(r.host)))
	case e.Code == s3err.MethodNotAllowed && r.level() == onService && r.isWrite():
		advice = addressingAdvice
	// Only a missing or invalid bucket, or a wrong method on the service or a bucket, gets the advice below.
	case e.Code != s3err.NoSuchBucket && e.Code != s3err.InvalidBucketName &&
		(e.Code != s3err.MethodNotAllowed || r.level() > onBucket):
		return e
	}
	prefixes, _ := r.hostPrefixes() // the original error matters more than the advice
	if len(prefixes) > 0 && prefixes[0].bucket != r.bucket {
		advice = prefixes[0].advice()
	}
	if name := hostname(r.host); advice == "" || name == "" || isAddress(name) {
		return e
	}
	advised := *e
	advised.Message = strings.TrimSuffix(e.Message, ".") + ". " + advice
	return &advised
}

const addressingAdvice = "If the client puts the bucket in the host name, use path-style addressing, or start the " +
	"server with --domain."

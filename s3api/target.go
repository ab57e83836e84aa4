package s3api

import (
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// target is the resource of a request, according to its Host header and path.
type target struct {
	bucket      string // "" for the service itself
	key         string // percent-decoded once, but not cleaned
	rawPath     string // as sent, without the query
	hostBucket  string // the bucket, if it is in the Host header
	servicePath string // Eucalyptus S3 path prefix that preceded rawPath
	control     bool   // S3 Control; the path names no bucket
	account     bool   // S3 Control: public access block of the account
}

// level is the kind of resource that a target names.
type level uint8

const (
	onService level = iota
	onBucket
	onObject
	// onControl and onAccount belong to S3 Control: resource tags, and the account's public access block.
	onControl
	onAccount
	levels
)

func (t *target) level() level {
	switch {
	case t.account:
		return onAccount
	case t.control:
		return onControl
	case t.bucket == "":
		return onService
	case t.key == "":
		return onBucket
	}
	return onObject
}

// splitURI splits a request target into path and query. It removes the scheme and host of the absolute form, which
// proxies use.
func splitURI(uri string) (path, query string) {
	if !strings.HasPrefix(uri, "/") {
		if _, rest, ok := strings.Cut(uri, "://"); ok {
			uri = "/"
			if i := strings.IndexAny(rest, "/?"); i >= 0 {
				uri = rest[i:]
				if uri[0] == '?' {
					uri = "/" + uri
				}
			}
		}
	}
	path, query, _ = strings.Cut(uri, "?")
	return path, query
}

// parseTarget returns the target of a request. If the host name has no bucket, the bucket is the first segment of the
// path.
func parseTarget(hostBucket, path string) (target, error) {
	t := target{rawPath: path, hostBucket: hostBucket}
	rest := strings.TrimPrefix(path, "/")
	if t.hostBucket != "" {
		t.bucket = t.hostBucket
	} else {
		var bucket string
		bucket, rest, _ = strings.Cut(rest, "/")
		t.bucket = unescape(bucket)
	}
	t.key = unescape(rest)
	switch {
	case t.bucket == "" && t.key != "", !wellEscaped(path):
		return t, s3err.New(s3err.InvalidURI).With("URI", path)
	case !validKeyText(t.key), !validKeyText(t.bucket):
		return t, s3err.New(s3err.InvalidURI).With("URI", strings.ToValidUTF8(path, "\uFFFD"))
	}
	return t, nil
}

// cutServicePath removes the Eucalyptus S3 prefix from the path of a request that is signed with Version 2, as requests
// from Eucalyptus tools are. In other requests, such a path names an object in the bucket "services".
func (r *request) cutServicePath(path string) (service, rest string) {
	if service, rest = compat.CutServicePath(path); service == "" {
		return "", path
	}
	_, presigned := r.query.lookup("AWSAccessKeyId")
	// Keep the path unless the request is both signed with Version 2 and path-style.
	if !presigned && !strings.HasPrefix(r.header("Authorization"), "AWS ") ||
		r.bucketInHost() != "" {
		return "", path
	}
	return service, rest
}

// maySignServicePath reports whether the signature may cover the service path, as boto's does. If the bucket "services"
// exists, such a signature may have been made for one of its objects, and must not be valid for another bucket. A
// presigned URL may outlive that bucket, and its holder may have chosen the key, so its signature never covers the
// service path.
func (r *request) maySignServicePath() bool {
	if _, link := r.query.lookup("AWSAccessKeyId"); link || r.servicePath == "" {
		return false
	}
	_, err := r.srv.objects.Buckets.Owner(r.ctx, "services")
	return errs.KindOf(err) == errs.NotFound
}

// couldBeBucket reports whether the bucket name of r is valid now or was in the past. Before 2018, us-east-1 allowed
// upper-case letters, underscores and 255 characters.
func (r *request) couldBeBucket() bool {
	name := r.bucket
	// Clients of multi-tenant servers may write tenant:bucket.
	if tenant, rest, named := strings.Cut(name, ":"); named && tenant != "" && r.srv.cfg.Dialect.NoTenantNamed {
		name = rest
	}
	if len(name) < 3 || len(name) > 255 {
		return false
	}
	return strings.IndexFunc(name, func(c rune) bool {
		return !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '.' || c == '-' ||
			c == '_')
	}) < 0
}

// withoutTenant removes a leading colon from the name of a bucket. Clients of multi-tenant servers use it for buckets
// without a tenant, as all are here.
func withoutTenant(bucket string) string {
	if name, named := strings.CutPrefix(bucket, ":"); named && name != "" {
		return name
	}
	return bucket
}

// bucketOfHost returns the bucket in a virtual-hosted-style Host header. It is "" if the host is an address, is one of
// domains, or is not a subdomain of any.
func bucketOfHost(host string, domains []string) string {
	if len(domains) == 0 {
		return ""
	}
	name := hostname(host)
	if name == "" || isAddress(name) {
		return ""
	}
	for _, d := range domains {
		if strings.EqualFold(name, d) {
			return "" // the domain itself, which may be a subdomain of another one
		}
	}
	for _, d := range domains {
		if len(name) > len(d)+1 && name[len(name)-len(d)-1] == '.' && strings.EqualFold(name[len(name)-len(d):], d) {
			return strings.ToLower(name[:len(name)-len(d)-1])
		}
	}
	return ""
}

// hostname returns host without its port, and an IPv6 address without its brackets.
func hostname(host string) string {
	if strings.HasPrefix(host, "[") {
		if end := strings.IndexByte(host, ']'); end > 0 {
			return host[1:end]
		}
		return ""
	}
	if i := strings.LastIndexByte(host, ':'); i >= 0 && strings.IndexByte(host, ':') == i {
		host = host[:i]
	}
	return strings.TrimSuffix(host, ".")
}

func isAddress(name string) bool {
	if c := name[len(name)-1]; c > '9' && strings.IndexByte(name, ':') < 0 {
		return false // the name ends with a letter, which no IPv4 address does
	}
	_, err := netip.ParseAddr(name)
	return err == nil
}

// cleanDomains normalizes the configured domains for bucketOfHost. It sorts them by length, longest first, so that
// "s3.example.org" matches before "example.org".
func cleanDomains(domains []string) []string {
	out := make([]string, 0, len(domains))
	for _, d := range domains {
		d = strings.ToLower(strings.Trim(hostname(strings.TrimSpace(d)), "."))
		if d != "" {
			out = append(out, d)
		}
	}
	for i := range out { // insertion sort by length; there are only a few
		for j := i; j > 0 && len(out[j]) > len(out[j-1]); j-- {
			out[j], out[j-1] = out[j-1], out[j]
		}
	}
	return out
}

// wellEscaped reports whether every percent sign is followed by two hex digits.
func wellEscaped(path string) bool {
	for i := strings.IndexByte(path, '%'); i >= 0 && i < len(path); i++ {
		if path[i] == '%' && (i+2 >= len(path) || !isHex(path[i+1]) || !isHex(path[i+2])) {
			return false
		}
	}
	return true
}

func isHex(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F'
}

// unescape decodes percent-encoding exactly once, as for signatures.
func unescape(s string) string { return sigv4.Unescape(s, false) }

// validKeyText reports whether s may be a key: UTF-8 without NUL.
func validKeyText(s string) bool {
	return utf8.ValidString(s) && strings.IndexByte(s, 0) < 0
}

// appendPathEscaped appends a key as a path. It percent-encodes everything but unreserved characters and slashes.
func appendPathEscaped(b []byte, key string) []byte {
	const hex = "0123456789ABCDEF"
	for i := range len(key) {
		c := key[i]
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~/", c) >= 0 {
			b = append(b, c)
			continue
		}
		b = append(b, '%', hex[c>>4], hex[c&15])
	}
	return b
}

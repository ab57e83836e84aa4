package s3api

import (
	"cmp"
	"crypto/tls"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// conditionKeys provides the condition keys of a request. It implements iam.ContextKeys for the request's principal.
type conditionKeys struct{ r *request }

var _ iam.ContextKeys = conditionKeys{}

// Origin returns the client address, the request ID and the server's host ID.
func (f conditionKeys) Origin() (address, request, host string) {
	return f.r.clientIP().String(), f.r.id, f.r.srv.ids.hostID
}

// Conditions returns the condition keys that follow from the request itself. A header without effect must not satisfy a
// policy. So only the headers in the operation's row of the permission table have keys, and only if they have a value.
func (f conditionKeys) Conditions() map[string][]string {
	r := f.r
	c := make(map[string][]string, 24)
	set := func(key, value string) {
		if value != "" {
			c[key] = []string{value}
		}
	}
	// Requests through a VPC endpoint have no aws:SourceIp. In-process calls (r.caller != nil) add their own keys
	// below.
	if guest := r.origin.VPCClient(); guest != nil {
		set("aws:sourcevpce", guest.Endpoint)
		set("aws:sourcevpc", guest.VPC)
		set("aws:vpcsourceip", guest.Private.String())
	} else if r.caller == nil {
		set("aws:sourceip", r.origin.IP().String())
	}
	set("aws:securetransport", strconv.FormatBool(r.origin.Secure))
	set("aws:requestedregion", r.srv.cfg.Region)
	set("aws:useragent", r.header("User-Agent"))
	set("aws:referer", r.header("Referer"))
	set("s3:objectcreationoperation", r.op.creates)
	set("aureole:s3operation", r.op.name) // no AWS condition key distinguishes SelectObjectContent from GetObject
	if t := r.origin.TLS(); t != nil {
		set("s3:tlsversion", tlsVersion(t.Version))
	}
	// byForm means a browser-based POST upload, whose form fields take the place of headers.
	if r.op.auth != byForm {
		set("s3:x-amz-content-sha256", r.header("x-amz-content-sha256"))
	}
	for _, name := range r.op.headers {
		switch value := r.effective(name); {
		case name == hdrTagging:
			for _, t := range r.newTags() {
				iam.AddTagCondition(c, "s3:requestobjecttag/", t.Key, t.Value)
				c["s3:requestobjecttagkeys"] = append(c["s3:requestobjecttagkeys"], t.Key)
			}
		case value == "":
		case strings.HasPrefix(name, "x-amz-object-lock-"):
			set("s3:"+strings.TrimPrefix(name, "x-amz-"), value)
		default:
			set("s3:"+name, value)
		}
	}
	if until := c["s3:object-lock-retain-until-date"]; until != nil {
		t, _ := lockTime(until[0])
		set("s3:object-lock-remaining-retention-days", strconv.FormatInt(int64(t.Sub(r.start)/(24*time.Hour)), 10))
	}
	if r.caller != nil {
		maps.Copy(c, r.caller.ConditionKeys(r.srv.cfg.Region))
	}
	r.signatureConditionKeys(c)
	return c
}

// effective returns a header, or the equivalent form field, as the handler interprets it. It uses the handler's own
// parsers. The result is "" if the header has no effect, or if the handler will refuse it.
func (r *request) effective(name string) string {
	var v string
	switch {
	case r.op.auth != byForm:
		v = r.header(name)
	case name == hdrACL:
		v = r.form["acl"]
	default:
		v = r.form[name]
	}
	switch name {
	case hdrAnnotationDirective:
		return cmp.Or(v, r.query.get(name))
	case hdrIfMatch, hdrIfNoneMatch, hdrObjectIfMatch:
		if r.op.name != "RenameObject" {
			return bareETag(v)
		}
		// A rename takes lists of ETags. Of the values of If-None-Match, only * keeps it from replacing an object.
		if c := r.readConditions(""); name == hdrIfMatch {
			return strings.Join(c.IfMatch, ",")
		} else if slices.Contains(c.IfNoneMatch, "*") {
			return "*"
		}
		return ""
	case hdrLockUntil:
		if v == "" {
			return ""
		} else if t, ok := lockTime(v); ok {
			return t.Format(time.RFC3339)
		}
		return ""
	case hdrCopySource:
		if bucket, key, _, err := r.copySource(); err == nil {
			return bucket + "/" + key
		}
		return ""
	case hdrTagging:
		// The header has no effect in a form, which has its own tagging field, or in a copy that keeps the source's
		// tags.
		if r.op.auth == byForm || r.op.name == "CopyObject" && r.header("x-amz-tagging-directive") != "REPLACE" {
			return ""
		}
	}
	return v
}

// newTags returns the tags that the request gives to a new object.
func (r *request) newTags() []tagging.Tag {
	if r.op.auth == byForm {
		return r.formTags
	}
	tags, _ := parseTagging(r.effective(hdrTagging)) // the handler returns the error
	return tags
}

// tlsVersion returns a TLS version as a number, which policies compare.
func tlsVersion(v uint16) string {
	switch v {
	case tls.VersionTLS12:
		return "1.2"
	case tls.VersionTLS13:
		return "1.3"
	}
	return "1.1" // or older, which the server does not support
}

func (r *request) signatureConditionKeys(c map[string][]string) {
	if !r.auth.Signed() {
		return
	}
	version, kind := "AWS4-HMAC-SHA256", "REST-HEADER"
	if r.verified.Version == 2 {
		version = "AWS"
	}
	switch {
	case r.verified.Presigned:
		kind = "REST-QUERY-STRING"
	case r.op.auth == byForm:
		kind = "POST"
	}
	c["s3:signatureversion"] = []string{version}
	c["s3:authtype"] = []string{kind}
	if !r.verified.Time.IsZero() {
		age := max(r.start.Sub(r.verified.Time), 0)
		c["s3:signatureage"] = []string{strconv.FormatInt(age.Milliseconds(), 10)}
	}
}

// identify sets the principal of r.
func (r *request) identify(who iam.Principal) {
	who.MarkUsed("s3", r.start)
	who.ContextKeys = conditionKeys{r}
	who.Owners, r.owners.Service = &r.owners, "s3"
	who.Budget, r.work.Client = &r.work, httpd.ClientOf(r.fctx)
	who.EndpointPolicy = r.origin.EndpointPolicy()
	r.who = who
}

// clientIP returns the address that logs and events show, which is the private one behind a VPC endpoint.
func (r *request) clientIP() netip.Addr {
	if guest := r.origin.VPCClient(); guest != nil {
		return guest.Private
	}
	return r.origin.IP()
}

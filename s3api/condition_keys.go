package s3api

import (
	"crypto/tls"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/iam"
)

// headerKeys maps the headers that policies can use to their condition keys.
var headerKeys = map[string]string{
	"user-agent":                                      "aws:useragent",
	"referer":                                         "aws:referer",
	"if-match":                                        "s3:if-match",
	"if-none-match":                                   "s3:if-none-match",
	"x-amz-object-annotation-directive":               "s3:x-amz-object-annotation-directive",
	"x-amz-object-if-match":                           "s3:x-amz-object-if-match",
	"x-amz-object-lock-event-hold":                    "s3:object-lock-event-hold",
	"x-amz-object-lock-mode":                          "s3:object-lock-mode",
	"x-amz-object-lock-legal-hold":                    "s3:object-lock-legal-hold",
	"x-amz-object-lock-retain-until-date":             "s3:object-lock-retain-until-date",
	"x-amz-acl":                                       "s3:x-amz-acl",
	"x-amz-bucket-namespace":                          "s3:x-amz-bucket-namespace",
	"x-amz-content-sha256":                            "s3:x-amz-content-sha256",
	"x-amz-grant-full-control":                        "s3:x-amz-grant-full-control",
	"x-amz-grant-read":                                "s3:x-amz-grant-read",
	"x-amz-grant-read-acp":                            "s3:x-amz-grant-read-acp",
	"x-amz-grant-write":                               "s3:x-amz-grant-write",
	"x-amz-grant-write-acp":                           "s3:x-amz-grant-write-acp",
	"x-amz-metadata-directive":                        "s3:x-amz-metadata-directive",
	"x-amz-object-ownership":                          "s3:x-amz-object-ownership",
	"x-amz-server-side-encryption":                    "s3:x-amz-server-side-encryption",
	"x-amz-server-side-encryption-aws-kms-key-id":     "s3:x-amz-server-side-encryption-aws-kms-key-id",
	"x-amz-server-side-encryption-customer-algorithm": "s3:x-amz-server-side-encryption-customer-algorithm",
	"x-amz-storage-class":                             "s3:x-amz-storage-class",
	"x-amz-website-redirect-location":                 "s3:x-amz-website-redirect-location",
}

// conditionKeys provides the condition keys of a request. It is the Facts of its principal.
type conditionKeys struct{ r *request }

var _ iam.Facts = conditionKeys{}

// Origin returns the client address, the ID of the request and that of the server.
func (f conditionKeys) Origin() (address, request, host string) {
	return f.r.origin.IP().String(), f.r.id, f.r.srv.ids.hostID
}

// Conditions returns the condition keys that follow from the request itself.
func (f conditionKeys) Conditions() map[string][]string {
	r := f.r
	c := make(map[string][]string, 24)
	for i := range r.headers {
		h := &r.headers[i]
		key, ok := headerKeys[strings.ToLower(h.Name)]
		if ok && c[key] == nil && r.usesHeader(key) {
			c[key] = []string{h.Value}
		}
	}
	c["aws:sourceip"] = []string{r.origin.IP().String()}
	c["aws:securetransport"] = []string{strconv.FormatBool(r.origin.Secure)}
	if t := r.origin.TLS(); t != nil {
		c["s3:tlsversion"] = []string{tlsVersion(t.Version)}
	}
	switch r.op.name {
	case "PutObject", "PostObject", "CopyObject", "CompleteMultipartUpload", "RenameObject":
		c["s3:objectcreationoperation"] = []string{"true"}
	case "CreateMultipartUpload", "UploadPart", "UploadPartCopy":
		c["s3:objectcreationoperation"] = []string{"false"}
	}
	c["aws:requestedregion"] = []string{r.srv.cfg.Region}
	if r.op.auth == byForm {
		r.formConditionKeys(c)
	} else {
		r.copyConditionKeys(c)
		r.tagConditionKeys(c)
	}
	r.signatureConditionKeys(c)
	return c
}

// usesHeader reports whether the operation uses the header of a condition key. A header without effect must not satisfy
// a policy.
func (r *request) usesHeader(key string) bool {
	switch key {
	case "aws:useragent", "aws:referer":
		return true
	case "s3:if-match", "s3:if-none-match", "s3:x-amz-content-sha256", "s3:x-amz-object-if-match",
		"s3:x-amz-server-side-encryption-customer-algorithm":
		return r.op.auth != byForm
	}
	return r.createsResource()
}

// createsResource reports whether the headers of the operation determine how an object, a bucket or an access control
// list is created. This includes operations on the parts of an upload.
func (r *request) createsResource() bool {
	switch r.op.name {
	case "PutObject", "CopyObject", "CreateMultipartUpload", "UploadPart", "UploadPartCopy", "CompleteMultipartUpload",
		"CreateBucket", "PutObjectAcl", "PutBucketAcl":
		return true
	}
	return false
}

// tlsVersion returns a version of TLS as a number, which policies compare.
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
	if until, ok := c["s3:object-lock-retain-until-date"]; ok {
		if t, err := time.Parse(time.RFC3339, until[0]); err == nil {
			days := int64(t.Sub(r.start) / (24 * time.Hour))
			c["s3:object-lock-remaining-retention-days"] = []string{strconv.FormatInt(days, 10)}
		}
	}
}

// copyConditionKeys adds the source of a copy, in the form bucket/key that policies use.
func (r *request) copyConditionKeys(c map[string][]string) {
	v := r.header("x-amz-copy-source")
	if v == "" {
		return
	}
	v, _, _ = strings.Cut(v, "?versionId=")
	if plain, err := url.PathUnescape(v); err == nil {
		v = plain
	}
	c["s3:x-amz-copy-source"] = []string{strings.TrimPrefix(v, "/")}
}

// formKeys are the fields of a POST form with the meaning of the headers of the same name.
var formKeys = [...]string{hdrLockMode, hdrLockHold, hdrLockUntil, "x-amz-server-side-encryption",
	"x-amz-server-side-encryption-aws-kms-key-id", "x-amz-server-side-encryption-customer-algorithm",
	"x-amz-storage-class", "x-amz-website-redirect-location"}

// formConditionKeys adds the condition keys that follow from the fields of a POST form. Other fields, and the headers
// of the request, do not affect the object.
func (r *request) formConditionKeys(c map[string][]string) {
	for _, name := range formKeys {
		if v, ok := r.form[name]; ok {
			c[headerKeys[name]] = []string{v}
		}
	}
	if v, ok := r.form["acl"]; ok {
		c["s3:x-amz-acl"] = []string{v}
	}
	for _, t := range r.formTags {
		iam.AddTagCondition(c, "s3:requestobjecttag/", t.Key, t.Value)
		c["s3:requestobjecttagkeys"] = append(c["s3:requestobjecttagkeys"], t.Key)
	}
}

// tagConditionKeys adds the tags of the new object.
func (r *request) tagConditionKeys(c map[string][]string) {
	v := r.header("x-amz-tagging")
	if v == "" || !r.createsResource() ||
		r.op.name == "CopyObject" && !strings.EqualFold(r.header("x-amz-tagging-directive"), "REPLACE") {
		return
	}
	tags, err := url.ParseQuery(v)
	if err != nil {
		return // the operation returns the error
	}
	for name, values := range tags {
		iam.AddTagCondition(c, "s3:requestobjecttag/", name, values[0])
		c["s3:requestobjecttagkeys"] = append(c["s3:requestobjecttagkeys"], name)
	}
}

// identify sets the principal of r.
func (r *request) identify(who iam.Principal) {
	who.MarkUsed("s3", r.start)
	who.Facts = conditionKeys{r}
	who.Owners, r.owners.Service = &r.owners, "s3"
	r.who = who
}

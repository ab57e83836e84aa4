package sigv4

import (
	"crypto/subtle"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
	"time"
)

// parseHeaderV2 reads "AWS key:signature".
func (v *Verifier) parseHeaderV2(r *Request, a *Auth, rest string) *Error {
	if e := v.refuseV2(); e != nil {
		return e
	}
	a.Scheme = V2Header
	key, sig, ok := strings.Cut(strings.Trim(rest, " \t"), ":")
	if !ok || key == "" || sig == "" || len(key) > 256 {
		return refuse(InvalidArgument, "AWS authorization header is invalid.  Expected AwsAccessKeyId:signature").
			with("ArgumentName", "Authorization").with("ArgumentValue", clip("AWS "+rest))
	}
	a.AccessKeyID, a.signature = key, sig
	t, sent, ok := requestTime(r)
	if !ok {
		return noDate()
	}
	a.time = t
	if tooSkewed(t, r.Now) {
		return skewed(clip(sent), r.Now)
	}
	a.SecurityToken, _ = r.header("x-amz-security-token")
	return v.bodyOfV2(r, a)
}

// parsePresignedV2 reads AWSAccessKeyId, Expires and Signature.
func (v *Verifier) parsePresignedV2(r *Request, a *Auth) *Error {
	if e := v.refuseV2(); e != nil {
		return e
	}
	a.Scheme = V2Presigned
	var expires string
	a.AccessKeyID, _ = r.param("AWSAccessKeyId")
	a.signature, _ = r.param("Signature")
	expires, _ = r.param("Expires")
	if a.AccessKeyID == "" || a.signature == "" || expires == "" || len(a.AccessKeyID) > 256 {
		return refuse(AccessDenied,
			"Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters")
	}
	a.timestamp = expires
	seconds, err := strconv.ParseInt(expires, 10, 64)
	if err != nil || seconds < 0 || seconds > 1<<40 {
		return refuse(AccessDenied, "Invalid date (should be seconds since epoch): %s", clip(expires))
	}
	a.expires = time.Unix(seconds, 0).UTC()
	if r.Now.After(a.expires) {
		return expired(a.expires, r.Now, "")
	}
	a.SecurityToken, _ = r.param("x-amz-security-token")
	if a.SecurityToken == "" {
		a.SecurityToken, _ = r.header("x-amz-security-token")
	}
	return v.bodyOfV2(r, a)
}

// bodyOfV2 decides how the body is read. V2 does not sign the body, but clients may still use chunked framing.
func (v *Verifier) bodyOfV2(r *Request, a *Auth) *Error {
	a.bodyHash = UnsignedPayload
	hash, ok := r.header("x-amz-content-sha256")
	if !ok {
		return nil
	}
	if e := checkPayloadHash(hash); e != nil {
		return e
	}
	if hash == StreamingSigned || hash == StreamingSignedTrailer {
		return refuse(InvalidArgument, "x-amz-content-sha256 names chunk signatures, which need signature version 4")
	}
	a.bodyHash = hash
	return nil
}

// verifyV2 verifies an S3 Version 2 (HMAC-SHA1) signature, also trying the variants that known clients produce.
func (v *Verifier) verifyV2(r *Request, a *Auth, secret string) (Verified, error) {
	// Headers from index sent onward will be those taken from the query.
	sent := len(r.Headers)
	if a.Scheme == V2Presigned {
		r = r.withPromoted()
	}
	if ambiguousV2(r, sent) {
		return Verified{}, mismatch(a, "", stringToSignV2(r, a, regular))
	}
	var possible variant
	for i := range r.Query {
		if !r.Query[i].Bare && r.Query[i].Value == "" {
			possible |= noEqualSign
		}
	}
	if _, both := r.header("x-amz-date"); both && a.Scheme == V2Header {
		if d, _ := r.header("date"); d != "" {
			possible |= dateAndAmz
		}
	}
	if strings.Contains(r.RawPath, "%2F") || strings.Contains(r.RawPath, "%2f") {
		possible |= slashDecoded
	}
	if bucketOnly(r) {
		possible |= bucketSlash
	}
	// A variant is a bit set of deviations. Try every subset of possible, starting with none.
	for va := regular; va <= possible; va++ {
		if va&^possible == 0 && v2Matches(hmacSHA1, secret, stringToSignV2(r, a, va), a.signature) {
			return verifiedV2(a), nil
		}
	}
	return Verified{}, mismatch(a, "", stringToSignV2(r, a, regular))
}

func v2Matches(h hashName, secret, toSign, signature string) bool {
	want := base64.StdEncoding.EncodeToString(h.sum(secret, toSign))
	return subtle.ConstantTimeCompare([]byte(want), []byte(signature)) == 1
}

func verifiedV2(a *Auth) Verified {
	return Verified{
		AccessKeyID:   strings.Clone(a.AccessKeyID),
		Scheme:        a.Scheme,
		Version:       2,
		Presigned:     a.Scheme == V2Presigned,
		Time:          a.time,
		Expires:       a.expires,
		SeedSignature: strings.Clone(a.signature),
		PayloadHash:   ownHash(a.bodyHash),
	}
}

// stringToSignV2 builds S3's Version 2 string to sign: method, three standard headers, the x-amz-* headers and the
// resource.
func stringToSignV2(r *Request, a *Auth, v variant) string {
	var b []byte
	b = append(b, r.Method...)
	b = append(b, '\n')
	b = append(b, standardHeaderV2(r, "content-md5")...)
	b = append(b, '\n')
	b = append(b, standardHeaderV2(r, "content-type")...)
	b = append(b, '\n')
	if a.Scheme == V2Presigned {
		b = append(b, a.timestamp...)
	} else if _, amz := r.header("x-amz-date"); !amz || v&dateAndAmz != 0 {
		date, _ := r.header("date")
		b = append(b, strings.Trim(date, " \t")...)
	}
	b = append(b, '\n')
	b = appendAmzHeadersV2(b, r)
	return string(appendResourceV2(b, r, v))
}

// standardHeaderV2 returns the trimmed value of Content-MD5 or Content-Type for the string to sign.
func standardHeaderV2(r *Request, lower string) string {
	value, _ := r.header(lower)
	return strings.Trim(value, " \t")
}

// withPromoted returns r with additional headers: the parameters of a presigned URL that stand for headers. botocore
// moves those headers into the query.
func (r *Request) withPromoted() *Request {
	all := *r
	all.Headers = slices.Clip(r.Headers)
	for _, p := range r.Query {
		if hasPrefixLower(p.Name, "x-amz-") || equalLower(p.Name, "content-md5") || equalLower(p.Name, "content-type") {
			all.Headers = Join(all.Headers, len(r.Headers), Field{p.Name, p.Value})
		}
	}
	return &all
}

// Join adds the field f to headers. If a field of the same name exists, f's value is appended to it after a comma,
// which is how signatures represent a repeated header. The exception is a field whose index is below fixed: such a
// field is complete, and f is dropped.
func Join(headers []Field, fixed int, f Field) []Field {
	for i := range headers {
		if len(headers[i].Name) != len(f.Name) || !strings.EqualFold(headers[i].Name, f.Name) {
			continue
		}
		if i >= fixed {
			headers[i].Value += "," + f.Value
		}
		return headers
	}
	return append(headers, f)
}

// ambiguousV2 reports whether another request could have the same string to sign as r. That is possible because Version
// 2 writes decoded names and values without marking where they end.
func ambiguousV2(r *Request, sent int) bool {
	for _, h := range r.Headers[sent:] { // only headers from the query can contain such bytes
		if strings.ContainsAny(h.Value, "\r\n") || strings.ContainsAny(h.Name, ":\r\n") {
			return true
		}
	}
	for _, p := range r.Query {
		if !SignedByV2(p.Name) {
			continue
		}
		_, rest, more := strings.Cut(p.Value, "&")
		for more {
			var item string
			item, rest, more = strings.Cut(rest, "&")
			if name, _, _ := strings.Cut(item, "="); SignedByV2(name) {
				return true
			}
		}
	}
	return false
}

// appendAmzHeadersV2 writes the x-amz-* headers sorted, one a line.
func appendAmzHeadersV2(b []byte, r *Request) []byte {
	var amz []Field
next:
	for _, f := range r.Headers {
		if !hasPrefixLower(f.Name, "x-amz-") {
			continue
		}
		name, value := strings.ToLower(f.Name), strings.Trim(f.Value, " \t")
		for i := range amz {
			if amz[i].Name == name {
				amz[i].Value += "," + value
				continue next
			}
		}
		amz = append(amz, Field{name, value})
	}
	slices.SortFunc(amz, func(x, y Field) int { return strings.Compare(x.Name, y.Name) })
	for _, f := range amz {
		b = append(b, f.Name...)
		b = append(b, ':')
		b = append(b, f.Value...)
		b = append(b, '\n')
	}
	return b
}

// appendResourceV2 writes the bucket (of a virtual host), the path as sent and the sub-resources, sorted.
func appendResourceV2(b []byte, r *Request, v variant) []byte {
	if r.HostBucket != "" {
		b = append(b, '/')
		b = append(b, r.HostBucket...)
	}
	path := r.RawPath
	if path == "" {
		path = "/"
	}
	if v&slashDecoded != 0 {
		path = strings.NewReplacer("%2F", "/", "%2f", "/").Replace(path)
	}
	b = append(b, path...)
	if v&bucketSlash != 0 {
		b = append(b, '/')
	}
	var subs []Param
	for _, p := range r.Query {
		if SignedByV2(p.Name) {
			p.Bare = p.Bare || p.Value == "" && v&noEqualSign != 0
			subs = append(subs, p)
		}
	}
	slices.SortStableFunc(subs, func(x, y Param) int { return strings.Compare(x.Name, y.Name) })
	for i, s := range subs {
		if i == 0 {
			b = append(b, '?')
		} else {
			b = append(b, '&')
		}
		b = append(b, s.Name...)
		if !s.Bare {
			b = append(b, '=')
			b = append(b, s.Value...)
		}
	}
	return b
}

// bucketOnly reports whether the path names a bucket and nothing else, without the slash that some clients sign.
func bucketOnly(r *Request) bool {
	return r.HostBucket == "" && len(r.RawPath) > 1 && strings.LastIndexByte(r.RawPath, '/') == 0
}

// SignedByV2 reports whether Version 2 signs a query parameter, according to the list that S3 and botocore share.
// Anybody who has a signed URL can add, change or remove all other parameters.
func SignedByV2(name string) bool {
	switch name {
	case "accelerate", "acl", "analytics", "cors", "defaultObjectAcl", "delete", "inventory", "lifecycle", "location",
		"logging", "metrics", "notification", "object-lock", "partNumber", "policy", "replication", "requestPayment",
		"response-cache-control", "response-content-disposition", "response-content-encoding",
		"response-content-language", "response-content-type", "response-expires", "restore", "select", "select-type",
		"storageClass", "tagging", "torrent", "uploadId", "uploads", "versionId", "versioning", "versions", "website":
		return true
	}
	return false
}

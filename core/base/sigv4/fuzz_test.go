package sigv4_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
)

// FuzzParse checks that parsing and verifying an arbitrary request neither panics nor accepts the request.
func FuzzParse(f *testing.F) {
	good := "AWS4-HMAC-SHA256 Credential=" + v4Scope + ", SignedHeaders=" + v4Signed + ", Signature=" + zeroSig
	f.Add("GET", "/b/k", "", "localhost", good, "20260301T120000Z", "x-amz-meta-a", "v", "", byte(0))
	f.Add("GET", "/b//../%2F", query(), "h", "", "", "", "", "", byte(1))
	f.Add("PUT", "/b", "acl&AWSAccessKeyId=A&Signature=b&Expires=1999999999", "h", "", "", "", "", "", byte(0))
	f.Add("GET", "", "delete=", "h", "AWS AKID:sig", "Sun, 01 Mar 2026 12:00:00 GMT", "date", "x", "", byte(0))
	f.Add("POST", "/services/Cloud", "", "h:1", "", "", "", "",
		"SignatureVersion=2&SignatureMethod=HmacSHA1&AWSAccessKeyId=A&Signature=x&Timestamp=2026-03-01T12:00:00Z",
		byte(1))
	f.Fuzz(func(t *testing.T, method, path, query, host, auth, date, name, value, form string, mode byte) {
		v := mustVerifier(t, sigv4.Config{Protocol: sigv4.Protocol(mode & 1)})
		r := sigv4.Request{
			Method: method, RawPath: path, Query: params(query), Host: host, Form: form,
			Now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), HostBucket: "b",
		}
		for _, h := range []sigv4.Field{
			{"Authorization", auth}, {"X-Amz-Date", date}, {name, value},
			{"X-Amz-Content-Sha256", sigv4.UnsignedPayload},
		} {
			if h.Value != "" {
				r.Headers = append(r.Headers, h)
			}
		}
		if mode&2 != 0 {
			r.BodySHA256 = sigv4.EmptySHA256
		}
		a, err := v.Parse(&r)
		if err == nil {
			_, err = v.Verify(&r, &a, "a secret nobody knows")
		}
		if err == nil {
			t.Fatalf("accepted: %+v", a)
		}
		if errs.KindOf(err) == errs.Internal || reason(err) == "" {
			t.Fatalf("not a refusal: %v", err)
		}
		p, err := v.ParsePost(func(field string) string {
			return map[string]string{
				"policy": path, "x-amz-credential": query, "x-amz-signature": value, "x-amz-date": date,
				"x-amz-algorithm": auth, "awsaccesskeyid": name, "signature": form,
			}[field]
		}, r.Now)
		if err == nil && p.Signed() {
			if _, err = v.Verify(nil, &p, "a secret nobody knows"); err == nil {
				t.Fatalf("form accepted: %+v", p)
			}
		}
	})
}

// referenceCanonical builds S3's canonical request the slow and obvious way.
func referenceCanonical(r *sigv4.Request, query string, signed []string, payload string) string {
	const safe = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"
	encode := func(b []byte, keep string) string {
		out := ""
		for _, c := range b {
			if strings.IndexByte(safe+keep, c) >= 0 {
				out += string(rune(c))
			} else {
				out += fmt.Sprintf("%%%02X", c)
			}
		}
		return out
	}
	decode := func(s string, plus bool) (out []byte) {
		for i := 0; i < len(s); i++ {
			var c byte
			if s[i] == '%' && i+2 < len(s) {
				if n, err := fmt.Sscanf(s[i+1:i+3], "%02x", &c); n == 1 && err == nil &&
					strings.Trim(s[i+1:i+3], "0123456789abcdefABCDEF") == "" {
					out = append(out, c)
					i += 2
					continue
				}
			}
			if plus && s[i] == '+' {
				out = append(out, ' ')
			} else {
				out = append(out, s[i])
			}
		}
		return out
	}
	// An escaped slash is a part of a segment: hide it from the split.
	path := r.RawPath
	if path == "" {
		path = "/"
	}
	segments := strings.Split(path, "/")
	for i, s := range segments {
		segments[i] = encode(decode(s, false), "")
	}
	var list []string
	for _, item := range strings.Split(query, "&") {
		if item != "" {
			k, v, _ := strings.Cut(item, "=")
			list = append(list, encode(decode(k, true), "")+"\x00"+encode(decode(v, true), ""))
		}
	}
	sort.Strings(list)
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s\n%s\n%s\n", r.Method, strings.Join(segments, "/"),
		strings.ReplaceAll(strings.Join(list, "&"), "\x00", "="))
	for _, name := range signed {
		var values []string
		if name == "host" {
			values = []string{r.Host}
		}
		for _, h := range r.Headers {
			if strings.ToLower(h.Name) == name && name != "host" {
				values = append(values, h.Value)
			}
		}
		for i, v := range values {
			values[i] = strings.Join(strings.FieldsFunc(v, func(r rune) bool { return r == ' ' || r == '\t' }), " ")
		}
		fmt.Fprintf(&b, "%s:%s\n", name, strings.Join(values, ","))
	}
	fmt.Fprintf(&b, "\n%s\n%s", strings.Join(signed, ";"), payload)
	return b.String()
}

// FuzzCanonical checks that a request verifies if it was signed with the result of referenceCanonical.
func FuzzCanonical(f *testing.F) {
	f.Add("/b/k", "a=b&c", "v", "w")
	f.Add("/b//%2f/./../+%zz%", "+=%20&&=x&a=%&a=1&b", " a  b ", "\t")
	f.Add("", "x=é&%41=1&A=0", "é", "")
	f.Fuzz(func(t *testing.T, path, query, v1, v2 string) {
		if strings.Contains(query, "X-Amz-") ||
			strings.Contains(query, "%") && strings.Contains(strings.ToLower(query), "mz") ||
			strings.Contains(query, "Signature") || strings.Contains(query, "AWSAccessKeyId") ||
			strings.Contains(query, "%") && len(query) > 40 {
			return // would be another kind of signature
		}
		r := sigv4.Request{Method: "GET", RawPath: path, Query: params(query), Host: "h:9000",
			Now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC),
			Headers: []sigv4.Field{
				{"X-Amz-Meta-A", v1}, {"x-amz-meta-a", v2}, {"X-Amz-Date", "20260301T120000Z"},
				{"x-amz-content-sha256", sigv4.UnsignedPayload},
			}}
		signed := []string{"host", "x-amz-content-sha256", "x-amz-date", "x-amz-meta-a"}
		want := referenceCanonical(&r, query, signed, sigv4.UnsignedPayload)
		key := sigv4.DeriveKey("secret", "20260301", "us-east-1", "s3")
		mac := sigv4.HMAC(&key, fmt.Appendf(nil,
			"AWS4-HMAC-SHA256\n20260301T120000Z\n20260301/us-east-1/s3/aws4_request\n%x", sha256.Sum256([]byte(want))))
		r.Headers = append(r.Headers, sigv4.Field{
			Name: "Authorization", Value: "AWS4-HMAC-SHA256 Credential=" + v4Scope + ", SignedHeaders=" +
				strings.Join(signed, ";") + fmt.Sprintf(", Signature=%x", mac),
		})
		if _, err := verify(mustVerifier(t, sigv4.Config{}), &r, "secret"); err != nil {
			t.Fatalf("%v\ngot\n%s\nwant\n%s", err, detail(err, "CanonicalRequest"), want)
		}
	})
}

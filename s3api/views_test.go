package s3api_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"mime/multipart"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/s3api"
)

// operations is an observer that keeps the last event.
type operations struct{ events chan awshttp.Event }

func watchOperations() (operations, option) {
	o := operations{make(chan awshttp.Event, 1)}
	return o, func(c *s3api.Config) { c.Observer = o }
}

func (o operations) Observe(e *awshttp.Event) {
	select {
	case <-o.events: // not needed by the test
	default:
	}
	o.events <- *e
}

// of returns the event of a request. Only one request may run at a time.
func (o operations) of(a response) awshttp.Event {
	for e := range o.events {
		if e.RequestID == a.header.Get("x-amz-request-id") {
			return e
		}
	}
	return awshttp.Event{}
}

// FuzzSignedQuery signs a URL and sends another one with this signature. If the server accepts it, the operation and
// the response must be those of the signed URL. So the signature and the router must interpret the query in the same
// way, including the escaping, order, case and number of parameters.
func FuzzSignedQuery(f *testing.F) {
	watch, observed := watchOperations()
	s := start(f, observed)
	s.bucket("bkt")
	s.do("PUT", "/bkt?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	old := s.do("PUT", "/bkt/key", "old").header.Get("x-amz-version-id")
	s.do("PUT", "/bkt/key", "newer")
	s.do("PUT", "/bkt/key?tagging", "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>")
	upload := element(s.do("POST", "/bkt/key?uploads", "").body, "UploadId")
	s.do("PUT", "/bkt/key?partNumber=1&uploadId="+upload, "part")
	for _, seed := range [][2]string{
		{"", "%76ersionId=OLD"},
		{"", "%61cl"},
		{"", "%74agging="},
		{"acl", "ACL"},
		{"versionId=OLD", "versionId=OLD&versionId=x"},
		{"versionId=OLD&versionId=x", "versionId=x&versionId=OLD"},
		{"versionId=OLD", "versionid=OLD"},
		{"versionId=OLD", "%2576ersionId=OLD"},
		{"versionId=OLD", "versionId=%4fLD"},
		{"versionId=OLD", "a=;versionId=OLD"},
		{"versionId=OLD", "&&=&versionId=OLD"},
		{"response-content-type=a+b", "response-content-type=a%20b"},
		{"response-content-type=a%2Bb", "response-content-type=a+b"},
		{"response-content-type=a&versionId=OLD", "response-content-type=a%26versionId=OLD"},
		{"tagging&x=%00", "tagging=&x=%00"},
		{"uploads", "uploads="},
		{"partNumber=1", "%70artNumber=1"},
		{"x-amz-checksum-mode=ENABLED", "x-amz-checksum-mode=x"},
		{"attributes&x-amz-object-attributes=ETag", "attributes&x-amz-object-attributes=ObjectSize"},
		{"retention", ""},
		{"uploadId=UPLOAD", "uploadId=UPLOAD&part&partNumber=1"},
		{"part&partNumber=1&uploadId=UPLOAD", "partNumber=1&uploadId=UPLOAD"},
		{"=x", "=y"},
	} {
		for kind := range byte(4) {
			f.Add(kind, seed[0], seed[1])
		}
	}
	ask := func(t *testing.T, target string) (response, string) {
		a := s.of(t).anonymous("GET", target, "")
		return a, watch.of(a).Operation
	}
	f.Fuzz(func(t *testing.T, kind byte, signed, sent string) {
		for _, q := range []string{signed, sent} {
			decoded := strings.ToLower(unescapeAll(q))
			if strings.ContainsFunc(q, func(c rune) bool { return c <= ' ' || c == '#' || c == 0x7f }) ||
				len(q) > 1000 || strings.Contains(decoded, "signature") || strings.Contains(decoded, "awsaccess") ||
				strings.Contains(decoded, "expires") ||
				strings.Contains(decoded, "x-amz-") && strings.Contains(decoded, "alg") ||
				strings.Contains(decoded, "x-amz-cred") ||
				strings.Contains(decoded, "x-amz-date") || strings.Contains(decoded, "action=") {
				return // the signature itself was changed
			}
		}
		ids := strings.NewReplacer("OLD", old, "UPLOAD", upload)
		signed, sent = ids.Replace(signed), ids.Replace(sent)
		path := []string{"/bkt/key", "/bkt"}[kind>>1&1]
		signature := presignV2("GET", path+"?"+signed)
		if kind&1 != 0 {
			signature = s.presignV4("GET", path+"?"+signed)
		}
		got, gotOp := ask(t, path+"?"+sent+"&"+signature)
		if code := got.code(); got.status == 403 || gotOp == "Unknown" || code == "InvalidRequest" ||
			code == "InvalidArgument" || code == "AuthorizationQueryParametersError" {
			return // the server refused the request
		}
		want, wantOp := ask(t, path+"?"+signed+"&"+signature)
		if strings.Contains(want.body, "Please use AWS4-HMAC-SHA256") || wantOp == "Unknown" ||
			kind&1 == 0 && want.code() == "InvalidArgument" {
			return // no such URL can have been signed; Version 2 does not sign unknown parameters
		}
		if kind&3 == 2 && strings.HasPrefix(gotOp, "ListObjects") && strings.HasPrefix(wantOp, "ListObjects") {
			return // Version 2 does not sign the parameters that select a part of a listing
		}
		if got.status != want.status || got.code() != want.code() || gotOp != wantOp ||
			got.code() == "" && got.body != want.body ||
			got.header.Get("Content-Type") != want.header.Get("Content-Type") ||
			got.header.Get("x-amz-version-id") != want.header.Get("x-amz-version-id") {
			t.Errorf("GET %s signed as %q and sent as %q\ngot  %s %d %.300s\nwant %s %d %.300s", path, signed, sent,
				gotOp, got.status, got.body, wantOp, want.status, want.body)
		}
	})
}

// unescapeAll removes all levels of escaping.
func unescapeAll(s string) string {
	for range 5 {
		next, err := url.PathUnescape(s)
		if err != nil || next == s {
			return s
		}
		s = next
	}
	return s
}

// FuzzSignedForm sends a form with an additional field that its policy does not contain, before or after the other
// fields. If the server accepts it, the object must be exactly as the policy says.
func FuzzSignedForm(f *testing.F) {
	watch, observed := watchOperations()
	s := start(f, observed)
	s.bucket("bkt")
	s.bucket("other")
	for _, seed := range [][3]string{
		{"key", "stolen", "f"}, {"KEY", "stolen", "f"}, {"Key", "up/../stolen", "f"}, {"x-amz-meta-a", "2", "f"},
		{"X-Amz-Meta-A", "2", "f"}, {"x-amz-meta-b", "1", ""}, {"bucket", "other", "f"}, {"acl", "public-read", "f"},
		{"x-ignore-a", "1", "${filename}"}, {"policy", "", "f"}, {"Content-Type", "text/html", "f"},
		{"content-type ", "text/html", "f"}, {"%6bey", "stolen", "f"}, {"", "x", "f"},
		{"x-amz-storage-class", "GLACIER", "f"}, {"tagging", "<Tagging><TagSet/></Tagging>", "f"},
		{"redirect", "http://x", "f"},
	} {
		f.Add(seed[0], seed[1], seed[2], true)
		f.Add(seed[0], seed[1], seed[2], false)
	}
	f.Fuzz(func(t *testing.T, name, value, filename string, first bool) {
		if len(name)+len(value)+len(filename) > 2000 {
			return
		}
		policy := base64.StdEncoding.EncodeToString(fmt.Appendf(nil,
			`{"expiration": %q, "conditions": [{"bucket": "bkt"}, ["starts-with", "$key", "up/"], {"x-amz-meta-a": "1"}, {"content-type": "text/plain"}]}`,
			time.Now().Add(time.Minute).UTC().Format(time.RFC3339)))
		fields := [][2]string{{"key", "up/${filename}"}, {"x-amz-meta-a", "1"}, {"Content-Type", "text/plain"},
			{"AWSAccessKeyId", testKeyID}, {"policy", policy}, {"signature", signV2(policy)}}
		if first {
			fields = slices.Insert(fields, 0, [2]string{name, value})
		} else {
			fields = append(fields, [2]string{name, value})
		}
		var body bytes.Buffer
		w := multipart.NewWriter(&body)
		for _, field := range fields {
			_ = w.WriteField(field[0], field[1])
		}
		part, _ := w.CreateFormFile("file", filename)
		_, _ = part.Write([]byte("content"))
		_ = w.Close()
		a := s.of(t).anonymous("POST", "/bkt", body.String(), "Content-Type: "+w.FormDataContentType())
		if a.status >= 300 {
			return
		}
		created := watch.of(a)
		if created.Bucket != "bkt" || !strings.HasPrefix(created.Key, "up/") {
			t.Fatalf("field %q=%q created %s/%s, want a key below bkt/up/", name, value, created.Bucket, created.Key)
		}
		o := s.of(t).do("HEAD", "/bkt/"+strings.ReplaceAll(reencode(created.Key), "%2F", "/"), "")
		var meta []string
		for h := range o.header {
			if strings.HasPrefix(strings.ToLower(h), "x-amz-meta-") {
				meta = append(meta, h+"="+o.header.Get(h))
			}
		}
		if o.status != 200 || len(meta) != 1 || o.header.Get("x-amz-meta-a") != "1" ||
			o.header.Get("Content-Type") != "text/plain" ||
			o.header.Get("x-amz-storage-class") != "" || o.header.Get("x-amz-tagging-count") != "" {
			t.Errorf("field %q=%q (first: %v) created an object with HEAD response %d %v, want only what the policy "+
				"allows", name, value, first, o.status, o.header)
		}
	})
}

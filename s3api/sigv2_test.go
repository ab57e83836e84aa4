package s3api_test

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/s3api"
)

func signV2(s string) string {
	h := hmac.New(sha1.New, []byte(testSecret))
	h.Write([]byte(s))
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

func TestSignatureV2(t *testing.T) {
	f := start(t)
	f.bucket("old")
	date := time.Now().UTC().Format("Mon, 02 Jan 2006 15:04:05 GMT")
	auth := "Authorization: AWS " + testKeyID + ":" + signV2("PUT\n\ntext/plain\n"+date+"\nx-amz-meta-a:b\n/old/dir/k")
	a := f.anonymous("PUT", "/old/dir/k", "content", "Date: "+date, "Content-Type: text/plain", "x-amz-meta-a: b", auth)
	if a.status != 200 {
		t.Fatalf("Version 2 signature in the header: %d %s, want 200", a.status, a.body)
	}
	expires := time.Now().Add(time.Minute).Unix()
	target := fmt.Sprintf("/old/dir/k?AWSAccessKeyId=%s&Expires=%d&Signature=%s", testKeyID, expires,
		url.QueryEscape(signV2(fmt.Sprintf("GET\n\n\n%d\n/old/dir/k", expires))))
	if a := f.anonymous("GET", target, ""); a.body != "content" || a.header.Get("x-amz-meta-a") != "b" {
		t.Errorf("presigned: %d %s, want the object with its metadata", a.status, a.body)
	}
	if a := f.anonymous("GET", target+"x", ""); a.code() != "SignatureDoesNotMatch" {
		t.Errorf("tampered: %d %s, want SignatureDoesNotMatch", a.status, a.body)
	}
	strict := start(t, func(c *s3api.Config) { c.DisableV2 = true })
	if a := strict.anonymous("GET", target, ""); a.code() != "InvalidRequest" {
		t.Errorf("Version 2 disabled: %d %s, want InvalidRequest", a.status, a.body)
	}
}

// Clients presign URLs without contacting the server, so Version 2 URLs also exist for operations that the server
// refuses with Version 2.
func TestSignatureV2URLDeletesNoBucket(t *testing.T) {
	f := start(t)
	f.bucket("bkt")
	for _, sub := range []string{"publicAccessBlock", "encryption", "ownershipControls"} {
		if a := f.anonymous("DELETE", "/bkt?"+presignV2("DELETE", "/bkt?"+sub), ""); a.code() != "InvalidRequest" {
			t.Errorf("DELETE by a URL for ?%s, without that parameter: %d %s; want InvalidRequest", sub, a.status,
				a.body)
		}
	}
	date := time.Now().UTC().Format(http.TimeFormat)
	auth := "Authorization: AWS " + testKeyID + ":" + signV2("DELETE\n\n\n"+date+"\n/bkt")
	if a := f.anonymous("DELETE", "/bkt", "", "Date: "+date, auth); a.status != 204 {
		t.Errorf("DeleteBucket signed in the header: %d %s; want 204", a.status, a.body)
	}
}

// presignV2 presigns a URL with Signature Version 2 like botocore (auth.py, HmacV1QueryAuth). It signs the decoded
// sub-resources in botocore's list, and treats x-amz-* parameters like headers.
func presignV2(method, target string) string {
	path, query, _ := strings.Cut(target, "?")
	expires := strconv.FormatInt(time.Now().Add(time.Minute).Unix(), 10)
	var subs, amz []string
	for item := range strings.SplitSeq(query, "&") {
		name, value, has := strings.Cut(item, "=")
		value, _ = url.QueryUnescape(value)
		switch {
		case strings.HasPrefix(name, "x-amz-"):
			amz = append(amz, name+":"+value+"\n")
		case slices.Contains(botocoreSubresources, name) && has:
			subs = append(subs, name+"="+value)
		case slices.Contains(botocoreSubresources, name):
			subs = append(subs, name)
		}
	}
	slices.Sort(subs)
	slices.Sort(amz)
	resource := path
	if len(subs) > 0 {
		resource += "?" + strings.Join(subs, "&")
	}
	signature := signV2(method + "\n\n\n" + expires + "\n" + strings.Join(amz, "") + resource)
	return "AWSAccessKeyId=" + testKeyID + "&Expires=" + expires + "&Signature=" + url.QueryEscape(signature)
}

// botocoreSubresources is HmacV1Auth.QSAOfInterest of botocore 1.44.
var botocoreSubresources = []string{"accelerate", "acl", "cors", "defaultObjectAcl", "location", "logging",
	"partNumber", "policy", "requestPayment", "torrent", "versioning", "versionId", "versions", "website", "uploads",
	"uploadId", "response-content-type", "response-content-language", "response-expires", "response-cache-control",
	"response-content-disposition", "response-content-encoding", "delete", "lifecycle", "tagging", "restore",
	"storageClass", "notification", "replication", "analytics", "metrics", "inventory", "select", "select-type",
	"object-lock"}

// TestSignatureV2CannotBeWidened checks that a URL that was presigned with Version 2 cannot be changed to one for
// another operation, by adding, removing or escaping parameters. For example, a link to an object must not give access
// to its ACL. Requests that Version 2 cannot sign safely are refused.
func TestSignatureV2CannotBeWidened(t *testing.T) {
	f := start(t)
	refused := func(a response) bool {
		return a.code() == "SignatureDoesNotMatch" ||
			a.code() == "InvalidRequest" && strings.Contains(a.body, "Please use AWS4-HMAC-SHA256")
	}
	query := func(op s3api.Row, escape bool) string {
		name := op.Sub
		if escape && name != "" {
			name = fmt.Sprintf("%%%02x%s", name[0], name[1:])
		}
		switch {
		case op.Sub == "":
			return ""
		case op.Sub == "list-type":
			return name + "=2"
		case op.Query != "":
			return name + "=1&" + op.Query + "=1"
		}
		return name
	}
	path := func(op s3api.Row) string {
		switch {
		case op.OnBucket:
			return "/none"
		case op.OnObject:
			return "/none/key"
		case op.OnControl:
			return "/v20180820/tags/arn%3Aaws%3As3%3A%3A%3Anone"
		case op.OnAccount:
			return "/v20180820/configuration/publicAccessBlock"
		}
		return "/"
	}
	send := func(op s3api.Row, signature string, escape bool) response {
		target := path(op) + "?" + query(op, escape) + "&" + signature
		if op.OnControl || op.OnAccount {
			return f.anonymous(op.Method, target, "", "x-amz-account-id: "+testAccount)
		}
		return f.anonymous(op.Method, target, "")
	}
	signed := 0
	for _, op := range s3api.Rows() {
		if !op.Signed || op.Header != "" { // operations that a header selects are safe, because the header is signed
			continue
		}
		signature := presignV2(op.Method, path(op)+"?"+query(op, false))
		if refused(send(op, signature, false)) {
			continue // no such link can exist
		}
		signed++
		for _, other := range s3api.Rows() {
			if !other.Signed || other.Header != "" || path(other) != path(op) || other.Method != op.Method ||
				other.Name == op.Name {
				continue
			}
			if op.Sub+other.Sub == "list-type" {
				continue // the same list in another format
			}
			for _, escape := range []bool{false, true} {
				if a := send(other, signature, escape); !refused(a) {
					t.Errorf("a link to %s is good for %s (escaped: %v): %d %s", op.Name, other.Name, escape, a.status,
						a.body)
				}
			}
		}
	}
	if signed < 40 {
		t.Errorf("only %d operations can be signed by Version 2", signed)
	}
}

// TestSignatureV2IsUnambiguous checks that the string to sign has only one meaning, although Version 2 does not
// separate its parts clearly.
func TestSignatureV2IsUnambiguous(t *testing.T) {
	f := start(t)
	f.bucket("bkt")
	f.do("PUT", "/bkt?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	old := f.do("PUT", "/bkt/k", "old").header.Get("x-amz-version-id")
	f.do("PUT", "/bkt/k", "new")
	link := "/bkt/k?response-content-type=a%26b&versionId=" + old
	signature := presignV2("GET", link)
	if a := f.anonymous("GET", link+"&"+signature, ""); a.body != "old" || a.header.Get("Content-Type") != "a&b" {
		t.Errorf("URL as signed: %d %s, want the old version with the overridden content type", a.status, a.body)
	}
	if a := f.anonymous("GET", "/bkt/k?response-content-type=a%26b%26versionId%3D"+old+"&"+signature,
		""); a.code() != "SignatureDoesNotMatch" {
		t.Errorf("the version in the value before it: %d %s", a.status, a.body)
	}
	link = "/bkt/m?x-amz-meta-a=1&x-amz-meta-b=2"
	signature = presignV2("PUT", link)
	for changed, want := range map[string]int{
		"/bkt/m?x-amz-meta-a=1%0Ax-amz-meta-b%3A2": 403,
		"/bkt/m?x-amz-meta-a%3A1%0Ax-amz-meta-b=2": 403,
		"/bkt/m?x-amz-meta-a=1":                    403,
		"/bkt/m?x-amz-meta-b=2&X-Amz-Meta-%61=%31": 200,
	} {
		if a := f.anonymous("PUT", changed+"&"+signature, "x"); a.status != want {
			t.Errorf("PUT %s with the original signature: got %d %s, want %d", changed, a.status, a.body, want)
		}
	}
	if a := f.do("HEAD", "/bkt/m", ""); a.header.Get("x-amz-meta-a") != "1" || a.header.Get("x-amz-meta-b") != "2" {
		t.Errorf("metadata: %v, want a=1 and b=2", a.header)
	}
}

// presignV4 presigns a URL with Version 4, without the server's code. It returns the parameters to add.
func (f *fixture) presignV4(method, target string) string {
	path, query, _ := strings.Cut(target, "?")
	now := time.Now().UTC()
	stamp, day := now.Format("20060102T150405Z"), now.Format("20060102")
	scope := day + "/us-east-1/s3/aws4_request"
	auth := "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=" + url.QueryEscape(testKeyID+"/"+scope) +
		"&X-Amz-Date=" + stamp +
		"&X-Amz-Expires=60&X-Amz-SignedHeaders=host"
	var params []string
	for item := range strings.SplitSeq(query+"&"+auth, "&") {
		if item == "" {
			continue
		}
		name, value, _ := strings.Cut(item, "=")
		params = append(params, reencode(name)+"="+reencode(value))
	}
	slices.Sort(params)
	canonical := method + "\n" + path + "\n" + strings.Join(params, "&") + "\nhost:" + f.addr +
		"\n\nhost\nUNSIGNED-PAYLOAD"
	toSign := "AWS4-HMAC-SHA256\n" + stamp + "\n" + scope + "\n" + sha(canonical)
	key := mac(mac(mac(mac([]byte("AWS4"+testSecret), day), "us-east-1"), "s3"), "aws4_request")
	return auth + "&X-Amz-Signature=" + fmt.Sprintf("%x", mac(key, toSign))
}

// reencode returns a name or value of a query with the escaping that signatures use.
func reencode(s string) string {
	plain, err := url.QueryUnescape(s)
	if err != nil {
		plain = s
	}
	return strings.ReplaceAll(url.QueryEscape(plain), "+", "%20")
}

// TestHoistedHeaders checks that parameters of a presigned URL are treated like headers, except for those about
// checksums. SDKs presign the checksum of an empty body, and S3 stores the object nevertheless (aws/aws-sdk-go-v2#2610,
// localstack/localstack#12169). A checksum in a real header is checked.
func TestHoistedHeaders(t *testing.T) {
	f := start(t)
	f.bucket("bkt")
	put := func(query, body string, header ...string) response {
		t.Helper()
		link := "/bkt/k?" + query
		return f.anonymous("PUT", link+"&"+f.presignV4("PUT", link), body, header...)
	}
	if a := put("x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-meta-m=1&x-amz-sdk-checksum-algorithm=CRC32&x-id=PutObject",
		"body"); a.status != 200 {
		t.Fatalf("PutObject with hoisted headers: got %d %s, want 200", a.status, a.body)
	}
	if a := f.do("GET", "/bkt/k", ""); a.header.Get("x-amz-meta-m") != "1" || a.body != "body" {
		t.Errorf("metadata: %v, want m=1 and the body that was put", a.header)
	}
	if a := f.do("PUT", "/bkt/k", "body", "x-amz-checksum-crc32: AAAAAA=="); a.code() != "BadDigest" {
		t.Errorf("checksum of an empty body in a header: %d %s", a.status, a.body)
	}
	if a := put("versionId=a&versionId=b", "body"); a.code() != "InvalidArgument" {
		t.Errorf("a parameter with two values: %d %s", a.status, a.body)
	}
}

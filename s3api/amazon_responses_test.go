package s3api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/s3api"
)

// TestResponsesMatchAmazon sends requests of real clients and of public test suites. The expected responses are those
// of Amazon, and each has its source.
func TestResponsesMatchAmazon(t *testing.T) {
	f := start(t)
	f.bucket("bkt")
	f.do("PUT", "/bkt/empty", "")
	f.do("PUT", "/bkt/key", "0123456789")
	const versioning = "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>"
	f.bucket("versions")
	f.do("PUT", "/versions?versioning", fmt.Sprintf(versioning, "Enabled"))
	f.do("PUT", "/versions/gone", "body")
	marker := f.do("DELETE", "/versions/gone", "").header.Get("x-amz-version-id")
	upload := element(f.do("POST", "/bkt/up?uploads", "").body, "UploadId")
	tags := "<Tagging><TagSet>"
	for i := range 51 {
		tags += fmt.Sprintf("<Tag><Key>k%d</Key><Value>v</Value></Tag>", i)
	}
	cors := func(exposed string) string {
		return "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod><ExposeHeader>" + exposed +
			"</ExposeHeader></CORSRule></CORSConfiguration>"
	}
	chunked := []string{"Content-Encoding: aws-chunked", "x-amz-decoded-content-length: 4"}
	const framed = "4\r\nbody\r\n0\r\n\r\n"
	copying := "x-amz-copy-source: /bkt/key"

	for _, c := range []struct {
		source               string // of the response
		method, target, body string
		header               []string
		payload              string // x-amz-content-sha256
		status               int
		code, message        string // part of it
	}{
		// For an empty object, a suffix range with a positive length is valid, and all other ranges are invalid.
		{"apache/arrow-rs-object-store#846", "GET", "/bkt/empty", "", []string{"Range: bytes=-8"}, "", 200, "", ""},
		{"the same", "HEAD", "/bkt/empty", "", []string{"Range: bytes=-1"}, "", 200, "", ""},
		{"RFC 9110, 14.1.2", "GET", "/bkt/empty", "", []string{"Range: bytes=-0"}, "", 416, "InvalidRange", ""},
		{"RFC 9110, 14.1.2", "GET", "/bkt/empty", "", []string{"Range: bytes=0-"}, "", 416, "InvalidRange", ""},
		{"RFC 9110, 14.1.2", "GET", "/bkt/key", "", []string{"Range: bytes=-8"}, "", 206, "", ""},

		// Parameters that belong to another operation.
		{"versity/versitygw#1237", "PUT", "/bkt/key?partNumber=1", "part", nil, "", 400, "InvalidArgument",
			"This operation does not accept partNumber without uploadId"},
		{"the same", "PUT", "/bkt/key?partNumber=1", "", []string{copying}, "", 400, "InvalidArgument",
			"without uploadId"},
		{"the same", "DELETE", "/bkt/key?partNumber=1", "", nil, "", 400, "InvalidArgument", "without uploadId"},
		{"scality/cloudserver, checkQueryVersionId", "PUT", "/bkt/key?versionId=null", "x", nil, "", 400,
			"InvalidArgument", "This operation does not accept a version-id."},
		{"the same", "PUT", "/bkt/up?partNumber=1&versionId=null&uploadId=" + upload, "x", nil, "", 400,
			"InvalidArgument", "does not accept a version-id"},
		{"the same", "DELETE", "/bkt?versionId=null", "", nil, "", 400, "InvalidArgument",
			"does not accept a version-id"},
		{"faiscadev/fakecloud, recorded in November 2026", "PUT", "/bkt/up?uploadId=" + upload, "part", nil, "", 405,
			"MethodNotAllowed", ""},
		{"the same", "PUT", "/bkt/up?partNumber=0&uploadId=none", "part", nil, "", 404, "NoSuchUpload", ""},
		{"the same", "POST", "/bkt/up?uploadId=none", "<", nil, "", 404, "NoSuchUpload", ""},
		{"the same", "POST", "/bkt/up?uploadId=" + upload, "<", nil, "", 400, "MalformedXML", ""},
		{"the same", "PUT", "/bkt/up?partNumber=1&uploadId=", "part", nil, "", 400, "InvalidArgument",
			"without uploadId"},
		{"the same", "DELETE", "/bkt?versioning&policy", "", nil, "", 400, "InvalidArgument",
			"Conflicting query string parameters: policy, versioning"},
		{"the same", "GET", "/bkt/key?tagging&cors&acl", "", nil, "", 400, "InvalidArgument",
			"Conflicting query string parameters: acl, cors, tagging"},
		{"brekkylab/backlot, measured in September 2026", "GET", "/bkt/key?tagging&partNumber=1", "", nil, "", 400,
			"InvalidArgument", "Conflicting query string parameters: partNumber, tagging"},
		{"the same", "PUT", "/bkt/key?annotationName=a", "note", nil, "", 400, "InvalidArgument",
			"Unexpected query string parameter"},
		{"the same", "GET", "/bkt?partNumber=1", "", nil, "", 400, "InvalidRequest",
			"Object must have a valid key name."},
		{"the same", "DELETE", "/bkt?uploadId=" + upload, "", nil, "", 400, "InvalidRequest",
			"A key must be specified"},
		{"the same", "GET", "/bkt?start-after=a", "", nil, "", 400, "InvalidArgument",
			"startAfter only supported in REST.GET.BUCKET with list-type=2"},
		{"the same", "GET", "/bkt?continuation-token=a", "", nil, "", 400, "InvalidArgument",
			"continuation-token only supported"},
		{"the same", "GET", "/bkt?list-type=2&marker=a", "", nil, "", 400, "InvalidArgument",
			"Marker unsupported with REST.GET.BUCKET in list-type=2"},
		{"the same", "GET", "/bkt?list-type=3&marker=a", "", nil, "", 200, "", ""},
		{"cinely/mule-uploader#17", "GET", "/bkt/key?uploads", "", nil, "", 400, "InvalidRequest",
			"Key is not expected for the GET method ?uploads subresource"},
		{"versity/versitygw, rest tests of ListObjectVersions", "GET", "/bkt/key?versions", "", nil, "", 400,
			"InvalidRequest", "There is no such thing as the ?versions sub-resource for a key"},
		{"what must go on", "GET", "/bkt/key?partNumber=1&versionId=null", "", nil, "", 206, "", ""},
		{"what must go on", "GET", "/bkt/up?partNumber=1&uploadId=" + upload + "&x-id=ListParts", "", nil, "", 200, "",
			""},

		// The body has aws-chunked framing, but x-amz-content-sha256 does not say so. This is an error for every
		// operation with a body.
		{"benbjohnson/litestream#889", "PUT", "/bkt/framed", framed, chunked, "UNSIGNED-PAYLOAD", 400,
			"InvalidArgument",
			"aws-chunked encoding is not supported when x-amz-content-sha256 UNSIGNED-PAYLOAD is supplied."},
		{"usememos/memos#4511", "PUT", "/bkt/framed", framed, chunked, "", 400, "InvalidArgument",
			"aws-chunked encoding is not supported with the specified x-amz-content-sha256 value."},
		{"aws/aws-sdk-js-v3#6949", "PUT", "/bkt/small", "2\r\nbo\r\n2\r\ndy\r\n0\r\n\r\n", chunked,
			"STREAMING-UNSIGNED-PAYLOAD-TRAILER", 400, "InvalidChunkSizeError",
			"Only the last chunk is allowed to have a size less than 8192 bytes"},
		{"the same", "PUT", "/bkt/one", framed, chunked, "STREAMING-UNSIGNED-PAYLOAD-TRAILER", 200, "", ""},
		{"reference (PutObject)", "PUT", "/bkt/odd", "x", []string{"x-amz-decoded-content-length: abc"}, "", 411,
			"MissingContentLength", ""},

		{"localstack/localstack#13894", "DELETE", "/versions/gone", "",
			[]string{"If-Match: \"841a2d689ad86bd1611447453c22c6fc\""}, "", 404, "NoSuchKey", ""},
		{"versity/versitygw#1242", "PUT", "/bkt/copy", "x", []string{copying}, "", 400, "InvalidRequest",
			"The request included a body."},
		{"the same", "PUT", "/bkt/up?partNumber=1&uploadId=" + upload, "x", []string{copying}, "", 400,
			"InvalidRequest", "The request included a body."},

		{"laurilehmijoki/s3_website#99", "PUT", "/bkt/to", "x", []string{"x-amz-website-redirect-location: ftp://x"},
			"", 400, "InvalidRedirectLocation", ""},
		{"the same", "POST", "/bkt/to?uploads", "", []string{"x-amz-website-redirect-location: ftp://x"}, "", 400,
			"InvalidRedirectLocation", ""},
		{"the same", "PUT", "/bkt/to", "", []string{copying, "x-amz-website-redirect-location: ftp://x"}, "", 400,
			"InvalidRedirectLocation", ""},
		{"scality/cloudserver#497", "PUT", "/bkt?cors", cors("x amz"), nil, "", 400, "InvalidRequest",
			"contains invalid character"},
		{"the same", "PUT", "/bkt?cors", cors("x-amz-meta-a"), nil, "", 200, "", ""},
		{"reference (error responses)", "PUT", "/bkt?tagging", tags + "</TagSet></Tagging>", nil, "", 400, "BadRequest",
			""},
		{"LocalStack, test_put_object_tagging_invalid", "PUT", "/bkt/tagged", "x", []string{"x-amz-tagging: =v"}, "",
			400, "InvalidArgument", "shall be encoded as UTF-8 then URLEncoded"},
		{"the same", "PUT", "/bkt/tagged", "x", []string{"x-amz-tagging: key%=v"}, "", 400, "InvalidArgument",
			"shall be encoded as UTF-8 then URLEncoded"},
		{"versity/versitygw#1358", "GET", "/a", "", nil, "", 400, "InvalidBucketName", ""},
		{"the same", "GET", "/a%20b/key", "", nil, "", 400, "InvalidBucketName", ""},
		{"minio/minio#5842", "GET", "/harshavardhana--", "", nil, "", 404, "NoSuchBucket", ""},
		{"versity/versitygw, rest tests of GetObject", "GET", "/bkt/key?response-foo=x", "", nil, "", 400,
			"InvalidArgument", "response-foo is not in the set of overridable response headers."},
		{"the same", "GET", "/bkt/key?response-expires=x", "", nil, "", 200, "", ""},
		{"faiscadev/fakecloud, recorded in November 2026", "GET", "/bkt/key", "", []string{"x-amz-checksum-mode: x"},
			"", 400, "InvalidRequest", "Value for x-amz-checksum-mode header is invalid."},
		{"versity/versitygw#1923", "GET", "/?bucket-region=abc", "", nil, "", 400, "InvalidArgument",
			"Argument value abc is not a valid AWS Region"},
		{"reference (ListBuckets)", "GET", "/?bucket-region=eu-west-1", "", nil, "", 200, "", ""},
	} {
		r := newRequest(c.method, c.target, c.body, c.header...)
		r.payload = c.payload
		a := f.send(r)
		code := a.code()
		if c.method == "HEAD" {
			code = c.code
		}
		if a.status != c.status || code != c.code ||
			!strings.Contains(unescapeXML(element(a.body, "Message")), c.message) {
			t.Errorf("%s %s %v: got %d %s, want %d %s %q (%s)", c.method, c.target, c.header, a.status, a.body,
				c.status, c.code, c.message, c.source)
		}
	}
	if a := f.do("GET", "/bkt/key", ""); a.body != "0123456789" {
		t.Errorf("a refused request changed the object: %d %s", a.status, a.body)
	}

	if a := f.do("PUT", "/bkt/up?uploadId="+upload, "x"); element(a.body, "ResourceType") != "UPLOAD" ||
		a.header.Get("Allow") != "DELETE, POST, GET" {
		t.Errorf("a part without a number: %s %v", a.body, a.header)
	}

	// If the source of a copy is a delete marker, the response contains its version ID (recorded at Amazon in April
	// 2026).
	for _, target := range []string{"/bkt/copy", "/bkt/up?partNumber=1&uploadId=" + upload} {
		a := f.do("PUT", target, "", "x-amz-copy-source: /versions/gone")
		if a.status != 404 || a.header.Get("x-amz-delete-marker") != "true" ||
			a.header.Get("x-amz-version-id") != marker || element(a.body, "Key") != "gone" {
			t.Errorf("copy of a delete marker to %s: %d %s %v", target, a.status, a.body, a.header)
		}
	}

	// A copy of an object to itself is allowed if it removes the SSE-C key (minio-go,
	// testSSECEncryptedToUnencryptedCopy…).
	key := customer("k")
	f.do("PUT", "/bkt/secret", "content", key...)
	var source []string
	for _, h := range key {
		source = append(source, strings.Replace(h, "x-amz-", "x-amz-copy-source-", 1))
	}
	if a := f.do("PUT", "/bkt/secret", "", append(source, "x-amz-copy-source: /bkt/secret")...); a.status != 200 {
		t.Errorf("copy without a key: %d %s", a.status, a.body)
	}
	if a := f.do("GET", "/bkt/secret", ""); a.body != "content" {
		t.Errorf("after the copy: %d %s, want the content without a key", a.status, a.body)
	}
	if a := f.do("PUT", "/bkt/key", "", "x-amz-copy-source: /bkt/key"); a.code() != "InvalidRequest" {
		t.Errorf("a copy that changes nothing: %d %s", a.status, a.body)
	}
}

// TestUnannouncedFramingIsRefused checks that all operations that read a body refuse aws-chunked framing if
// x-amz-content-sha256 does not announce it (benbjohnson/litestream#889).
func TestUnannouncedFramingIsRefused(t *testing.T) {
	f := start(t)
	f.bucket("bkt")
	f.do("PUT", "/bkt/key", "content")
	upload := element(f.do("POST", "/bkt/key?uploads", "").body, "UploadId")
	read := 0
	for _, op := range s3api.Rows() {
		if op.Method != "PUT" && op.Method != "POST" || op.Header != "" || !op.Signed || !op.Built ||
			!op.OnBucket && !op.OnObject {
			continue
		}
		target := "/bkt?id=a&select-type=2&" + op.Sub
		if op.OnObject {
			target = strings.Replace(target, "?", "/key?", 1)
		}
		switch op.Sub {
		case "uploadId":
			target += "=" + upload + "&partNumber=1"
		case "annotation":
			target += "&annotationName=a"
		}
		r := newRequest(op.Method, target, "4\r\nbody\r\n0\r\n\r\n", "Content-Encoding: aws-chunked",
			"x-amz-decoded-content-length: 4")
		r.payload = "UNSIGNED-PAYLOAD"
		switch a := f.send(r); {
		case strings.Contains(a.body, "aws-chunked encoding is not supported"):
			read++
		case op.Name == "CreateMultipartUpload", op.Name == "RenameObject" && a.code() == "InvalidRequest":
			// has no body
		default:
			t.Errorf("%s: got the unexpected response %d %s", op.Name, a.status, a.body)
		}
	}
	if read < 30 {
		t.Errorf("%d operations were checked, want at least 30", read)
	}
	if a := f.do("GET", "/bkt/key", ""); a.body != "content" {
		t.Errorf("GetObject: got %d %s, want the unchanged content", a.status, a.body)
	}
}

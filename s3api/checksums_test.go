package s3api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestNewerChecksums tests the checksum algorithms that S3 added after SHA-256, with all operations that use checksums.
// The values for "123456789" and for the composite checksum are from Python's hashlib and from the original xxHash
// library.
func TestNewerChecksums(t *testing.T) {
	const data = "123456789"
	f := start(t)
	f.bucket("bkt")
	for name, v := range map[string]struct{ plain, composite string }{
		"MD5": {"JfnnlDI7RTiF9RgfG2JNCw==", "WSfF1k2UpXhvkAA6om0BWQ=="},
		"SHA512": {"2eZ2LdHI6vbWGzxhkvxAjU1tXxF20MKRabwk5xw/J0rSf81YEbMT1oH35V7ALXPUmclUVba1u1A6z1dPuo/+hQ==",
			"BAhVESR8pFuv/S2pHMrDSxjHVgcYCwozEda98ahLvKJ8ll4B1SyOb7caBgdNEU6tpyb0mS26scvZwucvSD0i8A=="},
		"XXHASH64":  {"jLhB20DmroM=", "aIYCMYPSWcc="},
		"XXHASH3":   {"ctyxi2ehff8=", "ksPmtVIgSbU="},
		"XXHASH128": {"MxGUd+3l3NXpcWQnaB1YYA==", "qhtapxAN/tUuBHXli2H9nQ=="},
	} {
		t.Run(name, func(t *testing.T) {
			header := "x-amz-checksum-" + strings.ToLower(name)
			read := func(how, target, want string) {
				t.Helper()
				if a := f.do("GET", target, "", "x-amz-checksum-mode: ENABLED"); a.status > 206 ||
					a.header.Get(header) != want || a.body != data {
					t.Errorf("%s: %d, %s, want %s", how, a.status, a.header.Get(header), want)
				}
			}
			f.do("PUT", "/bkt/k", data, header+": "+v.plain)
			read("header", "/bkt/k", v.plain)
			if a := f.do("PUT", "/bkt/bad", data+"0", header+": "+v.plain); a.code() != "BadDigest" {
				t.Errorf("PutObject with the checksum of another body: got %d %s, want BadDigest", a.status, a.body)
			}

			framed := newRequest("PUT", "/bkt/trailer",
				fmt.Sprintf("9\r\n%s\r\n0\r\n%s:%s\r\n\r\n", data, header, v.plain),
				"Content-Encoding: aws-chunked", "x-amz-decoded-content-length: 9", "x-amz-trailer: "+header)
			framed.payload = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
			f.send(framed)
			read("trailer", "/bkt/trailer", v.plain)

			posted := form{file: data, fields: append([][2]string{{"key", "form"}, {header, v.plain}},
				policyV2(time.Now().Add(time.Hour),
					fmt.Sprintf(`{"bucket": "bkt"}, {"key": "form"}, ["starts-with", "$%s", ""]`, header))...)}
			body, contentType := posted.encode(t)
			f.anonymous("POST", "/bkt", body, contentType)
			read("form", "/bkt/form", v.plain)

			f.do("PUT", "/bkt/other", data, "x-amz-checksum-crc32: "+crc32Of(data))
			if a := f.do("PUT", "/bkt/copy", "", "x-amz-copy-source: /bkt/other",
				"x-amz-checksum-algorithm: "+name); element(a.body, "Checksum"+name) != v.plain {
				t.Errorf("copy: %s, want checksum %s", a.body, v.plain)
			}
			read("copy", "/bkt/copy", v.plain)

			if a := f.do("POST", "/bkt/parts?uploads", "", "x-amz-checksum-algorithm: "+name,
				"x-amz-checksum-type: FULL_OBJECT"); a.code() != "InvalidRequest" {
				t.Errorf("CreateMultipartUpload with a full-object checksum: got %d %s, want InvalidRequest", a.status,
					a.body)
			}
			id := element(f.do("POST", "/bkt/parts?uploads", "", "x-amz-checksum-algorithm: "+name).body, "UploadId")
			part := f.do("PUT", "/bkt/parts?partNumber=1&uploadId="+id, data, header+": "+v.plain)
			if got := element(f.do("GET", "/bkt/parts?uploadId="+id, "").body, "Checksum"+name); got != v.plain {
				t.Errorf("checksum of the listed part = %s, want %s", got, v.plain)
			}
			read("part", "/bkt/parts?part&partNumber=1&uploadId="+id, v.plain)
			list := fmt.Sprintf("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag><Checksum%s>%s</Checksum%s></Part></CompleteMultipartUpload>",
				part.header.Get("ETag"), name, v.plain, name)
			if a := f.do("POST", "/bkt/parts?uploadId="+id, list); element(a.body, "Checksum"+name) != v.composite+
				"-1" || element(a.body, "ChecksumType") != "COMPOSITE" {
				t.Errorf("completed: %d %s, want the composite checksum %s-1", a.status, a.body, v.composite)
			}
			read("parts", "/bkt/parts", v.composite+"-1")
			if a := f.do("GET", "/bkt/parts?attributes", "",
				"x-amz-object-attributes: Checksum,ObjectParts"); element(a.body, "Checksum"+name) != v.composite ||
				!strings.Contains(a.body, "<Checksum"+name+">"+v.plain) {
				t.Errorf("attributes: %s, want checksum %s and part checksum %s", a.body, v.composite, v.plain)
			}
			if a := f.do("GET", "/bkt?list-type=2&prefix=parts", ""); element(a.body, "ChecksumAlgorithm") != name {
				t.Errorf("listing: %s, want algorithm %s", a.body, name)
			}
			f.do("PUT", "/bkt/k?annotation&annotationName=n", data, header+": "+v.plain)
			read("annotation", "/bkt/k?annotation&annotationName=n", v.plain)
		})
	}
}

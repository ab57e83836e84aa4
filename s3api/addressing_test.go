package s3api_test

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/s3api"
)

func wantResponse(t *testing.T, what string, got response, status int, text string) {
	t.Helper()
	if got.status != status || !strings.Contains(got.body, text) {
		t.Errorf("%s: got %d %s, want %d with %q", what, got.status, got.body, status, text)
	}
}

func TestRequestForOneBucketNeverChangesAnother(t *testing.T) {
	f := start(t)
	for _, name := range []string{"app", "logs", "empty", "www.shop.co.uk"} {
		f.bucket(name)
	}
	f.putPolicy("logs", `{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::logs/*"}`)
	f.do("PUT", "/logs/x", "original")

	wantResponse(t, "PUT below localhost", f.do("PUT", "/logs/x", "new", "Host: app.localhost:9000"), 200, "")
	wantResponse(t, "the new object", f.do("GET", "/app/logs/x", ""), 200, "new")
	wantResponse(t, "CreateBucket below localhost", f.do("PUT", "/", "", "Host: fresh.localhost"), 200, "")
	wantResponse(t, "PUT to a missing bucket", f.do("PUT", "/logs/x", "new", "Host: proxy.localhost"),
		404, "--domain proxy.localhost")

	const unknown = "Host: app.aureole"
	for what, got := range map[string]response{
		"PutObject":             f.do("PUT", "/logs/x", "new", unknown),
		"anonymous PutObject":   f.anonymous("PUT", "/logs/x", "new", unknown),
		"CreateMultipartUpload": f.do("POST", "/logs/x?uploads", "", unknown),
		"DeleteObject":          f.do("DELETE", "/logs/x?x-id=DeleteObject", "", unknown),
		"a bucket with dots":    f.do("PUT", "/logs/x", "new", "Host: www.shop.co.uk.aureole"),
		"deleting a prefix":     f.do("DELETE", "/empty/", "", unknown),
	} {
		wantResponse(t, what, got, 400, "--domain aureole")
	}
	wantResponse(t, "DeleteObject of a bucket", f.do("DELETE", "/empty/?x-id=DeleteObject", ""), 400, "DeleteBucket")
	wantResponse(t, "CreateBucket at an unknown name", f.do("PUT", "/", "", "Host: new.aureole"), 405, "--domain")

	wantResponse(t, "the empty bucket", f.do("HEAD", "/empty", ""), 200, "")
	for _, host := range []string{unknown, "Host: proxy.localhost"} {
		wantResponse(t, "an unsigned read with "+host, f.anonymous("GET", "/logs/x", "", host), 200, "original")
	}
}

func TestAddressesAndServerNamesArePathStyle(t *testing.T) {
	names := []string{"app.example.org", "app.localhost", "app.s3.example.test"}
	f := start(t, func(c *s3api.Config) { c.ServerNames = names })
	for _, name := range []string{"app", "logs", "127"} {
		f.bucket(name)
	}
	for _, host := range append(names, "APP.example.org.:9000", "127.0.0.1:9000", "[::1]", "localhost") {
		wantResponse(t, "PUT at "+host, f.do("PUT", "/logs/x", host, "Host: "+host), 200, "")
		wantResponse(t, "the object from "+host, f.do("GET", "/logs/x", ""), 200, host)
	}
}

func TestWriteBelowAServerNameNeedsADomain(t *testing.T) {
	f := start(t, func(c *s3api.Config) { c.ServerNames = []string{"cloud.example.org", "machine"} })
	f.bucket("logs")
	f.do("PUT", "/logs/x", "original")
	for host, domain := range map[string]string{
		"Host: misspelled.cloud.example.org": "cloud.example.org", "Host: a.b.MACHINE.:9000": "machine",
	} {
		wantResponse(t, "PUT with "+host, f.do("PUT", "/logs/x", "new", host), 400, "--domain "+domain)
		wantResponse(t, "GET with "+host, f.do("GET", "/logs/x", "", host), 200, "original")
	}
	wantResponse(t, "PUT at a similar name", f.do("PUT", "/logs/x", "new", "Host: mycloud.example.org"), 200, "")
}

func TestPathStyleBelowLocalhostNamesTheSetting(t *testing.T) {
	f := start(t)
	f.bucket("logs")
	for _, request := range []string{
		"GET /", "PUT /new", "GET /logs?list-type=2", "GET /logs?location", "GET /logs/x", "DELETE /logs/x",
		"PUT /logs?versioning", "POST /logs?delete", "POST /logs/x?uploads", "GET /?x-id=ListBuckets",
	} {
		method, path, _ := strings.Cut(request, " ")
		got := f.do(method, path, "", "Host: proxy.localhost")
		if got.status < 400 || !strings.Contains(got.body, "--domain proxy.localhost") {
			t.Errorf("%s: got %d %s, want an error that names the setting", request, got.status, got.body)
		}
	}
}

func TestUnknownOperationChangesNothing(t *testing.T) {
	f := start(t)
	f.bucket("bkt")
	f.bucket("empty")
	wantResponse(t, "PUT with harmless parameters", f.do("PUT", "/bkt/k?x-trace&cache=1", "original"), 200, "")
	for _, query := range []string{"future", "future=", "x-id=future", "tagging&future"} {
		for _, r := range [][2]string{{"PUT", "/bkt/k"}, {"DELETE", "/bkt/k"}, {"DELETE", "/empty"}, {"PUT", "/new"}} {
			wantResponse(t, fmt.Sprint(r, query), f.do(r[0], r[1]+"?"+query, ""), 501, "future")
		}
	}
	wantResponse(t, "the object", f.do("GET", "/bkt/k?future&x-id=future", ""), 200, "original")
	wantResponse(t, "the empty bucket", f.do("HEAD", "/empty", ""), 200, "")
}

func TestRangeThatIsOnePartHasItsChecksum(t *testing.T) {
	f := start(t)
	f.bucket("bkt")
	crc := func(data string) string {
		return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(data))))
	}
	parts := []string{strings.Repeat("a", 5<<20), "last"}
	for _, kind := range []string{"COMPOSITE", "FULL_OBJECT"} {
		created := f.do("POST", "/bkt/k?uploads", "", "x-amz-checksum-algorithm: CRC32", "x-amz-checksum-type: "+kind)
		upload, list := "/bkt/k?uploadId="+element(created.body, "UploadId"), ""
		for i, part := range parts {
			a := f.do("PUT", fmt.Sprint(upload, "&partNumber=", i+1), part, "x-amz-checksum-crc32: "+crc(part))
			list += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag><ChecksumCRC32>%s</ChecksumCRC32></Part>",
				i+1, a.header.Get("ETag"), crc(part))
		}
		wantResponse(t, "the completion",
			f.do("POST", upload, "<CompleteMultipartUpload>"+list+"</CompleteMultipartUpload>"), 200, "ETag")
		for span, want := range map[string]string{
			"0-5242879": crc(parts[0]), "5242880-": crc(parts[1]), "-4": crc(parts[1]),
			"0-3": "", "1-5242880": "", "0-5242880": "", "5242879-5242882": "",
		} {
			for _, method := range []string{"GET", "HEAD"} {
				a := f.do(method, "/bkt/k", "", "Range: bytes="+span, "x-amz-checksum-mode: ENABLED")
				if got := a.header.Get("x-amz-checksum-crc32"); a.status != 206 || got != want {
					t.Errorf("%s of bytes %s, %s: got %d with checksum %q, want 206 with %q",
						method, span, kind, a.status, got, want)
				}
			}
		}
	}
}

package s3api

import (
	"crypto/tls"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// monitor adds the request to the access log and to the request metrics of its bucket, if the bucket has them.
func (r *request) monitor() {
	if r.bucket == "" || r.srv.accessLog == nil {
		return
	}
	r.logSource()
	// to is the bucket's access log destination, or nil if logging is off.
	to, measured := r.srv.objects.Configs.MonitoringOf(r.ctx, r.bucket)
	if measured {
		r.measure()
	}
	if to == nil {
		return
	}
	r.srv.accessLog.Add(to, r.start, r.accessRecord(to, logOperation(r), r.key))
}

// DroppedLogRecords returns the number of records that the access logs of buckets have lost for lack of memory.
func (s *Server) DroppedLogRecords() int64 { return s.accessLog.Dropped() }

// logLine is a line in the format of Amazon S3 server access logs:
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/LogFormat.html
type logLine []byte

// maxWord is the number of bytes at which a field is cut: the longest key with every byte escaped.
const maxWord = 3 * 1024

// The numbers of bytes at which the request URI and a header are cut.
const maxLoggedURI, maxLoggedHeader = maxWord + 1024, 1024

func truncate(s string, most int) string { return s[:min(len(s), most)] }

// word appends a field. Callers choose some fields, so word escapes characters that would end the field or the line.
func (b *logLine) word(s string) {
	if s == "" {
		s = "-"
	}
	*b = append(*b, ' ')
	for i := range min(len(s), maxWord) {
		if c := s[i]; c <= ' ' || c == '"' || c == 0x7F {
			*b = append(*b, '%', "0123456789ABCDEF"[c>>4], "0123456789ABCDEF"[c&15])
		} else {
			*b = append(*b, c)
		}
	}
}

// number appends a numeric field, or "-" if n is not positive.
func (b *logLine) number(n int64) {
	if n <= 0 {
		b.word("")
		return
	}
	*b = strconv.AppendInt(append(*b, ' '), n, 10)
}

func (b *logLine) quote(s string) {
	*b = append(*b, ` "`...)
	if s == "" {
		s = "-"
	}
	for i := range len(s) {
		if c := s[i]; c < ' ' || c == '"' || c == 0x7F {
			*b = append(*b, '%', "0123456789ABCDEF"[c>>4], "0123456789ABCDEF"[c&15])
		} else {
			*b = append(*b, c)
		}
	}
	*b = append(*b, '"')
}

// beginLine returns a line with the first fields of a record: the bucket, its owner and the time.
func beginLine(to *object.Logging, at time.Time) logLine {
	b := append(make(logLine, 0, 512), to.Source.Owner.CanonicalID...)
	b.word(to.Source.Bucket)
	return at.UTC().AppendFormat(append(b, ' '), "[02/Jan/2006:15:04:05 -0700]")
}

// beginRecord returns a line with the fields up to the key: the bucket, the time, the requester, the operation and the
// key.
func (r *request) beginRecord(to *object.Logging, operation, key string) *logLine {
	requester := r.who.CanonicalID
	if !r.who.Root {
		requester = r.who.ARN
	}
	b := beginLine(to, r.start)
	b.word(r.clientIP().String())
	b.word(requester)
	b.word(r.id)
	b.word(operation)
	b.word(string(appendPathEscaped(nil, key)))
	return &b
}

// endRecord appends the last fields of a record and returns it.
func (r *request) endRecord(b *logLine, version string) []byte {
	b.word(version)
	b.word(r.srv.ids.hostID)
	r.logAuth(b)
	b.word("") // access point
	b.word("") // whether an access control list was required
	return append(*b, '\n')
}

// accessRecord returns the record of the request.
func (r *request) accessRecord(to *object.Logging, operation, key string) []byte {
	code := ""
	if r.failure != nil {
		code = string(r.failure.Code)
	}
	b := r.beginRecord(to, operation, key)
	b.quote(r.method + " " + truncate(r.loggedURI(), maxLoggedURI) + " HTTP/1.1")
	b.number(int64(r.fctx.Response.StatusCode()))
	b.word(code)
	b.number(r.bytesOut)
	b.number(max(r.size, r.bytesIn))
	b.number(max(time.Since(r.start).Milliseconds(), 1))
	b.word("") // turn-around time
	b.quote(truncate(r.header("Referer"), maxLoggedHeader))
	b.quote(truncate(r.header("User-Agent"), maxLoggedHeader))
	version := r.version
	if version == "" {
		version = r.query.get("versionId")
	}
	return r.endRecord(b, version)
}

// logBatch adds a record for each key of a DeleteObjects request. As in Amazon S3, these records have no request URI,
// times and client.
func (r *request) logBatch(keys []s3xml.DeleteObject, outcomes []deletion) {
	to := r.srv.objects.Configs.LoggingOf(r.ctx, r.bucket)
	if to == nil || r.srv.accessLog == nil {
		return
	}
	for i := range keys {
		status, code, version := http.StatusNoContent, "", keys[i].VersionID
		if err := outcomes[i].err; err != nil {
			e := s3err.From(err)
			status, code = e.Status, string(e.Code)
		} else if version == "" {
			version = outcomes[i].res.VersionID
		}
		b := r.beginRecord(to, "BATCH.DELETE.OBJECT", keys[i].Key)
		b.word("") // request URI
		b.number(int64(status))
		b.word(code)
		for range 6 { // bytes sent, size, times, referrer and user agent
			b.word("")
		}
		r.srv.accessLog.Add(to, r.start, r.endRecord(b, version))
	}
}

// copiedFrom is the object that a copy has read.
type copiedFrom struct {
	bucket, key string
	version     string // as in the request
	size        int64
}

// logSource adds a record of the read by a copy to the log of the source's bucket (LogFormat, "Additional logging for
// copy operations"). As in Amazon S3, the record has no request URI, times and client. There is none for a copy that
// was refused.
func (r *request) logSource() {
	src := r.source.Load()
	if src == nil {
		return
	}
	to, measured := r.srv.objects.Configs.MonitoringOf(r.ctx, src.bucket)
	if measured {
		r.measureSource(src)
	}
	if to == nil {
		return
	}
	b := r.beginRecord(to, logOperation(r)+"_GET", src.key)
	b.word("") // request URI
	b.number(http.StatusOK)
	b.word("") // error code
	b.word("") // bytes sent
	b.number(src.size)
	for range 4 { // times, referrer and user agent
		b.word("")
	}
	r.srv.accessLog.Add(to, r.start, r.endRecord(b, src.version))
}

// logAuth appends the fields about the signature and the connection.
func (r *request) logAuth(b *logLine) {
	version, cipher, protocol, kind := "", "", "", ""
	if r.auth.Signed() {
		version, kind = "SigV4", "AuthHeader"
		if r.verified.Version == 2 {
			version = "SigV2"
		}
		switch {
		case r.verified.Presigned:
			kind = "QueryString"
		// byForm means a browser-based POST upload, which is signed in its form fields.
		case r.op.auth == byForm:
			kind = "POST"
		}
	}
	if st := r.origin.TLS(); st != nil {
		cipher = tls.CipherSuiteName(st.CipherSuite)
		protocol = strings.Replace(tls.VersionName(st.Version), "TLS ", "TLSv", 1)
	}
	b.word(version)
	b.word(cipher)
	b.word(kind)
	b.word(r.host)
	b.word(protocol)
}

// loggedURI returns the request URI without the signature of a presigned URL, with which readers of the log could
// repeat the request.
func (r *request) loggedURI() string {
	if r.rawQuery == "" {
		return r.rawPath
	}
	var kept []string
	for item := range strings.SplitSeq(r.rawQuery, "&") {
		name, _, _ := strings.Cut(item, "=")
		switch strings.ToLower(sigv4.Unescape(name, true)) {
		case "x-amz-signature", "signature", "x-amz-security-token":
			item = name + "=REDACTED"
		}
		kept = append(kept, item)
	}
	return r.rawPath + "?" + strings.Join(kept, "&")
}

// logOperation returns the name of the request's operation in access logs.
func logOperation(r *request) string {
	if r.op == &opWebsite {
		return "WEBSITE." + r.method + ".OBJECT"
	}
	switch r.op.name {
	case "CopyObject":
		return "REST.COPY.OBJECT"
	case "UploadPartCopy":
		return "REST.COPY.PART"
	case "UploadPart", "GetPart":
		return "REST." + r.method + ".PART"
	case "CompleteMultipartUpload", "AbortMultipartUpload", "ListParts":
		return "REST." + r.method + ".UPLOAD"
	case "CreateMultipartUpload", "ListMultipartUploads":
		return "REST." + r.method + ".UPLOADS"
	case "DeleteObjects":
		return "REST.POST.MULTI_OBJECT_DELETE"
	case "ListObjectVersions":
		return "REST.GET.BUCKETVERSIONS"
	case "PreflightBucket", "PreflightObject":
		return "REST.OPTIONS.PREFLIGHT"
	case "RestoreObject":
		return "REST.POST.RESTORE"
	}
	return "REST." + r.method + "." + logResource(r)
}

// logResource returns the resource part of an access log operation name, such as OBJECT in REST.GET.OBJECT.
func logResource(r *request) string {
	switch r.op.sub {
	case "", "list-type":
		if r.key != "" {
			return "OBJECT"
		}
		return "BUCKET"
	case "tagging":
		if r.key != "" {
			return "OBJECT_TAGGING"
		}
		return "TAGGING"
	case "uploadId":
		return "UPLOAD"
	case "annotation":
		return "OBJECT_ANNOTATION"
	case "policy":
		return "BUCKETPOLICY"
	case "logging":
		return "LOGGING_STATUS"
	case "object-lock":
		return "OBJECT_LOCK_CONFIGURATION"
	case "publicAccessBlock":
		return "PUBLIC_ACCESS_BLOCK"
	case "ownershipControls":
		return "OWNERSHIP_CONTROLS"
	case "requestPayment":
		return "REQUEST_PAYMENT"
	}
	return strings.ToUpper(strings.ReplaceAll(r.op.sub, "-", "_"))
}

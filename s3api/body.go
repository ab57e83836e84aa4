package s3api

import (
	"bytes"
	"crypto/subtle"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/chunked"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// upload is the decoded body of a request, with the size and checksums that it must have.
type upload struct {
	body      *chunked.Reader
	wire      *countingBody
	size      int64
	md5       []byte
	checksums []object.ChecksumSpec
}

// countingBody reads the body as the client sends it. It counts the bytes and remembers the first error. Without that,
// a network error that was returned through package object could not be distinguished from an internal one.
type countingBody struct {
	src io.Reader
	r   *request
	err error
}

func (w *countingBody) Read(p []byte) (int, error) {
	n, err := w.src.Read(p)
	if n > 0 {
		w.r.bytesIn += int64(n)
		w.r.received = time.Since(w.r.start)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		w.err = err
	}
	return n, err
}

// uploadMemory is how much memory an upload needs while its body is read: a buffer of package object.
const uploadMemory = 1 << 20

// reserveMemory reserves n bytes for an anonymous request, and sets a deadline for its body unless within is 0. It
// returns SlowDown if there is not enough memory for anonymous requests.
func (r *request) reserveMemory(n int64, within time.Duration) error {
	if n > 0 && !httpd.Hold(r.fctx, n, within) {
		httpd.WillClose(r.fctx)
		return s3err.New(s3err.SlowDown)
	}
	return nil
}

// openUpload opens the body of an object or a part. It does not read from it.
func (r *request) openUpload(maxSize int64) (*upload, error) {
	up, err := r.openBody(maxSize)
	if err == nil && r.who.Anonymous {
		err = r.reserveMemory(up.memory(), 0)
	}
	if err != nil {
		return nil, err
	}
	spec, err := r.bodyChecksum(up)
	if err != nil {
		return nil, err
	}
	if spec.Algorithm != checksum.None {
		up.checksums = []object.ChecksumSpec{spec}
	}
	return up, nil
}

// memory returns how much memory is needed to read the body.
func (up *upload) memory() int64 {
	// A negative size means that the length is unknown.
	if up.size < 0 {
		return uploadMemory
	}
	return min(up.size, uploadMemory)
}

func tooLarge(size, limit int64) error {
	return s3err.New(s3err.EntityTooLarge).With("ProposedSize", strconv.FormatInt(size, 10)).
		With("MaxSizeAllowed", strconv.FormatInt(limit, 10))
}

// checkContentLength rejects a PUT with a Content-Length that no operation accepts. It is called before a client that
// waits for "100 Continue" sends the body. For an aws-chunked body the decoded length is checked later.
func (r *request) checkContentLength() error {
	if r.method != http.MethodPut || r.hasHeader("x-amz-decoded-content-length") {
		return nil
	}
	if n := r.contentLength(); n > object.MaxPutSize {
		return tooLarge(n, object.MaxPutSize)
	}
	return nil
}

// checkWriter rejects a principal that may not write. It is called before a client that waits for "100 Continue" sends
// the body.
func (r *request) checkWriter() error {
	switch r.op.name {
	case "PutObject":
		return r.srv.objects.MayPut(r.ctx, r.who, r.bucket, r.key)
	case "UploadPart":
		return r.srv.objects.Uploads.MayUploadPart(r.ctx, r.who, r.bucket, r.key, r.query.get("uploadId"))
	}
	return nil
}

// openBody opens the body without regard to its checksums.
func (r *request) openBody(maxSize int64) (*upload, error) {
	up := &upload{wire: &countingBody{src: httpd.BodyStream(r.fctx), r: r}}
	o := chunked.Options{
		PayloadHash:   r.payloadHash(),
		ContentLength: r.contentLength(),
		DecodedLength: -1,
		Trailer:       r.headerList("x-amz-trailer"),
		Signature:     &r.verified,
	}
	// Amazon requires 8 KiB in every chunk but the last. Dialect holds configured deviations from Amazon.
	if !r.srv.cfg.Dialect.SmallChunks {
		o.MinChunk = 8 << 10
	}
	if err := r.checkFraming(o.PayloadHash); err != nil {
		return nil, err
	}
	if v, ok := r.lookupHeader("x-amz-decoded-content-length"); ok {
		n, valid := parseDigits(v)
		if !valid {
			return nil, s3err.New(s3err.MissingContentLength)
		}
		o.DecodedLength = n
	}
	// -2 means neither Content-Length nor chunked transfer encoding; -1 means chunked.
	if o.ContentLength == -2 {
		return nil, s3err.New(s3err.MissingContentLength)
	}
	if o.ContentLength < 0 && o.DecodedLength < 0 && !strings.HasPrefix(o.PayloadHash, "STREAMING-") {
		// Amazon accepts Transfer-Encoding: chunked only together with the decoded length.
		return nil, s3err.New(s3err.NotImplemented).With("Header", "Transfer-Encoding")
	}
	var err error
	if up.body, err = chunked.NewReader(up.wire, o); err != nil {
		return nil, err
	}
	if up.size = up.body.Size(); up.size > maxSize {
		return nil, tooLarge(up.size, maxSize)
	}
	up.md5, err = r.contentMD5()
	return up, err
}

// checkFraming rejects a body whose Content-Encoding has aws-chunked, while its x-amz-content-sha256 does not. Only the
// latter determines how the body is decoded, so the chunk headers would be stored as data. The messages are those of
// Amazon (benbjohnson/litestream#889, usememos/memos#4511).
func (r *request) checkFraming(hash string) error {
	encoding, present := r.lookupHeader("Content-Encoding")
	if !present || strings.HasPrefix(hash, "STREAMING-") || withoutAWSChunked(encoding) == encoding {
		return nil
	}
	if hash == "" || hash == sigv4.UnsignedPayload {
		return s3err.Argument("x-amz-content-sha256", hash,
			"aws-chunked encoding is not supported when x-amz-content-sha256 UNSIGNED-PAYLOAD is supplied.")
	}
	return s3err.Argument("x-amz-content-sha256", hash,
		"aws-chunked encoding is not supported with the specified x-amz-content-sha256 value.")
}

// refuseBody returns an error if an operation without a body got one. An aws-chunked body without data counts as empty.
func (r *request) refuseBody() error {
	if r.contentLength() <= 0 || r.header("x-amz-decoded-content-length") == "0" {
		return nil
	}
	return s3err.Newf(s3err.InvalidRequest,
		"The request included a body. Requests of this type must not include a non-empty body.")
}

// payloadHash returns x-amz-content-sha256, which determines the encoding of the body and may have its hash. If the
// request is signed, it is the signed value.
func (r *request) payloadHash() string {
	if r.verified.Version == 4 && r.verified.Scheme != sigv4.V4Post {
		return r.verified.PayloadHash
	}
	return r.header("x-amz-content-sha256")
}

// bodyChecksum returns the checksum that the client sends for the body, in a header or in a trailer.
func (r *request) bodyChecksum(up *upload) (object.ChecksumSpec, error) {
	spec, err := r.checksumHeader()
	if err != nil {
		return spec, err
	}
	announced, err := r.sdkAlgorithm()
	if err != nil {
		return spec, err
	}
	for name := range strings.SplitSeq(r.headerList("x-amz-trailer"), ",") {
		name = strings.ToLower(strings.TrimSpace(name))
		if !strings.HasPrefix(name, checksum.HeaderPrefix) {
			continue
		}
		alg := checksum.FromHeader(name)
		switch {
		case alg == checksum.None:
			return spec, s3err.Newf(s3err.InvalidRequest,
				"The value specified in the x-amz-trailer header is not supported")
		case spec.Algorithm != checksum.None:
			return spec, s3err.Newf(s3err.InvalidRequest, "Expecting a single x-amz-checksum- header")
		}
		spec = object.ChecksumSpec{Algorithm: alg, Trailer: r.trailer(up, alg)}
	}
	switch {
	case announced == checksum.None || announced == spec.Algorithm:
		return spec, nil
	case spec.Algorithm == checksum.None:
		return spec, s3err.Newf(s3err.InvalidRequest, "x-amz-sdk-checksum-algorithm specified, but no corresponding "+
			"x-amz-checksum-* or x-amz-trailer headers were found.")
	}
	return spec, s3err.Newf(s3err.InvalidRequest, "Value for x-amz-sdk-checksum-algorithm header is invalid.")
}

// trailer returns a function that returns the checksum in the trailer. It can be called after the body was read.
func (r *request) trailer(up *upload, alg checksum.Algorithm) func() (string, error) {
	return func() (string, error) {
		v, ok := up.body.Trailer(alg.Header())
		if !ok {
			return "", s3err.New(s3err.MalformedTrailer)
		}
		if _, err := checksum.Decode(alg, v); err != nil {
			return "", r.invalidChecksum(alg, "trailing header")
		}
		return v, nil
	}
}

// explain returns the error to report for err. If reading from the connection has failed, that is RequestTimeout or
// IncompleteBody, else err itself.
func (up *upload) explain(err error) error {
	if up.wire.err == nil {
		return err
	}
	var timeout net.Error
	if errors.As(up.wire.err, &timeout) && timeout.Timeout() {
		return s3err.New(s3err.RequestTimeout).WithCause(up.wire.err)
	}
	return s3err.New(s3err.IncompleteBody).WithCause(up.wire.err)
}

// digest selects which integrity check a request's XML or JSON body must carry.
type digest uint8

const (
	optionalDigest digest = iota // optional, but verified if present
	mustDigest                   // Content-MD5, a checksum or a signed hash is required
	anyDigest                    // the checksum headers describe something else than the body
)

// readXML reads a body of at most limit bytes, and decodes it into v.
func (r *request) readXML(root string, limit int64, d digest, v any) error {
	data, err := r.readDocument(limit, d)
	if err != nil {
		return err
	}
	if len(data) == 0 {
		return s3err.New(s3err.MissingRequestBody)
	}
	return r.decodeXML(data, root, v)
}

// readOptionalXML is readXML for an operation whose body is optional. It reports whether there was a body.
func (r *request) readOptionalXML(root string, v any) (bool, error) {
	switch n := r.contentLength(); {
	// The request has neither Content-Length nor chunked transfer encoding.
	case n == -2:
		return false, nil
	case n == 0 && strings.HasPrefix(r.payloadHash(), "STREAMING-"):
		return false, nil
	}
	// Checksums of an empty body are verified, too.
	data, err := r.readDocument(r.srv.cfg.Limits.XMLBody, optionalDigest)
	if err != nil || len(bytes.TrimSpace(data)) == 0 {
		return false, err
	}
	return true, r.decodeXML(data, root, v)
}

func (r *request) decodeXML(data []byte, root string, v any) error {
	if r.srv.onDocument != nil {
		r.srv.onDocument(s3xml.Describe(root, v))
	}
	return malformed(s3xml.Decode(data, root, v))
}

// malformed converts an XML decoding error to MalformedXML, and returns nil for nil. The response names an element that
// exceeds its bound.
func malformed(err error) error {
	if err == nil {
		return nil
	}
	e := s3err.New(s3err.MalformedXML)
	if bound, ok := errors.AsType[*s3xml.BoundError](err); ok {
		return e.With("ArgumentName", bound.Element)
	}
	return e
}

// Amazon's limits of some documents in bytes, from the API reference.
const (
	maxCORSDocument    = 64 << 10
	maxWebsiteDocument = 128 << 10
)

// XML and JSON bodies are read before the request is authorized. So bodies larger than smallDocument draw on a memory
// budget shared by all accounts (Limits.Documents), and must arrive within documentTime.
const (
	smallDocument = 64 << 10
	documentTime  = 5 * time.Minute
)

// readDocument reads a small request body and verifies its length and checksums.
func (r *request) readDocument(limit int64, d digest) ([]byte, error) {
	up, err := r.openBody(limit)
	if err != nil {
		var e *s3err.Error
		if errors.As(err, &e) && e.Code == s3err.EntityTooLarge {
			return nil, s3err.New(s3err.MaxMessageLengthExceeded).With("MaxMessageLengthBytes",
				strconv.FormatInt(limit, 10))
		}
		return nil, err
	}
	if r.who.Anonymous {
		if err := r.reserveMemory(up.size, r.srv.cfg.Limits.UnknownTime); err != nil {
			return nil, err
		}
	} else if up.size > smallDocument {
		if !r.srv.documents.Take(r.who.AccountID, up.size) {
			httpd.WillClose(r.fctx)
			return nil, s3err.New(s3err.SlowDown)
		}
		defer r.srv.documents.Release(r.who.AccountID, up.size)
		// Set only the deadline; the memory was reserved above.
		httpd.Hold(r.fctx, 0, documentTime)
	}
	var spec object.ChecksumSpec
	if d != anyDigest {
		if spec, err = r.bodyChecksum(up); err != nil {
			return nil, err
		}
	}
	// A payload hash of 64 characters is a real SHA-256, unlike markers such as UNSIGNED-PAYLOAD.
	if d == mustDigest && spec.Algorithm == checksum.None && up.md5 == nil && len(r.payloadHash()) != 64 {
		return nil, s3err.Newf(s3err.InvalidRequest,
			"Missing required header for this request: Content-MD5 OR x-amz-checksum-*")
	}
	data := make([]byte, 0, min(up.size+1, smallDocument))
	if data, err = appendAll(data, up.body); err != nil {
		return nil, up.explain(err)
	}
	err = verifyDocument(data, up, spec)
	r.document = err == nil
	// Keep configuration bodies for the audit log.
	if r.method == "PUT" || r.op.name == "TagResource" || r.op.name == "RestoreObject" {
		r.settings = data
	}
	return data, err
}

// appendAll reads r to its end. The caller has checked the length of the body, which limits r.
func appendAll(b []byte, r io.Reader) ([]byte, error) {
	for {
		if len(b) == cap(b) {
			b = append(b, 0)[:len(b)]
		}
		n, err := r.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		if errors.Is(err, io.EOF) {
			return b, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

func verifyDocument(data []byte, up *upload, spec object.ChecksumSpec) error {
	if up.md5 == nil && spec.Algorithm == checksum.None {
		return nil
	}
	h := checksum.NewMultiHasher(up.md5 != nil, spec.Algorithm)
	_, _ = h.Write(data)
	if up.md5 != nil && subtle.ConstantTimeCompare(h.AppendMD5(nil), up.md5) != 1 {
		return s3err.New(s3err.BadDigest)
	}
	if spec.Algorithm == checksum.None {
		return nil
	}
	want := spec.Value
	if spec.Trailer != nil {
		var err error
		if want, err = spec.Trailer(); err != nil {
			return err
		}
	}
	if got, _ := h.Value(spec.Algorithm); got.String() != want {
		return s3err.Newf(s3err.BadDigest, "The %s you specified did not match the calculated checksum.",
			spec.Algorithm)
	}
	return nil
}

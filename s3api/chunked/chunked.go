// Package chunked decodes the bodies of uploads in all encodings that S3 clients use: unencoded, with or without a
// signed SHA-256, and aws-chunked with signed or unsigned chunks, and with or without trailers.
//
// # Guarantees
//
//   - A [Reader] returns io.EOF only after it has verified everything that the client declared: the length, the hash,
//     the signatures of all chunks and of the trailers, and the names of the trailers. Data that it returned before
//     io.EOF is not verified yet. It must not become visible to anyone.
//   - Memory is constant. It does not depend on the size of the body or of its chunks, whether declared or real. The
//     length of chunk headers and trailers is limited. Large reads go directly from the source to the caller's buffer.
//   - Only x-amz-content-sha256 determines the encoding, never Content-Encoding.
//   - After io.EOF the source was read to its end, so the connection can be reused.
//
// Errors that the client caused are of type *errs.E and have one of the reasons below. Errors of the source, such as a
// lost connection or a timeout, are wrapped.
//
// The package does not compute checksums. It returns the trailers, and the caller compares them with the checksums that
// it has computed. To verify the first chunk, it needs the verified signature of the request from core/base/sigv4.
package chunked

import (
	"io"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
)

// The error reasons. Their values are the S3 codes.
const (
	IncompleteBody        errs.Reason = "IncompleteBody"
	InvalidChunkSize      errs.Reason = "InvalidChunkSizeError"
	InvalidRequest        errs.Reason = "InvalidRequest"
	MalformedTrailer      errs.Reason = "MalformedTrailerError"
	MissingContentLength  errs.Reason = "MissingContentLength"
	NotImplemented        errs.Reason = "NotImplemented"
	SHA256Mismatch        errs.Reason = "XAmzContentSHA256Mismatch"
	SignatureDoesNotMatch errs.Reason = "SignatureDoesNotMatch"
)

// Limits of the aws-chunked encoding.
const (
	maxChunkLine = 1 << 10 // size and signature of a chunk; clients send less than 100 bytes
	maxTrailer   = 8 << 10 // maximum size of all trailers together
	maxTrailers  = 16
	bufferSize   = 4 << 10
)

// Options describes a body.
type Options struct {
	// PayloadHash is the signed value of x-amz-content-sha256: Verified.PayloadHash. For a request that is not signed,
	// it is the value of the header. An empty one means UNSIGNED-PAYLOAD.
	PayloadHash string
	// ContentLength is the Content-Length of the request; -1 if it has none (Transfer-Encoding: chunked).
	ContentLength int64
	// DecodedLength is x-amz-decoded-content-length; -1 if the request has none.
	DecodedLength int64
	// Trailer is x-amz-trailer: the names of the trailers, separated by commas.
	Trailer string
	// MinChunk is the minimum size of every chunk but the last; 0 allows any size.
	MinChunk int64
	// Signature is the signature of the request. With STREAMING-AWS4-HMAC-SHA256-PAYLOAD and its variants, the first
	// chunk's signature covers it.
	Signature *sigv4.Verified
}

// Trailer is a header after the body.
type Trailer struct{ Name, Value string } // Name is in lower case

// Reader decodes a body. It is not safe for concurrent use. It need not be closed.
type Reader struct {
	src      source
	size     int64
	trailers []Trailer
	err      error // returned by all further calls of Read; may be io.EOF
}

// source decodes one encoding. Its Read verifies everything before it returns io.EOF.
type source interface{ Read(p []byte) (int, error) }

// NewReader returns a reader for the decoded body. It reads nothing from body. It returns an error if the options
// contradict each other or are not supported.
func NewReader(body io.Reader, o Options) (*Reader, error) {
	if body == nil { // the request has no body
		body = strings.NewReader("")
	}
	r := &Reader{}
	framed := strings.HasPrefix(o.PayloadHash, "STREAMING-")
	switch {
	case framed && o.DecodedLength < 0, !framed && o.ContentLength < 0 && o.DecodedLength < 0:
		return nil, errs.New(errs.Invalid, MissingContentLength, "You must provide the Content-Length HTTP header.")
	case framed && o.ContentLength >= 0 && o.DecodedLength > o.ContentLength:
		return nil, incomplete(nil)
	case framed, o.ContentLength < 0:
		r.size = o.DecodedLength
	default:
		r.size = o.ContentLength
	}
	announced, err := announcedTrailers(o.Trailer)
	if err != nil {
		return nil, err
	}
	switch o.PayloadHash {
	case "", sigv4.UnsignedPayload:
		r.src = &plain{src: body, left: r.size}
	case sigv4.StreamingUnsignedTrailer:
		// There is no signature chain, and trailers are allowed.
		r.src = newFramed(body, r, announced, nil, true, o.MinChunk)
	case sigv4.StreamingSigned, sigv4.StreamingSignedTrailer:
		if o.Signature == nil || o.Signature.Version != 4 {
			return nil, errs.New(errs.Invalid, InvalidRequest,
				"Anonymous requests don't support this x-amz-content-sha256 value. "+
					"Please use UNSIGNED-PAYLOAD or STREAMING-UNSIGNED-PAYLOAD-TRAILER.")
		}
		r.src = newFramed(body, r, announced, newChain(o.Signature), o.PayloadHash == sigv4.StreamingSignedTrailer,
			o.MinChunk)
	case sigv4.StreamingECDSA, sigv4.StreamingECDSATrailer:
		return nil, errs.New(errs.NotImplemented, NotImplemented,
			"A header you provided implies functionality that is not implemented: chunks signed with ECDSA (SigV4a)")
	default:
		// Any other value must be the body's SHA-256 in hex.
		h, err := newHashed(body, r.size, o.PayloadHash)
		if err != nil {
			return nil, err
		}
		r.src = h
	}
	return r, nil
}

// Size returns the length of the decoded body. It is known before the body is read.
func (r *Reader) Size() int64 { return r.size }

// Read reads decoded bytes. io.EOF means that the body is complete and verified.
func (r *Reader) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	if len(p) == 0 {
		return 0, nil
	}
	n, err := r.src.Read(p)
	r.err = err
	return n, err
}

// Trailers returns the trailers without their signature. It must be called after Read has returned io.EOF.
func (r *Reader) Trailers() []Trailer {
	if r.err != io.EOF {
		return nil
	}
	return r.trailers
}

// Trailer returns the value of a trailer. The name must be in lower case. It must be called after Read has returned
// io.EOF.
func (r *Reader) Trailer(name string) (string, bool) {
	for _, t := range r.Trailers() {
		if t.Name == name {
			return t.Value, true
		}
	}
	return "", false
}

// incomplete returns the error for a body that is shorter or longer than declared.
func incomplete(cause error) error {
	return &errs.E{Op: "chunked.Read", Kind: errs.Invalid, Reason: IncompleteBody, Err: cause,
		Msg: "You did not provide the number of bytes specified by the Content-Length HTTP header"}
}

// ended converts a read error in the middle of a body. An early EOF is the client's fault, and becomes IncompleteBody.
func ended(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return incomplete(io.ErrUnexpectedEOF)
	}
	return errs.Wrap("chunked.Read", errs.Internal, err)
}

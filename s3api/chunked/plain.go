package chunked

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"hash"
	"io"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// plain is an unencoded body of known length.
type plain struct {
	src  io.Reader
	left int64
}

func (s *plain) Read(p []byte) (int, error) {
	if s.left == 0 {
		return 0, drained(s.src)
	}
	if int64(len(p)) > s.left {
		p = p[:s.left]
	}
	n, err := readSome(s.src, p)
	s.left -= int64(n)
	if err == io.EOF && s.left == 0 || err == nil {
		return n, nil // the next call checks the end
	}
	return n, ended(err)
}

// hashed is an unencoded body with a known SHA-256.
type hashed struct {
	plain plain
	want  [sha256.Size]byte
	sum   hash.Hash
}

func newHashed(src io.Reader, size int64, want string) (*hashed, error) {
	h := &hashed{plain: plain{src: src, left: size}, sum: sha256.New()}
	// Clip so that Decode cannot overrun h.want. The extra digit makes an overlong value fail.
	if n, err := hex.Decode(h.want[:], []byte(clip(want, 2*sha256.Size+1))); err != nil || n != sha256.Size {
		return nil, errs.New(errs.Invalid, InvalidRequest, "The value of x-amz-content-sha256 header is invalid.")
	}
	return h, nil
}

func (s *hashed) Read(p []byte) (int, error) {
	n, err := s.plain.Read(p)
	s.sum.Write(p[:n])
	if err != io.EOF {
		return n, err
	}
	var got [sha256.Size]byte
	s.sum.Sum(got[:0])
	if subtle.ConstantTimeCompare(got[:], s.want[:]) == 1 {
		return n, io.EOF
	}
	return n, &errs.E{Op: "chunked.Read", Kind: errs.Invalid, Reason: SHA256Mismatch,
		Msg: "The provided 'x-amz-content-sha256' header does not match what was computed.",
		Detail: map[string]string{
			"ClientComputedContentSHA256": hex.EncodeToString(s.want[:]),
			"S3ComputedContentSHA256":     hex.EncodeToString(got[:]),
		}}
}

// readSome reads at least one byte, or returns an error.
func readSome(src io.Reader, p []byte) (int, error) {
	// Like bufio, give up after 100 empty reads.
	for range 100 {
		if n, err := src.Read(p); n > 0 || err != nil {
			return n, err
		}
	}
	return 0, io.ErrNoProgress
}

// drained checks that src is at its end, and returns io.EOF if it is. Reading the end also consumes the last chunk of
// HTTP's own encoding.
func drained(src io.Reader) error {
	var one [1]byte
	n, err := readSome(src, one[:])
	switch {
	case n > 0:
		return incomplete(nil)
	case err == io.EOF:
		return io.EOF
	}
	return ended(err)
}

// clip returns at most the first n bytes of s.
func clip(s string, n int) string {
	if len(s) > n {
		return s[:n]
	}
	return s
}

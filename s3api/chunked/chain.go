package chunked

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"hash"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
)

var (
	signatureName = []byte("chunk-signature=")
	chunkAlgo     = []byte("AWS4-HMAC-SHA256-PAYLOAD\n")
	trailerAlgo   = []byte("AWS4-HMAC-SHA256-TRAILER\n")
)

// chain verifies the signatures of chunks. Each signature covers the chunk and the previous signature, so chunks cannot
// be changed, removed, repeated or reordered.
type chain struct {
	key      [32]byte
	scope    string // timestamp and credential scope, each on a line
	prev     [64]byte
	received [64]byte // signature in the header of the current chunk
	data     hash.Hash
	sum      [sha256.Size]byte
	buf      []byte // the string to sign
}

func newChain(v *sigv4.Verified) *chain {
	c := &chain{key: v.SigningKey, scope: v.Timestamp + "\n" + v.Scope() + "\n", data: sha256.New()}
	copy(c.prev[:], v.SeedSignature)
	return c
}

// begin parses the signature in a chunk header. extension is what follows the size.
func (c *chain) begin(extension []byte) bool {
	sig, ok := bytes.CutPrefix(extension, signatureName)
	if !ok || len(sig) != len(c.received) {
		return false
	}
	copy(c.received[:], sig)
	c.data.Reset()
	return true
}

// end verifies the signature of the current chunk, whose data was written to c.data.
func (c *chain) end() error {
	c.data.Sum(c.sum[:0])
	buf := append(c.buf[:0], chunkAlgo...)
	buf = append(buf, c.scope...)
	buf = append(buf, c.prev[:]...)
	buf = append(buf, '\n')
	buf = append(buf, sigv4.EmptySHA256...)
	buf = append(buf, '\n')
	c.buf = hex.AppendEncode(buf, c.sum[:])
	return c.check(c.buf, c.received[:])
}

// endTrailer verifies the signature of the trailers. canonical has a line name:value for each.
func (c *chain) endTrailer(canonical, signature []byte) error {
	sum := sha256.Sum256(canonical)
	buf := append(c.buf[:0], trailerAlgo...)
	buf = append(buf, c.scope...)
	buf = append(buf, c.prev[:]...)
	buf = append(buf, '\n')
	c.buf = hex.AppendEncode(buf, sum[:])
	return c.check(c.buf, signature)
}

// check compares a signature with that of toSign. The next signature covers this one.
func (c *chain) check(toSign, signature []byte) error {
	mac := sigv4.HMAC(&c.key, toSign)
	var want [64]byte
	hex.Encode(want[:], mac[:])
	if subtle.ConstantTimeCompare(want[:], signature) != 1 {
		return unsigned("a chunk's signature is wrong")
	}
	c.prev = want
	return nil
}

type chainError string

func (e chainError) Error() string { return string(e) }

func unsigned(why chainError) error {
	return &errs.E{Op: "chunked.Read", Kind: errs.Unauthenticated, Reason: SignatureDoesNotMatch, Err: why,
		Msg: "The request signature we calculated does not match the signature you provided. " +
			"Check your key and signing method."}
}

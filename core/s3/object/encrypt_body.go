package object

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Encrypted object data is a stream of blocks. Each block is encrypted with AES-256-GCM:
//
//	block   ciphertext of up to EncryptedBlock - layers * TagSize bytes | tag
//	nonce   1 in the last block, else 0 | 0 0 0 | number of the block, 8 bytes
//
// A full block has EncryptedBlock bytes. Blobs have a checksum for each block of that size, so a range reads and
// verifies only the blocks that it needs. If blocks are reordered or the stream is truncated, the tags do not match.
// The key of a stream is derived from the object's data key and the salt of the stream. The salt is zero for object
// data, and the ID of the write for a part, so a nonce is never used twice with one key. With two layers (aws:kms:dsse)
// each block is encrypted twice, with independent keys.

// errDecrypt means that a block cannot be decrypted, although its checksum is right: it was forged, or the key is
// wrong.
var errDecrypt = errors.New("object: cannot decrypt a block")

// bodyCipher encrypts and decrypts one stream.
type bodyCipher struct{ layers []cipher.AEAD }

func newBodyCipher(key *kms.DataKey, salt rows.VersionID, layers int) *bodyCipher {
	c := &bodyCipher{layers: make([]cipher.AEAD, layers)}
	for i := range c.layers {
		mac := hmac.New(sha256.New, key[:])
		mac.Write([]byte("aureole body"))
		mac.Write([]byte{byte(i)})
		mac.Write(salt[:])
		block, err := aes.NewCipher(mac.Sum(nil))
		if err == nil {
			c.layers[i], err = cipher.NewGCM(block)
		}
		if err != nil {
			panic(fmt.Sprintf("object: AES-256-GCM: %v", err)) // never happens: the length of the key is a constant
		}
	}
	return c
}

// overhead returns how many bytes encryption adds to a block.
func (c *bodyCipher) overhead() int { return rows.TagSize * len(c.layers) }

// payload returns the size of the plaintext of a full block.
func (c *bodyCipher) payload() int { return rows.EncryptedBlock - c.overhead() }

func blockNonce(block uint64, last bool) (n [12]byte) {
	if last {
		n[0] = 1
	}
	binary.BigEndian.PutUint64(n[4:], block)
	return n
}

// encryptBlock encrypts plain in place and returns it with its tags. The capacity of plain must be sufficient for the
// tags.
func (c *bodyCipher) encryptBlock(plain []byte, block uint64, last bool) []byte {
	nonce := blockNonce(block, last)
	for _, l := range c.layers {
		plain = l.Seal(plain[:0], nonce[:], plain, nil)
	}
	return plain
}

// decryptBlock decrypts a block and appends it to dst, which may be sealed[:0].
func (c *bodyCipher) decryptBlock(dst, sealed []byte, block uint64, last bool) ([]byte, error) {
	nonce := blockNonce(block, last)
	for i := len(c.layers) - 1; i >= 0; i-- {
		var err error
		if sealed, err = c.layers[i].Open(dst, nonce[:], sealed, nil); err != nil {
			return nil, errDecrypt
		}
		dst = sealed[:0]
	}
	return sealed, nil
}

// encryptReader reads a body, hashes it and returns its encrypted stream. It returns the last block only after it has
// read the end of the body. So if reading the body fails, the stream has no last block and cannot be mistaken for a
// complete one.
type encryptReader struct {
	src   io.Reader
	c     *bodyCipher
	h     *checksum.MultiHasher
	size  int64 // bytes of the body read so far
	limit int64 // maximum size of the body
	block uint64

	ahead   [1]byte // the first byte of the next block, read ahead
	isAhead bool
	ended   error // what Read returns once rest is empty
	rest    []byte
	buf     []byte // for calls of Read with less than a block of space
}

func (r *encryptReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 && r.ended == nil && len(p) > 0 {
		into := p
		if len(p) < rows.EncryptedBlock {
			if r.buf == nil {
				r.buf = make([]byte, rows.EncryptedBlock)
			}
			into = r.buf
		}
		out, err := r.next(into[:rows.EncryptedBlock:rows.EncryptedBlock])
		r.ended = err
		if len(p) >= rows.EncryptedBlock {
			if len(out) > 0 {
				return len(out), nil
			}
			return 0, err
		}
		r.rest = out
	}
	if len(r.rest) == 0 {
		return 0, r.ended
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// next encrypts the next block into buf. The error is the one to return after that block.
func (r *encryptReader) next(buf []byte) ([]byte, error) {
	n := 0
	if r.isAhead {
		buf[0], n = r.ahead[0], 1
	}
	k, err := readUpTo(r.src, buf[n:r.c.payload()])
	n += k
	if err == nil {
		// Read one byte ahead to learn whether this block is the last.
		_, err = io.ReadFull(r.src, r.ahead[:])
		r.isAhead = err == nil
	}
	if err != nil && err != io.EOF {
		return nil, err
	}
	if r.size += int64(n); r.size > r.limit {
		return nil, tooLarge(r.limit)
	}
	if n == 0 {
		return nil, io.EOF
	}
	r.h.Write(buf[:n])
	out := r.c.encryptBlock(buf[:n], r.block, err == io.EOF)
	r.block++
	return out, err
}

package object

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

var errWrongCopy = errors.New("the paired region's copy does not match the version's checksums")

// untrustedCopy rebuilds the blobs of a version from plaintext that may be forged.
//
// No unverified byte leaves the memory: other plaintext under the same key and nonce would break AES-GCM. But the
// version's checksums cover whole parts, which need not fit in memory. So the first download of a part verifies it,
// keeps one blob, and notes the SHA-256 of the others. Those are downloaded again when they are needed.
type untrustedCopy struct {
	version  *record
	parts    []placedPart
	key      kms.DataKey
	fetch    func(offset, length int64) (io.ReadCloser, error)
	verified map[blobref.ID][sha256.Size]byte
}

// placedPart is a part with its offset in the plaintext.
type placedPart struct {
	rows.Part
	offset int64
}

func newUntrustedCopy(
	r *record, parts storedParts, fetch func(offset, length int64) (io.ReadCloser, error),
) *untrustedCopy {
	c := &untrustedCopy{version: r, fetch: fetch, verified: map[blobref.ID][sha256.Size]byte{}}
	var offset int64
	for _, p := range parts {
		if !r.Is(rows.FlagMultipart) {
			p.Size, p.MD5, p.Sums, p.Layers = r.Size, r.MD5, r.Sums, encryptionLayers(&r.Detail)
		}
		c.parts = append(c.parts, placedPart{p, offset})
		offset += p.Size
	}
	return c
}

// blob is a blobSource.
func (c *untrustedCopy) blob(_ context.Context, ref blobref.Ref) ([]byte, error) {
	i := slices.IndexFunc(c.parts, func(p placedPart) bool { return slices.Contains(p.Pieces, ref) })
	_, verified := c.verified[ref.ID]
	switch {
	case i < 0:
		return nil, errMoved
	case verified:
		return c.fetchAgain(&c.parts[i], ref)
	case c.version.Detail.DataMAC != nil: // it covers all parts
		return c.verify(c.parts, ref)
	}
	return c.verify(c.parts[i:i+1], ref)
}

// open returns the stored form of a part, from the beginning of a block to at least the offset end. h gets the
// plaintext.
func (c *untrustedCopy) open(p *placedPart, block, end int64, h *checksum.MultiHasher) (io.Reader, io.Closer, error) {
	payload := int64(rows.EncryptedBlock - p.Layers*rows.TagSize)
	// One more byte tells the encryption that a block is not the last.
	length := min(p.Size, (end/rows.EncryptedBlock+1)*payload+1) - block*payload
	body, err := c.fetch(p.offset+block*payload, length)
	if err != nil {
		return nil, nil, err
	}
	plain := io.LimitReader(body, length)
	if p.Layers == 0 {
		return io.TeeReader(plain, h), body, nil
	}
	cipher := newBodyCipher(&c.key, p.Salt, p.Layers)
	return &encryptReader{src: plain, c: cipher, h: h, limit: length, block: uint64(block)}, body, nil
}

// verify downloads parts, and returns one of their blobs if they match the version's checksums. A CRC is never enough,
// because anybody can forge it.
func (c *untrustedCopy) verify(parts []placedPart, ref blobref.Ref) ([]byte, error) {
	detail := &c.version.Detail
	data, digests := bytes.NewBuffer(make([]byte, 0, ref.Size)), map[blobref.ID][sha256.Size]byte{}
	var md5s []byte
	for _, p := range parts {
		var algorithms []checksum.Algorithm
		for _, want := range p.Sums {
			algorithms = append(algorithms, want.Algorithm)
		}
		h := checksum.NewMultiHasher(true, algorithms...)
		if err := c.download(&p, h, ref, data, digests); err != nil {
			return nil, err
		}
		for _, want := range p.Sums {
			if got, _ := h.Value(want.Algorithm); !bytes.Equal(got.Sum, want.Sum) {
				return nil, errWrongCopy
			}
		}
		// With SSE-KMS, the ETag is still a plain MD5 if the version was first stored with another method.
		plain := [md5.Size]byte(h.AppendMD5(nil))
		masked := plain
		maskETag(EncryptionMethod(detail.Enc), &c.key, &masked)
		if detail.DataMAC == nil && p.MD5 != plain && p.MD5 != masked {
			return nil, errWrongCopy
		}
		md5s = append(md5s, plain[:]...)
	}
	if detail.DataMAC != nil && !hmac.Equal(detail.DataMAC, dataMAC(&c.key, md5s)) {
		return nil, errWrongCopy
	}
	maps.Copy(c.verified, digests)
	return data.Bytes(), nil
}

// download notes the digests of a part's blobs, and writes the blob keep to data.
func (c *untrustedCopy) download(
	p *placedPart, h *checksum.MultiHasher, keep blobref.Ref, data io.Writer, digests map[blobref.ID][sha256.Size]byte,
) error {
	if p.Size == 0 {
		return nil
	}
	stored, body, err := c.open(p, 0, rows.EncryptedSize(p.Size, p.Layers), h)
	if err != nil {
		return err
	}
	defer body.Close()
	for _, ref := range p.Pieces {
		digest := sha256.New()
		var to io.Writer = digest
		if ref == keep {
			to = io.MultiWriter(digest, data)
		}
		if _, err := io.CopyN(to, stored, ref.Size); err != nil {
			return fmt.Errorf("download from the paired region: %w", err)
		}
		digests[ref.ID] = [sha256.Size]byte(digest.Sum(nil))
	}
	return nil
}

func (c *untrustedCopy) fetchAgain(p *placedPart, ref blobref.Ref) ([]byte, error) {
	var start int64
	for _, before := range p.Pieces[:slices.Index(p.Pieces, ref)] {
		start += before.Size
	}
	stored, body, err := c.open(p, start/rows.EncryptedBlock, start+ref.Size, checksum.NewMultiHasher(false))
	if err != nil {
		return nil, err
	}
	defer body.Close()
	skip := start % rows.EncryptedBlock
	data := make([]byte, skip+ref.Size)
	if _, err := io.ReadFull(stored, data); err != nil {
		return nil, fmt.Errorf("download from the paired region: %w", err)
	}
	if sha256.Sum256(data[skip:]) != c.verified[ref.ID] {
		return nil, errWrongCopy
	}
	return data[skip:], nil
}

// dataMAC returns rows.Detail.DataMAC, given the MD5s of the plaintext of all parts.
func dataMAC(key *kms.DataKey, md5s []byte) []byte {
	mac := hmac.New(sha256.New, key[:])
	mac.Write([]byte("aureole data"))
	mac.Write(md5s)
	return mac.Sum(nil)
}

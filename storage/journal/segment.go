package journal

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// format is the first byte of a header. Back references of objects begin with small numbers.
const format = 'J'

// header is the back reference of a segment, in big endian. The data of a segment is a sequence of changes (deleted?,
// key, value or end of range), compressed with S2 and encrypted with AES-256-GCM, which authenticates the header too.
type header struct {
	Format   byte
	Shards   uint16
	Sequence int64 // increases along the chain, with gaps
	Previous blobref.ID
	// Base is the Sequence at which a replay must start to end here. It is 0 unless the segment is a recovery point.
	Base int64
	Time int64 // the round has all commits before this time, in Unix milliseconds
}

func (h header) encode() blobref.BackRef {
	data, _ := binary.Append(nil, binary.BigEndian, h) // cannot fail: the size is fixed
	return data
}

func decodeHeader(owner blobref.BackRef) (h header, err error) {
	if _, err = binary.Decode(owner, binary.BigEndian, &h); err != nil || h.Format != format {
		return h, errors.New("journal: unknown segment header")
	}
	return h, nil
}

// segment is a blob of the journal.
type segment struct {
	Ref    blobref.Ref
	Header header
}

var errDecrypt = errors.New("no version of the master key decrypts it")

func (s segment) cipher(masterKey []byte) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, masterKey, s.Ref.ID[:], "aureole metadata journal", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// writeSegment stores compressed changes, and overwrites them.
func writeSegment(ctx context.Context, pool *blobpool.Pool, masterKey []byte, h header, data []byte) (segment, error) {
	s := segment{Ref: blobref.Ref{ID: blobref.NewJournalID()}, Header: h}
	aead, err := s.cipher(masterKey)
	if err != nil {
		return s, err
	}
	data = aead.Seal(data[:0], nil, data, h.encode())
	s.Ref.Partition, s.Ref.Size = pool.PartitionOf(s.Ref.ID[:]), int64(len(data))
	w, err := pool.CreateAs(ctx, s.Ref, h.encode())
	if err != nil {
		return s, err
	}
	defer w.Abort()
	if _, err := w.Write(data); err != nil {
		return s, err
	}
	return s, w.Commit(ctx)
}

// read returns the compressed changes.
func (s segment) read(ctx context.Context, pool *blobpool.Pool, masterKeys [][]byte) ([]byte, error) {
	r, err := pool.Open(ctx, s.Ref)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	sealed := bytes.NewBuffer(make([]byte, 0, s.Ref.Size))
	if _, err := r.WriteRange(ctx, sealed, 0, s.Ref.Size); err != nil {
		return nil, err
	}
	for _, key := range slices.Backward(masterKeys) {
		aead, err := s.cipher(key)
		if err != nil {
			return nil, err
		}
		if data, err := aead.Open(nil, nil, sealed.Bytes(), s.Header.encode()); err == nil {
			return data, nil
		}
	}
	return nil, fmt.Errorf("segment %s: %w", s.Ref.ID, errDecrypt)
}

func appendChange(to peer.Message, deleted bool, key, value []byte) peer.Message {
	return to.Bool(deleted).Bytes(key).Bytes(value)
}

func applyChanges(compressed []byte, to local.RowWriter) error {
	var d peer.Decoder
	for d.Rest, d.Err = s2.Decode(nil, compressed); len(d.Rest) > 0 && d.Err == nil; {
		switch deleted, key, value := d.Bool(), d.Bytes(), d.Bytes(); {
		case d.Err != nil:
		case deleted:
			d.Err = to.Delete(key, value)
		default:
			d.Err = to.Put(key, value)
		}
	}
	return d.Err
}

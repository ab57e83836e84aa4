package cold

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// A remote object holds one blob, split into blocks, each encrypted by AES-256-GCM with its number as the nonce. The
// key is derived from the tier's secret and the object's name, which has the IDs of the tiered copy and of the blob.
// Blobs never change, so a repeated upload has the same bytes. The record has the size, so truncation is detected.
const (
	blockSize   = 64 << 10
	sealedBlock = blockSize + rows.TagSize
)

func sealedSize(size int64) int64 { return size + (size+blockSize-1)/blockSize*rows.TagSize }

func nonce(block int64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 4, 12), uint64(block))
}

// remote is the location of one version's data in a remote tier.
type remote struct {
	*store
	bucket Bucket
	dir    string // the prefix of the tiered copy's objects
	secret iam.Secret
}

func (s *Service) remote(ctx context.Context, target string, id rows.VersionID) (*remote, error) {
	all, err := s.settings(ctx)
	if err != nil {
		return nil, err
	}
	r := &remote{store: all.ofTarget(target)}
	if r.store == nil {
		return nil, fmt.Errorf("cold: the target %s is not a remote tier", target)
	}
	r.dir = r.Prefix + id.String() + "/"
	if r.secret, err = s.cfg.Sealer.Open(settingsTable.Prefix, r.Sealed); err != nil {
		return nil, err
	}
	if r.bucket, err = s.cfg.Bucket(ctx, target); err != nil {
		return nil, unavailable(err)
	}
	return r, nil
}

func (r *remote) keyOf(ref blobref.Ref) string { return r.dir + hex.EncodeToString(ref.ID[:]) }

func (r *remote) cipherOf(ref blobref.Ref) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(r.secret.Reveal()), nil, r.keyOf(ref), 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// upload writes a blob, and reads it back.
func (r *remote) upload(ctx context.Context, ref blobref.Ref, content io.Reader) (Object, error) {
	aead, err := r.cipherOf(ref)
	if err != nil {
		return Object{}, err
	}
	// The pipe keeps an HTTP client from reading content after Put has returned.
	from, to := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { to.CloseWithError(encrypt(to, content, ref.Size, aead)) })
	o, err := r.bucket.Put(ctx, r.keyOf(ref), from, sealedSize(ref.Size))
	from.Close()
	writing.Wait()
	if err != nil {
		return o, err
	}
	back, err := r.open(ctx, ref, o.Version, ref.Size)
	if err != nil {
		return o, err
	}
	defer back.Close()
	if _, err = back.WriteRange(ctx, io.Discard, 0, ref.Size); err != nil && o.Version != "" {
		// keeps failed attempts from piling up; leftovers are removed when the move finishes
		_ = r.bucket.Delete(ctx, o, false)
	}
	return o, err
}

func encrypt(w io.Writer, content io.Reader, size int64, aead cipher.AEAD) error {
	buf := make([]byte, sealedBlock)
	for off := int64(0); off < size; off += blockSize {
		plain := buf[:min(blockSize, size-off)]
		if _, err := io.ReadFull(content, plain); err != nil {
			return fmt.Errorf("cold: read a blob: %w", err)
		}
		if _, err := w.Write(aead.Seal(buf[:0], nonce(off/blockSize), plain, nil)); err != nil {
			return err
		}
	}
	return nil
}

// Open returns a reader for a blob of the tiered copy with the given ID, up to the offset end. If the tiered copy does
// not exist any more, the error is kv.ErrNotFound.
func (s *Service) Open(ctx context.Context, of Name, id rows.VersionID, ref blobref.Ref, end int64) (*Reader, error) {
	var p piece
	if _, err := s.get(ctx, s.shardOf(of), rowKey(tagPiece, id[:], ref.ID[:]), &p); err != nil {
		return nil, err
	}
	r, err := s.remote(ctx, p.Target, id)
	if err != nil {
		return nil, err
	}
	return r.open(ctx, ref, p.Version, end)
}

// Locator returns the name of a blob of the tiered copy id, for another process.
func Locator(bucket rows.BucketID, key string, id rows.VersionID, ref blobref.Ref) []byte {
	return append(rows.KeyWithID(tagPiece, bucket, key, id), rows.EncodeRefs([]blobref.Ref{ref})...)
}

// ParseLocator returns the blob that a Locator names.
func ParseLocator(locator []byte) (of Name, id rows.VersionID, ref blobref.Ref, err error) {
	var rest []byte
	if of.Bucket, of.Key, id, rest, err = rows.DecodeKeyed(locator); err == nil {
		if refs, err := rows.DecodeRefs(rest); err == nil && len(refs) == 1 {
			return of, id, refs[0], nil
		}
	}
	return of, id, ref, errs.New(errs.Invalid, "", "that is not the locator of a tiered blob")
}

// CopyBlob writes the authenticated content of a blob of the tiered copy id to w.
func (s *Service) CopyBlob(ctx context.Context, of Name, id rows.VersionID, ref blobref.Ref, w io.Writer) error {
	r, err := s.Open(ctx, of, id, ref, ref.Size)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = r.WriteRange(ctx, w, 0, ref.Size)
	return err
}

func (r *remote) open(ctx context.Context, ref blobref.Ref, version string, end int64) (*Reader, error) {
	aead, err := r.cipherOf(ref)
	return &Reader{
		ctx: ctx, bucket: r.bucket, object: Object{r.keyOf(ref), version}, aead: aead, buf: make([]byte, sealedBlock),
		end: min(ref.Size, (end+blockSize-1)/blockSize*blockSize),
	}, err
}

// Reader returns the authenticated bytes of a blob. Consecutive reads share one request. It must not be used by several
// goroutines at once.
type Reader struct {
	ctx    context.Context
	bucket Bucket
	object Object
	aead   cipher.AEAD
	end    int64 // end offset of the last block that is needed

	stream io.ReadCloser // continues after block
	block  int64
	plain  []byte // plaintext of block, in buf; nil if there is none
	buf    []byte
}

// at returns the rest of the block that contains an offset.
func (r *Reader) at(off int64) ([]byte, error) {
	if off >= r.end {
		return nil, io.EOF
	}
	if block := off / blockSize; r.plain == nil || block != r.block {
		sealed := r.buf[:sealedSize(min(blockSize, r.end-block*blockSize))]
		r.plain = nil
		err := r.fetch(block, sealed)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, r.damaged(err)
		} else if err != nil {
			return nil, unavailable(err)
		}
		r.block = block
		if r.plain, err = r.aead.Open(sealed[:0], nonce(block), sealed, nil); err != nil {
			return nil, r.damaged(err)
		}
	}
	return r.plain[off%blockSize:], nil
}

// fetch reads a block. It makes a new request if the tier has closed the last one, as it may for a slow client.
func (r *Reader) fetch(block int64, sealed []byte) error {
	if r.stream != nil && block == r.block+1 {
		if _, err := io.ReadFull(r.stream, sealed); err == nil {
			return nil
		}
	}
	r.Close()
	stream, err := r.bucket.Get(r.ctx, r.object, block*sealedBlock, sealedSize(r.end)-block*sealedBlock)
	if err != nil {
		return err
	}
	if _, err := io.ReadFull(stream, sealed); err != nil {
		stream.Close()
		return fmt.Errorf("read %s: %v", r.object.Key, err) // not wrapped, so that callers cannot mistake it for EOF
	}
	r.stream = stream
	return nil
}

func (r *Reader) damaged(err error) error {
	return &errs.E{Kind: errs.Corrupt, Msg: "A part of the object is missing or damaged.",
		Err: fmt.Errorf("%s in its remote tier: %w", r.object.Key, err)}
}

func unavailable(err error) error {
	return &errs.E{Kind: errs.Unavailable, Msg: "The remote tier for the object's storage class is not available.",
		Err: err}
}

// ReadAt implements io.ReaderAt.
func (r *Reader) ReadAt(p []byte, off int64) (int, error) {
	n, err := r.WriteRange(r.ctx, bytes.NewBuffer(p[:0]), off, int64(len(p)))
	return int(n), err
}

// WriteRange writes n bytes from an offset to w.
func (r *Reader) WriteRange(_ context.Context, w io.Writer, off, n int64) (done int64, _ error) {
	for done < n {
		plain, err := r.at(off + done)
		if err != nil {
			return done, err
		}
		k, err := w.Write(plain[:min(int64(len(plain)), n-done)])
		done += int64(k)
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// Close ends the request. It never fails.
func (r *Reader) Close() error {
	if r.stream != nil {
		r.stream.Close()
		r.stream = nil
	}
	return nil
}

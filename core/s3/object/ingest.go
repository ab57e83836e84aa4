package object

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// bodySource is an incoming request body, with the properties that the client declared for it.
type bodySource struct {
	body    io.Reader
	size    int64 // -1 when unknown
	maxSize int64 // maximum size if the size is unknown
	md5     []byte
	sums    []ChecksumSpec
	compute []checksum.Algorithm // checksums to compute even if the client did not ask for them
	inline  int                  // objects up to this size are kept in memory; if negative, none are
	cipher  *bodyCipher          // encrypts the object data; nil stores it in plaintext
}

// storedBody is a body that was read completely and whose checksums match. No record refers to it yet.
type storedBody struct {
	size   int64
	md5    [16]byte
	sums   []checksum.Value
	inline []byte // the body, if it is small and not empty
	pieces []blobref.Ref

	one  [1]byte // buffer to check for the end of the body
	algs [2]checksum.Algorithm
}

// blobPlacer determines the partitions and back references of the blobs of object data.
type blobPlacer struct {
	bucket rows.BucketID
	key    string
	id     rows.VersionID
	owner  blobref.BackRef
	n      uint32
}

// ingest reads a body and verifies it. It keeps small objects in memory and writes larger ones to blobs. After an error
// it deletes the blobs it has written.
func (bs *dataStore) ingest(ctx context.Context, src *bodySource, pl *blobPlacer) (*storedBody, error) {
	in := &storedBody{}
	algs, err := src.algorithms(in.algs[:0])
	if err != nil {
		return nil, err
	}
	// Only bodies that may need blobs count toward the limit on concurrent uploads.
	if src.size < 0 || src.size > int64(src.inline) {
		if bs.pools.uploads.Add(1) > int64(bs.maxUploads) {
			bs.pools.uploads.Add(-1)
			return nil, errBusy
		}
		defer bs.pools.uploads.Add(-1)
	}
	h := bs.pools.hasher(algs)
	defer bs.pools.release(h, algs)
	switch {
	case src.cipher != nil:
		err = bs.ingestEncrypted(ctx, src, pl, in, h)
	case src.size < 0:
		err = bs.ingestUnknownSize(ctx, src, pl, in, h)
	case src.size <= int64(src.inline):
		err = ingestInline(src, in, h)
	default:
		err = bs.ingestBlobs(ctx, src, pl, in, h)
	}
	if err == nil {
		err = src.verify(in, h, algs)
	}
	if err != nil {
		bs.dropBlobs(ctx, in.pieces)
		return nil, err
	}
	return in, nil
}

// ingestEncrypted is ingest for a body that is stored encrypted. Checksums and size are those of the plaintext.
func (bs *dataStore) ingestEncrypted(
	ctx context.Context, src *bodySource, pl *blobPlacer, in *storedBody, h *checksum.MultiHasher,
) error {
	if src.size >= 0 && src.size <= int64(src.inline) {
		if err := ingestInline(src, in, h); err != nil || src.size == 0 {
			return err
		}
		in.inline = src.cipher.encryptBlock(slices.Grow(in.inline, src.cipher.overhead()), 0, true)
		return nil
	}
	// r hashes the plaintext, so the calls below get no hasher.
	r := &encryptReader{src: src.body, c: src.cipher, h: h, limit: src.sizeLimit()}
	sealed := bodySource{body: r, size: src.size, maxSize: math.MaxInt64, inline: src.inline}
	if src.inline >= 0 {
		sealed.inline = min(src.inline+src.cipher.overhead(), rows.EncryptedBlock)
	}
	var err error
	if src.size < 0 {
		err = bs.ingestUnknownSize(ctx, &sealed, pl, in, nil)
	} else {
		sealed.size = rows.EncryptedSize(src.size, len(src.cipher.layers))
		err = bs.ingestBlobs(ctx, &sealed, pl, in, nil)
	}
	in.size = r.size
	return err
}

// sizeLimit returns the maximum size of an object whose size is unknown.
func (src *bodySource) sizeLimit() int64 {
	// MaxInt64 lifts the PutObject limit, for imports and for ciphertext. Other values can only lower it.
	if src.maxSize <= 0 || src.maxSize > MaxPutSize && src.maxSize != math.MaxInt64 {
		return MaxPutSize
	}
	return src.maxSize
}

// algorithms returns the algorithms to compute. It returns an error if the client sent an impossible checksum value.
func (src *bodySource) algorithms(algs []checksum.Algorithm) ([]checksum.Algorithm, error) {
	algs = append(algs, src.compute...)
	for i := range src.sums {
		spec := &src.sums[i]
		if !spec.Algorithm.Valid() {
			return nil, invalidRequest("Checksum algorithm provided is unsupported. "+
				"Please try again with any of the valid types: %s",
				strings.ReplaceAll(fmt.Sprint(checksum.Algorithms()), " ", ", "))
		}
		if spec.Value != "" {
			if _, err := spec.decode(spec.Value); err != nil {
				return nil, err
			}
		}
		if !containsAlgorithm(algs, spec.Algorithm) {
			algs = append(algs, spec.Algorithm)
		}
	}
	if src.md5 != nil && len(src.md5) != 16 {
		return nil, errs.New(errs.Invalid, "InvalidDigest", "The Content-MD5 you specified was invalid.")
	}
	return algs, nil
}

func containsAlgorithm(algs []checksum.Algorithm, a checksum.Algorithm) bool {
	for _, b := range algs {
		if a == b {
			return true
		}
	}
	return false
}

func (spec *ChecksumSpec) decode(value string) ([]byte, error) {
	want, err := checksum.Decode(spec.Algorithm, value)
	if err != nil {
		return nil, invalidRequest("Value for %s header is invalid.", spec.Algorithm.Header())
	}
	return want, nil
}

// ingestInline reads a small object of known size into memory.
func ingestInline(src *bodySource, in *storedBody, h *checksum.MultiHasher) error {
	in.size = src.size
	if src.size > 0 {
		in.inline = make([]byte, src.size)
		if _, err := io.ReadFull(src.body, in.inline); err != nil {
			return bodyError(err)
		}
		h.Write(in.inline)
	}
	return in.expectEnd(src.body)
}

// ingestBlobs writes a body of known size to blobs. While one blob is being committed, it already fills the next one.
func (bs *dataStore) ingestBlobs(
	ctx context.Context, src *bodySource, pl *blobPlacer, in *storedBody, h *checksum.MultiHasher,
) error {
	buf := bs.pools.buffer(src.size)
	defer bs.pools.put(buf)
	defer h.Wait()
	var previous asyncCommit
	for left := src.size; left > 0; {
		recordProgress(ctx)
		size := min(left, bs.blobSize)
		w, err := bs.writeBlob(ctx, src.body, size, pl, h, buf)
		if berr := previous.wait(in); err == nil && berr != nil {
			w.Abort()
			err = berr
		}
		if err != nil {
			return err
		}
		if left -= size; left > 0 {
			previous.start(ctx, w)
			continue
		}
		if err := w.Commit(ctx); err != nil {
			return err
		}
		in.add(w)
	}
	return in.expectEnd(src.body)
}

// asyncCommit commits a blob in the background.
type asyncCommit struct {
	w    *blobpool.Writer
	done chan error
}

func (c *asyncCommit) start(ctx context.Context, w *blobpool.Writer) {
	c.w, c.done = w, make(chan error, 1)
	go func() { c.done <- w.Commit(ctx) }()
}

// wait waits for the commit, if there is one, and returns its error.
func (c *asyncCommit) wait(in *storedBody) error {
	if c.w == nil {
		return nil
	}
	err := <-c.done
	if err == nil {
		in.add(c.w)
	}
	c.w = nil
	return err
}

// add adds a committed blob to the body.
func (in *storedBody) add(w *blobpool.Writer) {
	in.pieces = append(in.pieces, w.Ref())
	in.size += w.Ref().Size
}

// writeBlob copies the next size bytes of a body into a new blob.
func (bs *dataStore) writeBlob(
	ctx context.Context, body io.Reader, size int64, pl *blobPlacer, h *checksum.MultiHasher, buf []byte,
) (*blobpool.Writer, error) {
	w, err := bs.createBlob(ctx, pl, size)
	if err != nil {
		return nil, err
	}
	if err := bs.copyHashed(w, body, size, h, buf); err != nil {
		w.Abort()
		return nil, err
	}
	return w, nil
}

// copyHashed copies size bytes of a body to w, and to h unless it is nil. buf is in use until h.Wait has returned.
//
// MD5 takes as long as everything else combined, so the copy is double-buffered: one half of buf is hashed while this
// goroutine writes it and fills the other half. Hashing runs on a spare core if there is one, and is otherwise batched
// with other uploads.
func (bs *dataStore) copyHashed(w io.Writer, body io.Reader, size int64, h *checksum.MultiHasher, buf []byte) error {
	h.Wait()
	spareCore, next := false, buf
	if h != nil && size > int64(len(buf)) {
		spareCore = len(buf) == copyLen && bs.pools.uploads.Load() < int64(runtime.GOMAXPROCS(0))
		buf, next = buf[:len(buf)/2], buf[len(buf)/2:]
	}
	var hashing sync.WaitGroup
	defer hashing.Wait()
	for left := size; left > 0; buf, next = next, buf {
		// Full buffers make full blocks in the blob, even if the reader returns less at a time.
		p := buf[:min(left, int64(len(buf)))]
		if _, err := io.ReadFull(body, p); err != nil {
			return bodyError(err)
		}
		if spareCore {
			hashing.Wait()
			hashing.Go(func() { h.Write(p) })
		} else if h != nil {
			h.Start(&bs.pools.md5, p)
		}
		if _, err := w.Write(p); err != nil {
			return err
		}
		left -= int64(len(p))
	}
	return nil
}

// ingestUnknownSize reads a body of unknown size, one buffer at a time.
func (bs *dataStore) ingestUnknownSize(
	ctx context.Context, src *bodySource, pl *blobPlacer, in *storedBody, h *checksum.MultiHasher,
) error {
	buf := bs.pools.buffer(copyLen)
	defer func() { bs.pools.put(buf) }()
	maxSize := src.sizeLimit()
	for {
		if len(buf) < copyLen && len(in.pieces) > 0 { // try again, a large buffer may be free now
			bs.pools.put(buf)
			if buf = bs.pools.buffer(copyLen); len(buf) < copyLen && len(in.pieces) >= maxShort {
				return errBusy
			}
		}
		n, err := readUpTo(src.body, buf[:min(int64(len(buf)), bs.blobSize)])
		if err != nil && err != io.EOF {
			return bodyError(err)
		}
		if in.size+int64(n) > maxSize {
			return tooLarge(maxSize)
		}
		if h != nil {
			h.Write(buf[:n])
		}
		switch {
		case n == 0:
			return nil
		// err can only be io.EOF here: the whole body arrived in the first buffer.
		case len(in.pieces) == 0 && n <= src.inline && err != nil:
			in.size, in.inline = int64(n), bytes.Clone(buf[:n])
			return nil
		}
		if err := bs.writeChunk(ctx, buf[:n], pl, in); err != nil {
			return err
		}
		if err != nil {
			return nil
		}
	}
}

// readUpTo reads until buf is full or r returns an error, which it passes on. With io.ReadFull, the end of a body could
// not be told from the io.ErrUnexpectedEOF of a body that is cut off.
func readUpTo(r io.Reader, buf []byte) (n int, err error) {
	for n < len(buf) && err == nil {
		var k int
		k, err = r.Read(buf[n:])
		n += k
	}
	return n, err
}

func (bs *dataStore) writeChunk(ctx context.Context, data []byte, pl *blobPlacer, in *storedBody) error {
	w, err := bs.createBlob(ctx, pl, int64(len(data)))
	if err != nil {
		return err
	}
	if _, err := w.Write(data); err != nil {
		w.Abort()
		return err
	}
	if err := w.Commit(ctx); err != nil {
		return err
	}
	in.add(w)
	return nil
}

func (bs *dataStore) createBlob(ctx context.Context, pl *blobPlacer, size int64) (*blobpool.Writer, error) {
	id := blobref.NewPieceID(pl.n)
	return bs.blobs.CreateAs(ctx, blobref.Ref{ID: id, Partition: bs.partition(pl, size), Size: size}, pl.owner)
}

// partition returns the partition for the next blob.
func (bs *dataStore) partition(pl *blobPlacer, size int64) blobref.Partition {
	row := rows.ChunkKey(pl.bucket, pl.key, pl.id, pl.n)
	pl.n++
	return bs.blobs.ChoosePartition(row, size)
}

// expectEnd checks that the body ends here. Readers of chunked bodies verify signatures and trailers when they reach
// the end.
func (in *storedBody) expectEnd(body io.Reader) error {
	if body == nil {
		return nil
	}
	for {
		switch n, err := body.Read(in.one[:]); {
		case n > 0:
			return errs.New(errs.Invalid, IncompleteBody, "The body is longer than the Content-Length you declared.")
		case err == io.EOF:
			return nil
		case err != nil:
			return bodyError(err)
		}
	}
}

// bodyError returns the error for a body that could not be read. If a front end returned an *errs.E, it is kept.
func bodyError(err error) error {
	var e *errs.E
	switch {
	case errors.As(err, &e), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return &errs.E{Kind: errs.Invalid, Reason: IncompleteBody, Err: err,
		Msg: "You did not provide the number of bytes specified by the Content-Length HTTP header"}
}

func tooLarge(limit int64) error {
	e := errs.New(errs.Invalid, EntityTooLarge, "Your proposed upload exceeds the maximum allowed size")
	e.Detail = map[string]string{"MaxSizeAllowed": itoa(limit)}
	return e
}

// verify compares the computed checksums with those of the client. It returns an error if they differ, before anything
// is committed.
func (src *bodySource) verify(in *storedBody, h *checksum.MultiHasher, algs []checksum.Algorithm) error {
	h.AppendMD5(in.md5[:0])
	if src.md5 != nil && !bytes.Equal(src.md5, in.md5[:]) {
		e := errs.New(errs.Invalid, BadDigest, "The Content-MD5 you specified did not match what we received.")
		expected := hex.EncodeToString(src.md5)
		if src.inline < 0 { // Amazon returns the checksum of a part as the client sent it
			expected = base64.StdEncoding.EncodeToString(src.md5)
		}
		e.Detail = map[string]string{
			"ExpectedDigest": expected, "CalculatedDigest": base64.StdEncoding.EncodeToString(in.md5[:]),
		}
		return e
	}
	in.sums = make([]checksum.Value, 0, len(algs))
	for _, a := range algs {
		v, _ := h.Value(a)
		in.sums = append(in.sums, v)
	}
	for i := range src.sums {
		spec := &src.sums[i]
		value := spec.Value
		if spec.Trailer != nil {
			var err error
			if value, err = spec.Trailer(); err != nil {
				return bodyError(err)
			}
		}
		if value == "" {
			continue
		}
		want, err := spec.decode(value)
		if err != nil {
			return err
		}
		for _, got := range in.sums {
			if got.Algorithm == spec.Algorithm && !bytes.Equal(got.Sum, want) {
				return errs.New(errs.Invalid, BadDigest, "The %v you specified did not match the calculated checksum.",
					spec.Algorithm)
			}
		}
	}
	return nil
}

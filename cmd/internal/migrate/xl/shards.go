package xl

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"

	"github.com/klauspost/reedsolomon"
	"github.com/minio/highwayhash"
)

// hashKey is the key of the checksums in shards. It is a constant of the format, and no secret.
const hashKey = "\x4b\xe7\x34\xfa\x8e\x23\x8a\xcd\x26\x3e\x83\xe6\xbb\x96\x85\x52" +
	"\x04\x0f\x93\x5d\xa3\x9f\x44\x14\x97\xe0\x9d\x13\x22\xde\x36\xa0"

// shard is one drive's erasure-coded share of a version.
type shard struct {
	drive  *drive
	index  int // from 0; the data shards come first
	inline extent
}

// shardReader reads the stored bytes of a part, block by block. Each shard holds one piece of every block. The reader
// verifies each piece's checksum, and computes the pieces that are missing or damaged from the parity.
type shardReader struct {
	v        *Version
	part     Part
	block    int64      // number of the next block
	files    []*os.File // by position in v.shards; opened at first use
	reported []bool     // shards already reported as damaged
	buffers  [][]byte   // by index of the shard
	pending  [][]byte   // the rest of the current block
}

func newShardReader(v *Version, part Part) *shardReader {
	return &shardReader{
		v: v, part: part, files: make([]*os.File, len(v.shards)), reported: make([]bool, len(v.shards)),
		buffers: make([][]byte, v.data+v.parity),
	}
}

func (r *shardReader) Read(p []byte) (int, error) {
	if len(r.pending) == 0 {
		if err := r.readBlock(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.pending[0])
	if r.pending[0] = r.pending[0][n:]; len(r.pending[0]) == 0 {
		r.pending = r.pending[1:]
	}
	return n, nil
}

func (r *shardReader) readBlock() error {
	v := r.v
	length := min(v.block, r.part.stored-r.block*v.block)
	if length <= 0 {
		return io.EOF
	}
	size := (length + v.data - 1) / v.data
	buffer := func(index int) []byte {
		if r.buffers[index] == nil { // the first block is the largest
			r.buffers[index] = make([]byte, highwayhash.Size+size)
		}
		return r.buffers[index][:highwayhash.Size+size]
	}
	pieces, have := make([][]byte, len(r.buffers)), int64(0)
	var failure error
	for i, s := range v.shards {
		if have == v.data || pieces[s.index] != nil {
			continue
		}
		buf := buffer(s.index)
		if err := r.readPiece(i, buf); err != nil {
			failure = fmt.Errorf("%s: %v", s.drive.path(r.fileName(s)), err) // not wrapped: io.EOF is damage here
			if !r.reported[i] {
				r.reported[i] = true
				v.deployment.damaged(s.drive.path(r.fileName(s)), err)
			}
			continue
		}
		pieces[s.index] = buf[highwayhash.Size:]
		have++
	}
	if have < v.data {
		return fmt.Errorf("%w: part %d has %d of the %d shards that it needs: %v", ErrUnreadable, r.part.Number, have,
			v.data, failure)
	}
	if slices.ContainsFunc(pieces[:v.data], func(p []byte) bool { return p == nil }) {
		for i := range pieces[:v.data] {
			if pieces[i] == nil {
				// An empty slice marks the piece as missing, and gives the decoder a buffer to rebuild it in.
				pieces[i] = buffer(i)[:0]
			}
		}
		if err := v.deployment.reconstruct(pieces, int(v.data)); err != nil {
			return err
		}
	}
	for i := 0; length > 0; i, length = i+1, length-size {
		r.pending = append(r.pending, pieces[i][:min(size, length)])
	}
	r.block++
	return nil
}

func (r *shardReader) fileName(s shard) string {
	if s.inline.offset > 0 {
		return r.v.dir + "/" + journalFile
	}
	return r.v.dir + "/" + r.v.dataDir.String() + "/part." + strconv.Itoa(r.part.Number)
}

// readPiece fills buf with the checksum and the piece that v.shards[i] has of the next block.
func (r *shardReader) readPiece(i int, buf []byte) (err error) {
	s := r.v.shards[i]
	// In a shard, each earlier block takes one checksum and one full-size piece.
	offset := r.block * (highwayhash.Size + (r.v.block+r.v.data-1)/r.v.data)
	switch {
	case s.inline.offset > 0 && offset+int64(len(buf)) > s.inline.length:
		return io.ErrUnexpectedEOF
	case s.inline.content != nil:
		copy(buf, s.inline.content[offset:])
	default:
		if r.files[i] == nil {
			if r.files[i], _, err = openFile(s.drive.root, r.fileName(s)); err != nil {
				return err
			}
		}
		if _, err := r.files[i].ReadAt(buf, s.inline.offset+offset); err != nil {
			return err
		}
	}
	if sum := highwayhash.Sum(buf[highwayhash.Size:], []byte(hashKey)); !bytes.HasPrefix(buf, sum[:]) {
		return errors.New("wrong checksum")
	}
	return nil
}

func (r *shardReader) Close() (err error) {
	for _, f := range r.files {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}

// reconstruct rebuilds the missing entries of pieces[:data] from parity.
func (d *Deployment) reconstruct(pieces [][]byte, data int) error {
	shape := [2]int{data, len(pieces) - data}
	code, ok := d.codes.Load(shape)
	if !ok {
		var err error
		if code, err = reedsolomon.New(shape[0], shape[1], reedsolomon.WithMaxGoroutines(1)); err != nil {
			return err
		}
		d.codes.Store(shape, code)
	}
	return code.(reedsolomon.Encoder).ReconstructData(pieces)
}

// Package erasure turns a blob into the fragments of a Reed-Solomon code, and fragments back into the blob.
//
// # Format
//
// A blob is padded with zeros to a multiple of the number of data fragments, and cut into stripes. A stripe has one
// cell of 64 KiB for each data fragment, in the order of their indexes; the cells of the last stripe are shorter, and
// equal in length. Parity is computed over GF(2^8) with the Cauchy matrix, as by ISA-L's gf_gen_cauchy1_matrix. The
// same blob and code always give the same bytes.
//
// # Guarantees
//
//   - Memory does not depend on the size of a blob.
//   - A [Decoder] returns the blob's bytes or an error, as long as each [Source] returns its fragment's bytes or an
//     error. The code itself detects no damage.
//   - A range reads only the stripes that it touches. A range that is shorter than a stripe reads only its own cells,
//     unless one of them cannot be read.
//
// # Dependencies
//
// The package is independent of devices, nodes and the ring.
package erasure

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/klauspost/reedsolomon"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// CellSize is the size of a cell, one fragment's part of a stripe. It matches a device's checksum block size.
const CellSize = 64 << 10

// Locate returns where the byte at offset off of a blob is: in which data fragment and at which offset there. n is the
// number of bytes from there to the end of the cell. fragment is any fragment of the blob; off may be in the padding.
func Locate(fragment blobref.Ref, off int64) (index int, at, n int64) {
	stripeSize := int64(fragment.Fragment.Code.Data) * CellSize
	start, within := off/stripeSize*CellSize, off%stripeSize
	cell := min(CellSize, fragment.Size-start)
	return int(within / cell), start + within%cell, cell - within%cell
}

// Codec holds the matrices and buffers that encoders and decoders share. The zero value is ready, and is safe for
// concurrent use.
type Codec struct {
	matrices sync.Map // reedsolomon.Encoder by blobref.Code
	cells    sync.Pool
	streams  atomic.Int32 // number of streams that are open
}

func (c *Codec) matrix(code blobref.Code) (reedsolomon.Encoder, error) {
	if m, ok := c.matrices.Load(code); ok {
		return m.(reedsolomon.Encoder), nil
	}
	m, err := reedsolomon.New(int(code.Data), int(code.Parity), reedsolomon.WithCauchyMatrix(),
		reedsolomon.WithMaxGoroutines(1))
	if err != nil {
		return nil, fmt.Errorf("erasure: code %v: %w", code, err)
	}
	c.matrices.Store(code, m)
	return m, nil
}

// Encode takes the same range of every fragment, by index, and computes the parity fragments from the data fragments.
func (c *Codec) Encode(code blobref.Code, fragments [][]byte) error {
	m, err := c.matrix(code)
	if err != nil {
		return err
	}
	return m.Encode(fragments)
}

package erasure

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// ErrTooFewFragments means that too few fragments are readable to reconstruct part of the blob.
var ErrTooFewFragments = errors.New("erasure: too few fragments")

// Decoder reads a blob from its fragments, one stripe at a time. A stripe consists of one cell (a block of up to
// CellSize bytes) from each fragment. It must not be used by several goroutines at once.
type Decoder struct {
	codec    *Codec
	ctx      context.Context // context for the sources, whose streams outlive a single read
	cancel   context.CancelFunc
	fragment blobref.Ref // any one of the blob's fragments; supplies the size and layout
	code     blobref.Code
	sources  []*source
	from, to int64 // see Expect

	start   int64    // offset of the current stripe in each fragment
	cells   [][]byte // the current stripe's cells (one block per fragment), by fragment index; nil if not read
	buffers []*[CellSize]byte
}

// NewDecoder returns a decoder for fragments of one blob and one code, of which there must be at least one. It prefers
// earlier sources to later ones, and reads nothing yet. The caller must call Close.
func (c *Codec) NewDecoder(sources []Source) *Decoder {
	d := &Decoder{codec: c, fragment: sources[0].Ref, code: sources[0].Ref.Fragment.Code}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.cells, d.buffers = make([][]byte, d.code.Width()), make([]*[CellSize]byte, d.code.Width())
	for _, s := range sources {
		d.sources = append(d.sources, &source{Source: s, failedAt: -1})
	}
	return d
}

// Expect announces that n bytes from offset off on will be read in order. The decoder can then stream the range with a
// single Read call per source.
func (d *Decoder) Expect(off, n int64) { d.from, d.to = off, min(off+n, d.fragment.Blob().Size) }

// WriteRange writes n bytes of the blob to w, beginning at off, or fewer if the blob ends before. It returns how many
// bytes were written. An error from w is returned unchanged. If ctx is done during the call, all later reads fail.
func (d *Decoder) WriteRange(ctx context.Context, w io.Writer, off, n int64) (done int64, err error) {
	if off < 0 {
		return 0, fmt.Errorf("erasure: read at %d", off)
	}
	defer context.AfterFunc(ctx, d.cancel)()
	if n = min(n, d.fragment.Blob().Size-off); off < d.from || off+n > d.to {
		d.Expect(off, n)
	}
	for done < n {
		index, at, left := Locate(d.fragment, off+done)
		// at-within is the offset of the stripe that holds the byte.
		within := at % CellSize
		if at-within != d.start || d.cells[index] == nil {
			if err := d.load(at-within, index); err != nil {
				clear(d.cells)
				return done, err
			}
		}
		k, err := w.Write(d.cells[index][within:][:min(left, n-done)])
		done += int64(k)
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// ReadAt reads like an io.ReaderAt.
func (d *Decoder) ReadAt(p []byte, off int64) (int, error) {
	n, err := d.WriteRange(context.Background(), bytes.NewBuffer(p[:0]), off, int64(len(p)))
	if err == nil && int(n) < len(p) {
		err = io.EOF
	}
	return int(n), err
}

// WriteFragment writes the fragment with the given index to w, reconstructing it if necessary. Errors are as for
// WriteRange.
func (d *Decoder) WriteFragment(ctx context.Context, w io.Writer, index int) (err error) {
	defer context.AfterFunc(ctx, d.cancel)()
	defer clear(d.cells)
	for d.start = 0; err == nil && d.start < d.fragment.Size; d.start += CellSize {
		clear(d.cells)
		if err = d.complete(index, index, d.fragment.Size); err == nil {
			_, err = w.Write(d.cells[index])
		}
	}
	return err
}

// load reads or reconstructs the cells of a stripe, from index first to the end of the expected range.
func (d *Decoder) load(start int64, first int) error {
	d.start = start
	clear(d.cells)
	last, end, left := Locate(d.fragment, d.to-1)
	// If the range continues past this stripe, all of its remaining data cells are needed.
	if end += left; end > start+CellSize {
		last = int(d.code.Data) - 1
	}
	if d.to-d.from < int64(d.code.Data)*CellSize {
		end = start // no streams, because the next stripe needs other fragments
		d.read(d.choose(first, last, last-first+1), end)
	}
	return d.complete(first, last, end)
}

// complete reads or reconstructs the missing cells of the current stripe with indexes from first to last.
func (d *Decoder) complete(first, last int, end int64) error {
	missing := func(cell []byte) bool { return cell == nil }
	for slices.ContainsFunc(d.cells[first:last+1], missing) {
		// Any code.Data cells suffice to reconstruct the rest. Subtract those already read.
		need := int(d.code.Data)
		for _, cell := range d.cells {
			need -= min(len(cell), 1)
		}
		if need == 0 {
			return d.reconstruct(first, last)
		}
		chosen := d.choose(0, d.code.Width()-1, need)
		if len(chosen) < need || d.ctx.Err() != nil {
			return cmp.Or(d.ctx.Err(), d.failure())
		}
		d.read(chosen, end)
	}
	return nil
}

// choose returns the best sources for up to n missing cells with indexes from first to last. A source that has failed
// in another stripe comes last, but is still used: damage is usually confined to a few cells.
func (d *Decoder) choose(first, last, n int) (chosen []*source) {
	// taken is a bitmap of the chosen fragment indexes; several sources may hold the same fragment.
	var taken uint32
	for _, hasFailed := range [...]bool{false, true} {
		for _, s := range d.sources {
			i := int(s.Ref.Fragment.Index)
			if len(chosen) < n && s.failedAt >= 0 == hasFailed && s.failedAt != d.start && first <= i && i <= last &&
				d.cells[i] == nil && taken&(1<<i) == 0 {
				chosen, taken = append(chosen, s), taken|1<<i
			}
		}
	}
	return chosen
}

// read reads a cell from each source. Sources that have to wait for a disk or a node do so concurrently.
func (d *Decoder) read(sources []*source, end int64) {
	var reading sync.WaitGroup
	for k, s := range sources {
		i := int(s.Ref.Fragment.Index)
		read := func() { d.cells[i] = s.cell(d.ctx, d.codec, d.start, end, func() []byte { return d.buffer(i) }) }
		if s.streamsAt(d.start) || k == len(sources)-1 {
			read()
		} else {
			reading.Go(read)
		}
	}
	reading.Wait()
}

func (d *Decoder) reconstruct(first, last int) error {
	m, err := d.codec.matrix(d.code)
	if err != nil {
		return err
	}
	required := make([]bool, len(d.cells))
	for i := first; i <= last; i++ {
		if d.cells[i] == nil {
			d.cells[i], required[i] = d.buffer(i), true
		}
	}
	return m.ReconstructSome(d.cells, required)
}

// buffer returns an empty slice with capacity for the cell of a fragment.
func (d *Decoder) buffer(index int) []byte {
	if d.buffers[index] == nil {
		var ok bool
		if d.buffers[index], ok = d.codec.cells.Get().(*[CellSize]byte); !ok {
			d.buffers[index] = new([CellSize]byte)
		}
	}
	return d.buffers[index][:0]
}

func (d *Decoder) failure() error {
	err := fmt.Errorf("%w of %s: the code %v needs %d", ErrTooFewFragments, d.fragment.ID, d.code, d.code.Data)
	for _, s := range d.sources {
		if s.failedAt == d.start {
			err = fmt.Errorf("%w; fragment %d: %w", err, s.Ref.Fragment.Index, s.err)
		}
	}
	return err
}

// Close cancels all outstanding reads from the sources.
func (d *Decoder) Close() error {
	for _, s := range d.sources {
		s.close(d.codec)
	}
	d.cancel()
	for _, b := range d.buffers {
		if b != nil {
			d.codec.cells.Put(b)
		}
	}
	clear(d.buffers)
	clear(d.cells)
	return nil
}

package erasure_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/erasure"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const cell = erasure.CellSize

// coded is a blob with its fragments in memory.
type coded struct {
	erasure.Codec
	code        blobref.Code
	body        []byte
	fragments   [][]byte
	read, calls atomic.Int64
}

// encode cuts a random body as the package comment says.
func encode(t *testing.T, code blobref.Code, size int) *coded {
	c := &coded{code: code, body: make([]byte, size), fragments: make([][]byte, code.Width())}
	rand.NewChaCha8([32]byte{}).Read(c.body)
	k := int(code.Data)
	for stripe := range slices.Chunk(slices.Concat(c.body, make([]byte, (k-size%k)%k)), k*cell) {
		n := len(stripe) / k
		for i := range c.fragments {
			c.fragments[i] = append(c.fragments[i], stripe[i%k*n:][:n]...)
		}
	}
	testutil.Must(t, c.Encode(code, c.fragments))
	return c
}

// decoder returns a decoder whose sources fail at the cells for which bad is true. It prefers the last fragment.
func (c *coded) decoder(bad func(index int, stripe int64) bool) *erasure.Decoder {
	var sources []erasure.Source
	for i, fragment := range slices.Backward(c.fragments) {
		ref := blobref.Ref{Size: int64(len(c.body))}.FragmentRef(c.code, i)
		read := func(_ context.Context, w io.Writer, off, n int64) error {
			c.calls.Add(1)
			c.read.Add(n)
			for part := range slices.Chunk(fragment[off:off+n], cell>>(i%2)) {
				if bad != nil && bad(i, off/cell) {
					return errors.New("damaged")
				}
				if _, err := w.Write(part); err != nil {
					return err
				}
				off += int64(len(part))
			}
			return nil
		}
		sources = append(sources, erasure.Source{Ref: ref, Read: read})
	}
	return c.NewDecoder(sources)
}

// The coefficient of data fragment j in fragment i is 1/(i xor j) in GF(2^8) with the polynomial 0x11D, where the
// inverses of 4, 5, 6 and 7 are 0x47, 0xA7, 0x7A and 0xBA.
func TestParityIsThatOfTheCauchyMatrix(t *testing.T) {
	f := [][]byte{{1, 0, 0, 0}, {0, 1, 0, 0}, {0, 0, 1, 0}, {0, 0, 0, 1}, make([]byte, 4), make([]byte, 4)}
	testutil.Must(t, new(erasure.Codec).Encode(blobref.Code{Data: 4, Parity: 2}, f))
	if got, want := slices.Concat(f[4:]...), "\x47\xA7\x7A\xBA\xA7\x47\xBA\x7A"; string(got) != want {
		t.Errorf("parity %x, want %x", got, want)
	}
}

func TestRangesAreRightOrFail(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, code := range []blobref.Code{{Data: 2, Parity: 1}, {Data: 3, Parity: 2}, {Data: 4, Parity: 2}} {
		for _, size := range []int64{12 * cell, 12*cell + 1, 12*cell - 1, 13*cell + 77} {
			c := encode(t, code, int(size))
			for lost := range uint(1) << code.Width() {
				from := rng.Int64N(3) // the stripe at which the fragments fail
				d := c.decoder(func(i int, stripe int64) bool { return lost>>i&1 == 1 && stripe >= from })
				enough, off := bits.OnesCount(lost) <= int(code.Parity), rng.Int64N(size)
				for _, r := range [][2]int64{{0, size}, {size - 1, 1}, {4*cell - 1, 2}, {off, rng.Int64N(size - off)}} {
					got := make([]byte, r[1])
					n, err := d.ReadAt(got, r[0])
					if !bytes.Equal(got[:n], c.body[r[0]:][:n]) || enough && err != nil ||
						!enough && r[1] == size && !errors.Is(err, erasure.ErrTooFewFragments) {
						t.Fatalf("%v without %b: range %v of %d gave %d bytes, %v", code, lost, r, size, n, err)
					}
				}
				d.Close()
			}
		}
	}
}

func TestEveryFragmentIsComputedFromEverySufficientSet(t *testing.T) {
	for _, code := range []blobref.Code{{Data: 2, Parity: 1}, {Data: 4, Parity: 2}, {Data: 3, Parity: 3}} {
		c := encode(t, code, 9*cell+77)
		for lost := range uint(1) << code.Width() {
			for index, want := range c.fragments {
				d := c.decoder(func(i int, _ int64) bool { return i == index || lost>>i&1 == 1 })
				var got bytes.Buffer
				err := d.WriteFragment(t.Context(), &got, index)
				d.Close()
				if enough := bits.OnesCount(lost|1<<index) <= int(code.Parity); enough != (err == nil) ||
					enough && !bytes.Equal(got.Bytes(), want) {
					t.Fatalf("%v without %b: fragment %d differs, or: %v", code, lost, index, err)
				}
			}
		}
	}
}

func TestDamageInDifferentStripesMayExceedTheParity(t *testing.T) {
	c := encode(t, blobref.Code{Data: 2, Parity: 1}, 20*cell)
	d := c.decoder(func(i int, stripe int64) bool { return stripe%3 == int64(i) })
	defer d.Close()
	got := make([]byte, len(c.body))
	if _, err := d.ReadAt(got, 0); err != nil || !bytes.Equal(got, c.body) {
		t.Errorf("the body differs, or: %v", err)
	}
}

func TestRangesReadOnlyWhatTheyNeed(t *testing.T) {
	c := encode(t, blobref.Code{Data: 4, Parity: 2}, 40*cell)
	for _, r := range []struct{ off, n, cells, calls int64 }{
		{5*cell + 9, 1000, 1, 1}, {8*cell - 1, 2, 2, 2}, {8 * cell, 12 * cell, 12, 4}, {0, 40 * cell, 40, 4},
	} {
		d := c.decoder(nil)
		d.Expect(r.off, r.n)
		testutil.MustGet(io.Copy(io.Discard, io.NewSectionReader(d, r.off, r.n)))(t) // in many small reads
		d.Close()
		if read, calls := c.read.Swap(0), c.calls.Swap(0); read != r.cells*cell || calls != r.calls {
			t.Errorf("%+v has read %d cells in %d calls", r, read/cell, calls)
		}
	}
}

func TestManyStalledReadersDoNotReadAhead(t *testing.T) {
	c := encode(t, blobref.Code{Data: 2, Parity: 1}, 20*cell)
	for range 100 {
		d := c.decoder(nil)
		defer d.Close()
		d.Expect(0, 20*cell)
		c.read.Store(0)
		testutil.MustGet(d.ReadAt(make([]byte, 1), 0))(t)
	}
	if got := c.read.Load(); got != 2*cell {
		t.Errorf("the last reader has asked for %d cells, want one stripe", got/cell)
	}
}

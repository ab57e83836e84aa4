package chunk_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

var chainSeed = flag.Uint64("chunk.seed", 0,
	"seed of TestDeletingAChainOfMapsLosesAndLeaksNothing; 0 is the default of the tier")

var errKilled = errors.New("killed")

// world is a real store and an in-memory bucket. Both fail from a chosen step on, which simulates a killed process.
type world struct {
	kv.Store
	mu      sync.Mutex
	objects map[string][]byte
	steps   atomic.Int64 // that are left
}

func open(t *testing.T) (*chunk.Store, *world) {
	w := &world{Store: localtest.Open(t, vfs.NewMem()), objects: map[string][]byte{}}
	w.steps.Store(math.MaxInt64)
	s, err := chunk.New(w, bucket{w})
	check(t, err)
	return s, w
}

func check(t *testing.T, all ...error) {
	t.Helper()
	testutil.Must(t, errors.Join(all...))
}

func (w *world) step(f func()) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.steps.Add(-1) < 0 {
		return errKilled
	}
	f()
	return nil
}

func (w *world) Commit(ctx context.Context, s kv.Shard, b *kv.Batch) (kv.Result, error) {
	if err := w.step(func() {}); err != nil {
		return kv.Result{}, err
	}
	return w.Store.Commit(ctx, s, b)
}

type bucket struct{ w *world }

func (b bucket) Put(_ context.Context, key string, body io.Reader, _ int64) error {
	data, err := io.ReadAll(body)
	return errors.Join(err, b.w.step(func() { b.w.objects[key] = data }))
}

func (b bucket) Delete(_ context.Context, key string) error {
	return b.w.step(func() { delete(b.w.objects, key) })
}

func (b bucket) Get(_ context.Context, key string) (io.ReadCloser, int64, error) {
	var data []byte
	err := b.w.step(func() { data = b.w.objects[key] })
	if err == nil && data == nil {
		err = errs.New(errs.NotFound, "NoSuchKey", "no %s", key)
	}
	return io.NopCloser(bytes.NewReader(data)), int64(len(data)), err
}

// retry kills f at random steps until it succeeds.
func (w *world) retry(t *testing.T, r *rand.Rand, f func() error) {
	t.Helper()
	for {
		w.steps.Store(r.Int64N(24))
		if err := f(); !errors.Is(err, errKilled) {
			w.steps.Store(math.MaxInt64)
			check(t, err)
			return
		}
	}
}

// disk holds the first byte of each non-zero block.
type disk map[int64]byte

func (d disk) WriteAt(p []byte, at int64) (int, error) {
	d[at/chunk.Size] = p[0]
	return len(p), nil
}

func block(index int64, first byte) chunk.Block {
	b := chunk.Block{Index: index, Data: make([]byte, chunk.Size)}
	b.Data[0] = first
	return b
}

func store(ctx context.Context, s *chunk.Store, id, parent string, k chunk.Key, blocks ...chunk.Block) error {
	err := s.Create(ctx, id, parent)
	if err == nil {
		err = s.Write(ctx, id, k, blocks...)
	}
	if err == nil {
		_, err = s.Seal(ctx, id)
	}
	return err
}

// Twenty maps in a chain are deleted in random order, with crashes at random steps. No block is lost, and no chunk or
// row is left over.
func TestDeletingAChainOfMapsLosesAndLeaksNothing(t *testing.T) {
	s, w := open(t)
	ctx, k, seed := t.Context(), chunk.Plain("owner"), testutil.Seed(t, *chainSeed)
	r := rand.New(rand.NewPCG(seed, 0))
	want, now, parent := map[string]disk{}, disk{}, ""
	for n := range 20 {
		var blocks []chunk.Block
		for range r.IntN(4) {
			index, first := r.Int64N(7)*100, byte(r.IntN(10)) // three pages; contents repeat, and some are zeros
			blocks, now[index] = append(blocks, block(index, first)), first
		}
		maps.DeleteFunc(now, func(_ int64, first byte) bool { return first == 0 })
		id := strconv.Itoa(n)
		w.retry(t, r, func() error { return store(ctx, s, id, parent, k, blocks...) })
		want[id], parent = maps.Clone(now), id
	}
	for _, n := range r.Perm(20) {
		id, got := strconv.Itoa(n), disk{}
		if err := s.Export(ctx, id, k, got); err != nil || !maps.Equal(got, want[id]) {
			t.Fatalf("map %s is %v, %v, want %v", id, got, err, want[id])
		}
		delete(want, id)
		w.retry(t, r, func() error { return s.Delete(ctx, id) })
		w.steps.Store(r.Int64N(4))
		if err := s.Collect(ctx); !errors.Is(err, errKilled) {
			check(t, err)
		}
		w.steps.Store(math.MaxInt64)
		check(t, s.Collect(ctx))
		needed := map[byte]bool{}
		for _, d := range want {
			for _, first := range d {
				needed[first] = true
			}
		}
		if len(w.objects) != len(needed) {
			t.Fatalf("%d objects for %d different blocks", len(w.objects), len(needed))
		}
	}
	v, err := w.View(ctx, kv.Control)
	check(t, err)
	it := v.Scan(kv.ScanOptions{Lower: []byte("chunk."), Upper: []byte("chunk/")})
	for ok := it.First(); ok; ok = it.Next() {
		t.Errorf("row %q is left", it.Key())
	}
	check(t, it.Close(), v.Close())
}

// Several nodes store and delete the same content concurrently.
func TestConcurrentWritesAndDeletesOfTheSameContentAreSafe(t *testing.T) {
	s, w := open(t)
	ctx, k := t.Context(), chunk.Plain("owner")
	var g errgroup.Group
	for n := range 3 {
		s, err := chunk.New(w, bucket{w})
		check(t, err)
		g.Go(func() (err error) {
			for round := 0; round < 15 && err == nil; round++ {
				id := fmt.Sprint(n, "-", round)
				err = errors.Join(store(ctx, s, id, "", k, block(0, 1)), s.Export(ctx, id, k, disk{}),
					s.Delete(ctx, id), s.Collect(ctx))
			}
			return err
		})
	}
	check(t, g.Wait(), s.Collect(ctx))
	if len(w.objects) != 0 {
		t.Errorf("%d objects are left", len(w.objects))
	}
}

func TestDamageIsNeverServed(t *testing.T) {
	for _, k := range []chunk.Key{chunk.Plain("owner"), chunk.Encrypted([32]byte{1})} {
		s, w := open(t)
		check(t, store(t.Context(), s, "a", "", k, block(0, 1), block(1, 2)))
		names := slices.Collect(maps.Keys(w.objects))
		own := w.objects[names[0]]
		for what, body := range map[string][]byte{
			"another chunk": w.objects[names[1]], "cut off": own[:len(own)-1], "empty": {}, "missing": nil,
		} {
			w.objects[names[0]] = body
			if err := s.Export(t.Context(), "a", k, disk{}); !errors.Is(err, chunk.ErrDamaged) {
				t.Errorf("%s: Export returned %v, want ErrDamaged", what, err)
			}
		}
	}
}

func TestMapsAreFreedOnAFullDisk(t *testing.T) {
	s, w := open(t)
	ctx, k, tight := t.Context(), chunk.Plain("owner"), localtest.NewLowSpace(t, w.Store)
	w.Store = tight
	check(t, s.Create(ctx, "a", ""))
	for n := range 255 { // more reference counts than a batch may put for nothing
		check(t, s.Write(ctx, "a", k, block(int64(n), byte(n+1))))
	}
	testutil.MustGet(s.Seal(ctx, "a"))(t)
	check(t, store(ctx, s, "b", "a", k, block(0, 0)))
	tight.Short.Store(true)
	check(t, s.Delete(ctx, "a"), s.Delete(ctx, "b"), s.Collect(ctx))
	if len(w.objects) != 0 {
		t.Errorf("%d objects are left, want none", len(w.objects))
	}
}

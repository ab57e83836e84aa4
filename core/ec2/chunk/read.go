package chunk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Read returns a block of a sealed map, which is a snapshot's immutable block list. If the block's chunk is corrupt,
// Read records that for later repair.
func (s *Store) Read(ctx context.Context, id string, k Key, index int64) ([]byte, error) {
	if s.remote != nil {
		return s.readRemote(ctx, id, k, index)
	}
	h, object, err := s.locate(ctx, id, index)
	if err != nil {
		return nil, err
	}
	if object == "" {
		return make([]byte, Size), nil
	}
	block, err := s.load(ctx, k, h, object)
	if err == nil {
		return block, nil
	}
	if errors.Is(err, ErrDamaged) {
		recorded := s.update(ctx, func(t *tx) {
			t.require(id, sealed)
			// Record the damage unless the chunk was repaired meanwhile or is already marked.
			if t.object(h) == object && t.get(damageRow(h)) != object {
				t.set(damageRow(h), object)
			}
		})
		if errors.Is(recorded, ErrNoMap) { // deleted concurrently, which is not damage
			return nil, recorded
		}
		err = errors.Join(err, recorded)
	}
	return nil, fmt.Errorf("block %d of %s: %w", index, id, err)
}

// locate returns the hash and the object of a block of a sealed map. A block of zeros has no object.
func (s *Store) locate(ctx context.Context, id string, index int64) (h Hash, object string, err error) {
	err = s.view(ctx, func(t *tx) {
		t.require(id, sealed)
		if h = t.page(t.get(mapRow(id, index/pageBlocks)))[uint64(index)%pageBlocks]; h != (Hash{}) {
			// A delta of 0 only reads the row.
			_, object = t.count(chunkRow(h), 0)
		}
	})
	return h, object, err
}

// load returns the verified block in an object. If the object is missing or corrupt, the error is ErrDamaged.
func (s *Store) load(ctx context.Context, k Key, h Hash, object string) ([]byte, error) {
	body, err := s.download(ctx, object)
	if err == nil {
		if body, err = s.decode(k, h, body); err == nil {
			return body, nil
		}
	} else if kind := errs.KindOf(err); kind != errs.NotFound && kind != errs.Corrupt {
		return nil, err
	}
	return nil, fmt.Errorf("%w: %s: %s", ErrDamaged, objectPrefix+object, err.Error())
}

func (s *Store) download(ctx context.Context, object string) ([]byte, error) {
	r, size, err := s.objects.Get(ctx, objectPrefix+object)
	if err != nil {
		return nil, err
	}
	body := make([]byte, min(size, 2*Size))
	_, err = io.ReadFull(r, body)
	return body, errors.Join(err, r.Close())
}

// Change is a block in which two maps differ.
type Change struct {
	Index         int64
	First, Second Hash
}

// Diff yields the blocks in which two sealed maps of the same key differ, in ascending order, starting at an index. An
// empty id means a map of zeros. The sequence ends after an error.
func (s *Store) Diff(ctx context.Context, first, second string, from int64) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		// Maps are sparse. n is the next page that either map has, or MaxInt64 if there is none.
		for n := from / pageBlocks; n != math.MaxInt64; {
			var a, b *page
			at := n
			err := s.view(ctx, func(t *tx) {
				n = math.MaxInt64
				for _, id := range []string{first, second} {
					if id == "" {
						continue
					}
					t.require(id, sealed)
					for _, row := range t.list(mapPrefix(id), mapRow(id, at+1), 1) {
						n = min(n, pageNumber(row))
					}
				}
				a, b = t.page(t.get(mapRow(first, at))), t.page(t.get(mapRow(second, at)))
			})
			if err != nil {
				yield(Change{}, err)
				return
			}
			for i := range a {
				if index := at*pageBlocks + int64(i); index >= from && a[i] != b[i] &&
					!yield(Change{index, a[i], b[i]}, nil) {
					return
				}
			}
		}
	}
}

// each calls f with the non-zero blocks of a sealed map, several at a time.
func (s *Store) each(ctx context.Context, id string, k Key, f func([]Block) error) error {
	var batch []Block
	flush := func() error {
		var g errgroup.Group
		g.SetLimit(parallel)
		for i := range batch {
			g.Go(func() (err error) {
				batch[i].Data, err = s.Read(ctx, id, k, batch[i].Index)
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		return f(batch)
	}
	for index, err := range s.nonZero(ctx, id, 0) {
		if err != nil {
			return err
		}
		if batch = append(batch, Block{Index: index}); len(batch) == writeAtOnce {
			if err := flush(); err != nil {
				return err
			}
			batch = nil
		}
	}
	return flush()
}

// Export writes a sealed map to a disk that contains only zeros.
func (s *Store) Export(ctx context.Context, id string, k Key, disk io.WriterAt) error {
	return s.each(ctx, id, k, func(batch []Block) error {
		for _, b := range batch {
			if _, err := disk.WriteAt(b.Data, b.Index*Size); err != nil {
				return err
			}
		}
		return nil
	})
}

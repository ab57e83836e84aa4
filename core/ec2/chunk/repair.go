package chunk

import (
	"context"
	"errors"
	"io"
	"math"
)

// verify reads back the chunks that already exist for the hashes in content. It returns the object names of the corrupt
// ones.
func (s *Store) verify(ctx context.Context, k Key, content map[Hash][]byte) (map[Hash]string, error) {
	objects := map[Hash]string{}
	err := s.view(ctx, func(t *tx) {
		for h := range content {
			if object := t.object(h); object != "" {
				objects[h] = object
			}
		}
	})
	if err != nil {
		return nil, err
	}
	for h, object := range objects {
		if _, err := s.load(ctx, k, h, object); err == nil {
			delete(objects, h)
		} else if !errors.Is(err, ErrDamaged) {
			return nil, err
		}
	}
	return objects, nil
}

// knownDamage returns the chunks that reads have found damaged. It forgets those that were repaired or deleted since.
func (s *Store) knownDamage(ctx context.Context) (map[Hash]bool, error) {
	damaged := map[Hash]bool{}
	for from := ""; ; {
		var rows []string
		err := s.update(ctx, func(t *tx) {
			rows = t.list(rowDamage, from, rowsAtOnce)
			for _, row := range rows {
				// A damage row names the corrupt object. It is stale once the chunk has another object, or none.
				if h := Hash([]byte(row[len(rowDamage):])); t.object(h) == t.get(row) {
					damaged[h] = true
				} else {
					t.set(row, "")
				}
			}
		})
		if err != nil || len(rows) < rowsAtOnce {
			return damaged, err
		}
		from = rows[len(rows)-1] + "\x00"
	}
}

// Damaged returns the indexes of those blocks of an open map whose chunks are known to be damaged.
func (s *Store) Damaged(ctx context.Context, id string) (indexes []int64, _ error) {
	if s.remote != nil {
		return s.remote.Damaged(ctx, id)
	}
	damaged, err := s.knownDamage(ctx)
	if err != nil || len(damaged) == 0 {
		return nil, err
	}
	var rows []string
	if err := s.view(ctx, func(t *tx) { rows = t.list(mapPrefix(id), "", math.MaxInt) }); err != nil {
		return nil, err
	}
	for _, row := range rows {
		var p *page
		if err := s.view(ctx, func(t *tx) { p = t.page(t.get(row)) }); err != nil {
			return nil, err
		}
		for i, h := range p {
			if damaged[h] {
				indexes = append(indexes, pageNumber(row)*pageBlocks+int64(i))
			}
		}
	}
	return indexes, nil
}

// Repair rewrites an open map's Damaged blocks from disk, which must hold the map's content.
func (s *Store) Repair(ctx context.Context, id string, k Key, disk io.ReaderAt) error {
	indexes, err := s.Damaged(ctx, id)
	if err != nil {
		return err
	}
	blocks := func(yield func(int64, bool) bool) {
		for _, index := range indexes {
			if !yield(index, true) {
				return
			}
		}
	}
	return s.Import(ctx, id, k, disk, blocks, func(int) error { return nil })
}

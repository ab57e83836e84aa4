package chunk

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

var (
	// ErrNoMap means that a map does not exist, or that a write found it sealed, or that a read found it open.
	ErrNoMap = errors.New("chunk: no such map")
	// ErrSealed means that the map to be created already exists and is sealed.
	ErrSealed = errors.New("chunk: the map is sealed")
	// ErrDamaged means that a chunk or a page is missing or corrupt.
	ErrDamaged = errors.New("chunk: damaged")
)

// Objects is a bucket of the object store.
type Objects interface {
	// Put stores an object durably.
	Put(ctx context.Context, key string, body io.Reader, size int64) error
	// Get opens an object. Its errors have the kinds of package errs.
	Get(ctx context.Context, key string) (body io.ReadCloser, size int64, err error)
	// Delete removes an object. It is not an error if there is none.
	Delete(ctx context.Context, key string) error
}

const (
	objectPrefix = "chunks/"
	// parallel is how many objects one call reads, writes or deletes at a time.
	parallel = 4
	// rowsAtOnce and pagesAtOnce limit the small rows and the pages that one transaction processes.
	rowsAtOnce  = 1024
	pagesAtOnce = 16
)

// Store holds snapshot data as deduplicated chunks, and the maps that list each snapshot's chunks. It is safe for
// concurrent use. Ids of maps contain no slash.
type Store struct {
	kv      kv.Store
	objects Objects
	remote  Remote // nil unless UseRemote was called
	encoder *zstd.Encoder
	decoder *zstd.Decoder
	mu      lock.Mutex // only avoids commit conflicts between the writers of this process
}

// New returns a Store with rows in the control shard.
func New(store kv.Store, objects Objects) (*Store, error) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(parallel),
		zstd.WithWindowSize(Size), zstd.WithEncoderCRC(false))
	if err != nil {
		return nil, fmt.Errorf("chunk: %w", err)
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(2*Size))
	if err != nil {
		return nil, fmt.Errorf("chunk: %w", err)
	}
	return &Store{kv: store, objects: objects, encoder: encoder, decoder: decoder}, nil
}

// Create creates an open map with the blocks of the sealed map parent, or with zeros if parent is empty. The new map
// has the key of its parent. An existing open map with that id is kept, so a writer that repeats all its calls uploads
// only what is missing.
func (s *Store) Create(ctx context.Context, id, parent string) error {
	state := ""
	err := s.update(ctx, func(t *tx) {
		if state = t.get(rowHead + id); state == "" {
			t.set(rowHead+id, open)
		}
	})
	switch {
	case err != nil:
		return err
	case state == sealed:
		return ErrSealed
	case state == deleting:
		if err := s.Delete(ctx, id); err != nil {
			return err
		}
		return s.Create(ctx, id, parent)
	case parent == "":
		return nil
	}
	// Share the parent's pages of block hashes, skipping those that an earlier attempt has set.
	for from := ""; ; {
		var rows []string
		err := s.update(ctx, func(t *tx) {
			t.require(id, open)
			t.require(parent, sealed)
			rows = t.list(mapPrefix(parent), from, rowsAtOnce)
			for _, row := range rows {
				if own := mapRow(id, pageNumber(row)); t.get(own) == "" {
					t.set(own, t.get(row))
					t.count(rowPageRefs+t.get(row), 1)
				}
			}
		})
		if err != nil || len(rows) < rowsAtOnce {
			return err
		}
		from = rows[len(rows)-1] + "\x00"
	}
}

// Seal finalizes a map, so that it can be read. It returns the total size of the non-zero blocks in bytes.
func (s *Store) Seal(ctx context.Context, id string) (size int64, err error) {
	err = s.update(ctx, func(t *tx) {
		if t.get(rowHead+id) != sealed {
			t.require(id, open)
			t.set(rowHead+id, sealed)
		}
	})
	if err != nil {
		return 0, err
	}
	for _, err := range s.Diff(ctx, "", id, 0) {
		if err != nil {
			return 0, err
		}
		size += Size
	}
	return size, nil
}

// Delete removes a map. It is not an error if there is none. Collect removes the objects.
func (s *Store) Delete(ctx context.Context, id string) error {
	for first, gone := true, false; !gone; first = false {
		// Deletion may use the reserved space, so that it works on a full disk.
		err := s.update(kv.WithReserve(ctx, kv.ReserveAll), func(t *tx) {
			state := t.get(rowHead + id)
			if gone = state == "" || state != deleting && !first; gone {
				// in the second case, another caller has deleted the map and created it again
				return
			}
			if state != deleting { // commit the state first, so that no more pages can be added
				t.set(rowHead+id, deleting)
				return
			}
			rows := t.list(mapPrefix(id), "", pagesAtOnce)
			for _, row := range rows {
				// Replacing a page with zeros deletes it and releases its chunks.
				t.countChunks(-1, t.replacePage(row, new(page))...)
			}
			if gone = len(rows) < pagesAtOnce; gone {
				t.set(rowHead+id, "")
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Maps returns the ids of at most limit maps, including those whose deletion was interrupted. It starts after the given
// id and wraps around.
func (s *Store) Maps(ctx context.Context, after string, limit int) (all []string, err error) {
	err = s.view(ctx, func(t *tx) {
		rows := t.list(rowHead, rowHead+after+"\x00", limit)
		for _, row := range t.list(rowHead, "", limit-len(rows)) {
			if row <= rowHead+after {
				rows = append(rows, row)
			}
		}
		for _, row := range rows {
			all = append(all, row[len(rowHead):])
		}
	})
	return all, err
}

// Collect deletes unreferenced objects, including leftovers of interrupted writes to maps that are no longer open.
func (s *Store) Collect(ctx context.Context) error {
	// Called for its side effect of deleting stale damage records.
	if _, err := s.knownDamage(ctx); err != nil {
		return err
	}
	for from := ""; ; {
		var rows []string
		var claimed map[string]string
		err := s.update(kv.WithReserve(ctx, kv.ReserveAll), func(t *tx) {
			rows, claimed = t.list(rowGarbage, from, rowsAtOnce), map[string]string{}
			for _, row := range rows {
				// A garbage row names the map that is uploading the object. Keep the object while that map is open.
				if t.get(rowHead+t.get(row)) != open {
					claimed[row] = noMap + rand.Text() // from now on, no write can link the object
					t.set(row, claimed[row])
				}
			}
		})
		if err != nil {
			return err
		}
		var g errgroup.Group
		g.SetLimit(parallel)
		for row := range claimed {
			g.Go(func() error { return s.objects.Delete(ctx, objectPrefix+row[len(rowGarbage):]) })
		}
		if err := g.Wait(); err != nil {
			return err
		}
		err = s.update(ctx, func(t *tx) {
			for row, claim := range claimed {
				if t.get(row) == claim { // otherwise a concurrent upload may have recreated the object
					t.set(row, "")
				}
			}
		})
		if err != nil || len(rows) < rowsAtOnce {
			return err
		}
		from = rows[len(rows)-1] + "\x00"
	}
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// RestoreFiles writes the files of the metadata store durably to the directory dir.
func (r *Repository) RestoreFiles(ctx context.Context, m *Manifest, dir string) error {
	if err := mkdirSynced(dir); err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(uploads)
	for _, f := range m.Files {
		g.Go(func() error { return r.restoreFile(ctx, m, f, dir) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return syncDir(dir)
}

func (r *Repository) restoreFile(ctx context.Context, m *Manifest, f File, dir string) error {
	if f.Name != filepath.Base(f.Name) || f.Name == "." || f.Name == ".." {
		return damaged(m.ID(), "a metadata store file has the invalid name %q", f.Name)
	}
	out, err := os.OpenFile(filepath.Join(dir, f.Name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	n, err := r.Copy(ctx, out, f.Pieces)
	if err == nil && n != f.Size {
		err = damaged(m.ID(), "%s has %d bytes, its pieces %d", f.Name, f.Size, n)
	}
	if err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

// Blob is a blob that was read from a backup.
type Blob struct {
	Ref   blobref.Ref
	Owner blobref.BackRef
	Body  [][]byte // consecutive parts of the blob data; must not be modified
}

const (
	// number of entries that are sorted by location, so that pieces are read as few times as possible
	restoreWindow  = 2 * windowBlobs
	restoreWorkers = 32 // blobs written concurrently, so that they share syncs
	restorePieces  = 8  // pieces kept in memory
)

// RestoreBodies calls write for every blob of a backup that was on a device, concurrently and in no particular order.
func (r *Repository) RestoreBodies(ctx context.Context, m *Manifest, write func(context.Context, *Blob) error) error {
	c := cursor{repo: r, chunks: m.Index}
	cache := pieceCache{repo: r, pieces: make(map[Hash]*cachedPiece)}
	window := make([]*Entry, 0, restoreWindow)
	for {
		window = window[:0]
		for len(window) < restoreWindow {
			e, err := c.next(ctx)
			if err != nil {
				return err
			}
			if e == nil {
				break
			}
			window = append(window, e)
		}
		if len(window) == 0 {
			return nil
		}
		slices.SortFunc(window, byLocation)
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(restoreWorkers)
		for _, e := range window {
			g.Go(func() error {
				b, err := cache.blob(ctx, e)
				if err != nil {
					return err
				}
				return write(ctx, b)
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
	}
}

// pieceCache keeps the most recently loaded pieces. Concurrent requests for a piece share one read.
type pieceCache struct {
	repo   *Repository
	mu     sync.Mutex
	pieces map[Hash]*cachedPiece
	order  []Hash // oldest first
}

type cachedPiece struct {
	once sync.Once
	data []byte
	err  error
}

func (c *pieceCache) get(ctx context.Context, h Hash) ([]byte, error) {
	c.mu.Lock()
	p := c.pieces[h]
	if p == nil {
		p = new(cachedPiece)
		c.pieces[h] = p
		c.order = append(c.order, h)
		if len(c.order) > restorePieces {
			delete(c.pieces, c.order[0])
			c.order = c.order[1:]
		}
	}
	c.mu.Unlock()
	p.once.Do(func() { p.data, p.err = c.repo.piece(ctx, h) })
	return p.data, p.err
}

// blob assembles a blob from its pieces.
func (c *pieceCache) blob(ctx context.Context, e *Entry) (*Blob, error) {
	b := &Blob{Ref: e.Ref}
	// The first e.owner bytes are the blob's back reference, and the rest is its data.
	owner := int64(e.owner)
	for _, l := range e.at {
		data, err := c.get(ctx, *l.piece)
		if err != nil {
			return nil, err
		}
		if l.offset+l.length > int64(len(data)) {
			return nil, damaged(pieceName(*l.piece), "the index expects %d bytes, it has %d", l.offset+l.length,
				len(data))
		}
		data = data[l.offset : l.offset+l.length]
		k := min(owner, int64(len(data)))
		b.Owner = append(b.Owner, data[:k]...)
		owner -= k
		if k < int64(len(data)) {
			b.Body = append(b.Body, data[k:])
		}
	}
	return b, nil
}

package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// MaxSpool is the maximum size of a Selection's spool file.
const MaxSpool = 1 << 30

// Selection reads chosen blobs of a backup in any order. Small blobs are packed together in pieces (repository files),
// so Select copies them to a spool file first, and reads each piece once.
type Selection struct {
	manifest *Manifest
	cache    pieceCache
	spool    *os.File
	entries  map[blobref.ID]*Entry
	offsets  map[blobref.ID]int64 // in spool
}

// NewSelection returns an empty selection, which overwrites the file spool. If spool is nil, the selection needs no
// disk space, but may read a piece several times.
func (r *Repository) NewSelection(m *Manifest, spool *os.File) *Selection {
	return &Selection{manifest: m, spool: spool, cache: pieceCache{repo: r, pieces: make(map[Hash]*cachedPiece)}}
}

// Select replaces the selected blobs. No blob may be read meanwhile.
func (s *Selection) Select(ctx context.Context, refs []blobref.Ref) error {
	s.entries, s.offsets = make(map[blobref.ID]*Entry), make(map[blobref.ID]int64)
	for _, ref := range refs {
		// A nil entry marks a blob that is wanted but not yet found in the index.
		s.entries[ref.ID] = nil
	}
	var small []*Entry
	for c := (cursor{repo: s.cache.repo, chunks: s.manifest.allChunks()}); len(refs) > 0; {
		e, err := c.next(ctx)
		if err != nil {
			return err
		} else if e == nil {
			break
		}
		if _, wanted := s.entries[e.Ref.ID]; wanted {
			e = new(*e) // so that the rest of its chunk can be freed
			s.entries[e.Ref.ID] = e
			if e.Ref.Size < minUnpackedSize {
				small = append(small, e)
			}
		}
	}
	slices.SortFunc(small, byLocation)
	var end int64
	for _, e := range small {
		// Open reads the remaining blobs from their pieces.
		if s.spool == nil || end+e.Ref.Size > MaxSpool {
			break
		}
		body, err := s.Open(ctx, e.Ref)
		if errors.Is(err, ErrDamaged) {
			continue // the reader of this blob gets the error
		} else if err != nil {
			return err
		}
		if _, err := io.Copy(io.NewOffsetWriter(s.spool, end), body); err != nil {
			return err
		}
		s.offsets[e.Ref.ID] = end
		end += e.Ref.Size
	}
	return nil
}

// Open returns the data of a selected blob. It may be called concurrently.
func (s *Selection) Open(ctx context.Context, ref blobref.Ref) (io.Reader, error) {
	e := s.entries[ref.ID]
	if e == nil {
		return nil, damaged(s.manifest.ID(), "it lacks the blob %v", ref.ID)
	}
	if offset, ok := s.offsets[ref.ID]; ok {
		return io.NewSectionReader(s.spool, offset, e.Ref.Size), nil
	}
	b, err := s.cache.blob(ctx, e)
	if err != nil {
		return nil, err
	}
	var parts []io.Reader
	for _, part := range b.Body {
		parts = append(parts, bytes.NewReader(part))
	}
	return io.MultiReader(parts...), nil
}

// byLocation orders entries so that those of one piece are next to each other.
func byLocation(a, b *Entry) int {
	if len(a.at) == 0 || len(b.at) == 0 {
		return cmp.Compare(len(a.at), len(b.at))
	}
	return cmp.Or(slices.Compare(a.at[0].piece[:], b.at[0].piece[:]), cmp.Compare(a.at[0].offset, b.at[0].offset))
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
)

// eachPiece calls fn for each piece (content-addressed file) that a backup refers to, possibly more than once. length
// is the minimum size that the index expects, or 0.
func (r *Repository) eachPiece(ctx context.Context, m *Manifest, fn func(h Hash, length int64)) error {
	for _, f := range m.Files {
		for _, h := range f.Pieces {
			fn(h, 0)
		}
	}
	for _, h := range m.Keys.Pieces {
		fn(h, 0)
	}
	for _, h := range m.allChunks() {
		fn(h, 0)
		entries, err := r.chunk(ctx, h)
		if err != nil {
			return err
		}
		for i := range entries {
			for _, l := range entries[i].at {
				fn(*l.piece, l.offset+l.length)
			}
		}
	}
	return nil
}

// Report is the result of Verify.
type Report struct {
	Backups int
	Files   int64 // number of files read
	Bytes   int64
	Damage  []error // an error for each damaged or missing file, with its name and the backups that need it
}

// Verify reads every file of the backups whose ID begins with id, and compares the hash of its content with its name.
func (r *Repository) Verify(ctx context.Context, id string, pace func(context.Context, int) error) (*Report, error) {
	all, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	rep := new(Report)
	type use struct {
		by     []string
		length int64 // length that the index expects
	}
	uses := make(map[Hash]*use)
	partial := false // an index cannot be read, so not all pieces of its backup are known
	for _, l := range all {
		if len(id) > len(l.ID) || l.ID[:len(id)] != id {
			continue
		}
		rep.Backups++
		if l.Err != nil {
			rep.Damage = append(rep.Damage, l.Err)
			continue
		}
		err := r.eachPiece(ctx, l.Manifest, func(h Hash, length int64) {
			u := uses[h]
			if u == nil {
				u = new(use)
				uses[h] = u
			}
			if len(u.by) == 0 || u.by[len(u.by)-1] != l.ID {
				u.by = append(u.by, l.ID)
			}
			u.length = max(u.length, length)
		})
		if err != nil && !errors.Is(err, ErrDamaged) { // a damaged chunk is reported below
			return nil, err
		}
		partial = partial || err != nil
	}
	// Any piece may belong to the backup with the unreadable index, so verify them all.
	if partial {
		have, err := r.pieces(ctx)
		if err != nil {
			return nil, err
		}
		for h := range have {
			if uses[h] == nil {
				uses[h] = &use{by: []string{"unknown"}}
			}
		}
	}
	if rep.Backups == 0 {
		return nil, fmt.Errorf("%w: %s %s", ErrNoBackup, r.target, id)
	}
	for _, h := range slices.SortedFunc(maps.Keys(uses), func(a, b Hash) int { return slices.Compare(a[:], b[:]) }) {
		u := uses[h]
		data, err := r.piece(ctx, h)
		if err == nil && int64(len(data)) < u.length {
			err = damaged(pieceName(h), "the index expects %d bytes, it has %d", u.length, len(data))
		}
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(err, ErrDamaged):
			rep.Damage = append(rep.Damage, fmt.Errorf("%w (of backup %s)", err, join(u.by)))
			// Mark the piece as damaged. This fails on a read-only repository, but the report still names the piece.
			_ = r.target.Put(ctx, damagedDir+"/"+h.String(), nil)
		case err != nil:
			return nil, err
		}
		rep.Files++
		rep.Bytes += int64(len(data))
		if pace != nil {
			if err := pace(ctx, len(data)); err != nil {
				return nil, err
			}
		}
	}
	return rep, nil
}

// forgetDamaged removes from have the pieces that Verify has marked and that are still damaged, so that a backup writes
// them again. It deletes the marks of the other pieces.
func (r *Repository) forgetDamaged(ctx context.Context, have map[Hash]int64) error {
	return r.target.List(ctx, damagedDir, func(name string, _ int64) error {
		var h Hash
		if h.UnmarshalText([]byte(path.Base(name))) != nil {
			return nil
		}
		if _, ok := have[h]; ok {
			if _, err := r.piece(ctx, h); errors.Is(err, ErrDamaged) {
				delete(have, h)
				return nil
			} else if err != nil {
				return err
			}
		}
		_ = r.target.Delete(ctx, name) // if the mark stays, the next backup reads the piece once more
		return nil
	})
}

// join formats a list of IDs, and shortens it if it is long.
func join(ids []string) string {
	const few = 3
	s := ""
	for i, id := range ids[:min(few, len(ids))] {
		if i > 0 {
			s += ", "
		}
		s += id
	}
	if len(ids) > few {
		s += fmt.Sprintf(" and %d more", len(ids)-few)
	}
	return s
}

// Pruned summarizes the data that Prune removed.
type Pruned struct {
	Backups []string
	Files   int64
	Bytes   int64
}

// Prune removes the backups for which keep returns false, and every file that no remaining backup refers to. keep is
// also asked about backups that cannot be read; while such a backup is kept, nothing is removed.
func (r *Repository) Prune(ctx context.Context, keep func(Listed) bool) (_ *Pruned, err error) {
	ctx, unlock, err := r.target.Lock(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	all, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	needed := make(map[Hash]struct{})
	p := new(Pruned)
	var drop []Listed
	for _, l := range all {
		if !keep(l) {
			drop = append(drop, l)
			p.Backups = append(p.Backups, l.ID)
			continue
		}
		if l.Err != nil {
			return nil, fmt.Errorf("%w: nothing was removed, because the files that it needs are unknown", l.Err)
		}
		if err := r.eachPiece(ctx, l.Manifest, func(h Hash, _ int64) { needed[h] = struct{}{} }); err != nil {
			return nil, fmt.Errorf("%w: nothing was removed, because the files that backup %s needs are unknown",
				err, l.ID)
		}
	}
	// Remove the manifests first, so that a backup that has lost a file is never listed.
	for _, l := range drop {
		if err := r.target.Delete(ctx, l.name); err != nil {
			return nil, fmt.Errorf("backup: remove %s: %w", l.name, err)
		}
	}
	have, err := r.pieces(ctx)
	if err != nil {
		return nil, err
	}
	for h, size := range have {
		if _, ok := needed[h]; ok {
			continue
		}
		if err := r.target.Delete(ctx, pieceName(h)); err != nil {
			return nil, fmt.Errorf("backup: remove %s: %w", pieceName(h), err)
		}
		p.Files++
		p.Bytes += size
	}
	return p, nil
}

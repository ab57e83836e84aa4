package records

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The keys of images and snapshots have no account, because other accounts find them by id. An index lists them under
// these terms.
const (
	visibleImages    = "i" // /<viewer>/<owner or its alias>
	visibleSnapshots = "s" // /<viewer>/<owner>
	publicViewer     = "*" // public resources are indexed under this viewer

	imagesUsing = "u/" // <snapshot, kernel or RAM disk>
	warmImages  = "w/" // <owner>: images with fast launch
)

// OpenIndex opens the indexes of images, snapshots, tasks and hosts, which watch the metadata store until
// [Store.Close]. It must precede all other calls.
func (s *Store) OpenIndex(ctx context.Context, log *slog.Logger) (err error) {
	s.index, err = controlstore.OpenIndex(ctx, s.kv, log, "images and snapshots", s.indexers())
	// A compute-only node has only a subset of the rows, and keeps no capacity index.
	if err == nil && !s.HasShare() {
		if s.capacity, err = openCapacity(ctx, s.kv, log); err != nil {
			s.index.Close()
		}
	}
	return err
}

// Close closes the index.
func (s *Store) Close() {
	s.index.Close()
	if s.capacity != nil {
		s.capacity.rows.Close()
	}
}

// indexer returns an Indexer that decodes each row for entries.
func indexer[T any, P interface {
	*T
	msgp.Unmarshaler
}](entries func(rest string, record P) []controlstore.Entry) controlstore.Indexer {
	return func(rest string, value []byte) ([]controlstore.Entry, error) {
		record := P(new(T))
		if err := Schema.Decode(value, record); err != nil {
			return nil, err
		}
		return entries(rest, record), nil
	}
}

func listImage(id string, img *Image) []controlstore.Entry {
	if img.Recycled {
		return nil
	}
	viewers := viewersOf(img.Account, img.Public, img.Shared)
	terms := visibleTerms(visibleImages, viewers, img.Account)
	for _, other := range []string{img.Alias, img.Owner} {
		if other != "" {
			terms = append(terms, visibleTerms(visibleImages, viewers, other)...)
		}
	}
	used := []string{img.Source.KernelID(), img.Source.RAMDiskID()}
	for _, m := range img.Mappings() {
		used = append(used, m.Snapshot)
	}
	for _, id := range used {
		if id != "" {
			terms = append(terms, imagesUsing+id)
		}
	}
	if img.FastLaunch != nil {
		terms = append(terms, warmImages+img.Account)
	}
	entries := []controlstore.Entry{{ID: id, Terms: terms}}
	if p := img.ImportedSnapshot(); p != nil {
		entries = append(entries, controlstore.Entry{
			ID: p.ID, Terms: visibleTerms(visibleSnapshots, viewersOf(p.Account, p.Public, p.Shared), p.Account),
		})
	}
	return entries
}

func listSnapshot(id string, p *Snapshot) []controlstore.Entry {
	if p.Recycled {
		return nil
	}
	terms := visibleTerms(visibleSnapshots, viewersOf(p.Account, p.Public, p.Shared), p.Account)
	return []controlstore.Entry{{ID: id, Terms: terms}}
}

func viewersOf(owner string, public bool, shared []string) []string {
	viewers := append([]string{owner}, shared...)
	if public {
		viewers = append(viewers, publicViewer)
	}
	return viewers
}

func visibleTerms(kind string, viewers []string, owner string) (terms []string) {
	for _, viewer := range viewers {
		terms = append(terms, kind+"/"+viewer+"/"+owner)
	}
	return terms
}

// Selection narrows a listing to some of the resources that an account may see.
type Selection struct {
	Account string
	// IDs, if not nil, are the resources, sorted. Those that the account cannot see are skipped. The other fields then
	// have no effect.
	IDs []string
	// Owners are accounts or their aliases; none means all. Only images and snapshots have other owners than Account.
	Owners []string
	After  string // the listing begins after this id
}

// each calls f with the IDs that the index lists for sel. They are a superset of the selection, so f must check each
// resource.
func (s *Store) each(v kv.View, kind string, sel Selection, f func(id string) (bool, error)) error {
	if sel.IDs != nil {
		return eachID(sel.IDs, f)
	}
	var paths []string
	viewers := append(s.namesOf(sel.Account), publicViewer)
	for _, owner := range sel.Owners {
		paths = append(paths, visibleTerms(kind, viewers, owner)...)
	}
	if paths == nil {
		for _, viewer := range viewers {
			paths = append(paths, kind+"/"+viewer)
		}
	}
	return s.index.Each(v, paths, sel.After, f)
}

func eachID(ids []string, f func(id string) (bool, error)) error {
	for _, id := range ids {
		if more, err := f(id); !more || err != nil {
			return err
		}
	}
	return nil
}

// list calls read with a snapshot of the metadata store and the tags of an account.
func (s *Store) list(ctx context.Context, op, account string, read func(kv.View, *tags.Cursor) error) error {
	return controlstore.View(ctx, s.kv, op, func(v kv.View) error {
		tagged := tags.NewCursor(v, account)
		return errors.Join(read(v, tagged), tagged.Close())
	})
}

// EachImage calls f with the selected images and the tags that the account gave them, sorted by id, until f returns
// false. An image that is selected by its id is also found for its owner if it has been deregistered.
func (s *Store) EachImage(ctx context.Context, sel Selection, f func(*Image, tags.Set) bool) error {
	return s.list(ctx, "compute.EachImage", sel.Account, func(v kv.View, tagged *tags.Cursor) error {
		return s.each(v, visibleImages, sel, func(id string) (bool, error) {
			img := new(Image)
			_, err := Get(v, ImageRow(id), img)
			if errors.Is(err, kv.ErrNotFound) && sel.IDs != nil {
				_, err = Get(v, UnusedImageRow(id), img)
			}
			switch {
			case err != nil:
				return true, IgnoreNotFound(err)
			case img.Recycled || img.Deregistered != 0:
				// Skip the image unless its owner asked for it by ID.
				return sel.IDs == nil || img.Account != sel.Account || f(img, nil), nil
			case !s.ImageVisible(img, sel.Account):
				return true, nil
			}
			set, err := tagged.Of(id)
			return err == nil && f(img, set), err
		})
	})
}

// EachSnapshot calls f with the selected snapshots and the tags that the account gave them, sorted by id, until f
// returns false.
func (s *Store) EachSnapshot(ctx context.Context, sel Selection, f func(*Snapshot, tags.Set) bool) error {
	return s.list(ctx, "compute.EachSnapshot", sel.Account, func(v kv.View, tagged *tags.Cursor) error {
		return s.each(v, visibleSnapshots, sel, func(id string) (bool, error) {
			p, _, err := s.visibleSnapshot(v, sel.Account, id)
			if p == nil || err != nil {
				return true, err
			}
			set, err := tagged.Of(id)
			return err == nil && f(p, set), err
		})
	})
}

// visibleSnapshot returns a snapshot and the revision of its row, or nil if the account cannot see such a snapshot.
func (s *Store) visibleSnapshot(v kv.View, account, id string) (*Snapshot, kv.Index, error) {
	p, rev, err := GetSnapshot(v, id)
	// The snapshot of an imported image has no row, and is derived from the image.
	if errors.Is(err, kv.ErrNotFound) {
		err = s.eachImageUnder(v, imagesUsing+id, func(img *Image, imageRevision kv.Index) error {
			if imported := img.ImportedSnapshot(); imported != nil && imported.ID == id {
				p, rev = imported, imageRevision
			}
			return nil
		})
	}
	if p == nil || err != nil {
		return nil, 0, err
	}
	if visible, err := p.VisibleTo(v, account); !visible || err != nil {
		return nil, 0, err
	}
	return p, rev, nil
}

// eachImageUnder calls f with the images indexed under term. The index may be ahead of v, so f may also get images that
// do not match in v.
func (s *Store) eachImageUnder(v kv.View, term string, f func(*Image, kv.Index) error) error {
	return s.index.Each(v, []string{term}, "", func(id string) (bool, error) {
		img, rev, err := GetImage(v, id)
		if err != nil || img.Recycled {
			return true, IgnoreNotFound(err)
		}
		return true, f(img, rev)
	})
}

// EachImageUsing calls f with the registered images of all accounts that use the snapshot, kernel or RAM disk with the
// given ID, until f returns an error.
func (tx *Tx) EachImageUsing(id string, f func(*Image) error) error {
	return tx.store.eachImageUnder(tx.View, imagesUsing+id, func(img *Image, _ kv.Index) error {
		if img.HasSnapshot(id) || slices.Contains([]string{img.Source.KernelID(), img.Source.RAMDiskID()}, id) {
			return f(img)
		}
		return nil
	})
}

// WarmImages returns the ids of an account's images that have fast launch.
func (s *Store) WarmImages(v kv.View, account string) (ids []string, err error) {
	err = s.eachImageUnder(v, warmImages+account, func(img *Image, _ kv.Index) error {
		if img.FastLaunch != nil {
			ids = append(ids, img.ID)
		}
		return nil
	})
	return ids, err
}

// EachVolume calls f with the selected volumes that are not in the Recycle Bin, and their tags, sorted by id, until f
// returns false or an error. v is the snapshot of the metadata store that the volumes come from.
func (s *Store) EachVolume(
	ctx context.Context, sel Selection, f func(v kv.View, d *Volume, tagged tags.Set) (bool, error),
) error {
	return s.list(ctx, "compute.EachVolume", sel.Account, func(v kv.View, tagged *tags.Cursor) (err error) {
		visit := func(value []byte) (bool, error) {
			d := new(Volume)
			if err := Schema.Decode(value, d); err != nil || d.Recycled {
				return true, err
			}
			set, err := tagged.Of(d.ID)
			if err != nil {
				return false, err
			}
			return f(v, d, set)
		}
		if sel.IDs != nil {
			return eachID(sel.IDs, func(id string) (bool, error) {
				row, err := v.Get(VolumeRow(sel.Account, id))
				if err != nil {
					return true, IgnoreNotFound(err)
				}
				return visit(row.Data)
			})
		}
		bounds := PrefixRange(VolumePrefix + sel.Account)
		bounds.Lower = append(VolumeRow(sel.Account, sel.After), 0)
		it := v.Scan(bounds)
		for more := it.First(); more; {
			more, err = visit(it.Value())
			more = more && err == nil && it.Next()
		}
		return errors.Join(err, it.Close())
	})
}

// Owned returns the ids of an account's images or snapshots, also of those in the Recycle Bin. kind is ids.Image or
// ids.Snapshot. The caller must read each row, which may be absent or another account's.
func (s *Store) Owned(v kv.View, account string, kind ids.Kind) (all []string, _ error) {
	term := visibleImages
	if kind == ids.Snapshot {
		term = visibleSnapshots
	}
	add := func(id string) (bool, error) {
		all = append(all, id)
		return true, nil
	}
	if err := s.index.Each(v, visibleTerms(term, []string{account}, account), "", add); err != nil {
		return nil, err
	}
	err := eachKey(v, RecycledPrefix+account+string(kind), func(rest string) bool {
		all = append(all, string(kind)+rest)
		return true
	})
	return all, err
}

package records

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The index maps terms to IDs. A storage node also indexes the terms below, so that controllers read only the rows that
// need work. Each comment gives the term's suffix, and then the IDs listed under it.
const (
	dueRows      = "d/" // <prefix>; an id is a time followed by the rest of the key
	activeTasks  = "t/" // <prefix>; an id is the rest of the key, or <account>.<image> for UnusedImagePrefix
	copiesOf     = "c/" // <snapshot or image>: the snapshots that get their content from there
	lineages     = "l/" // <account><lineage>: the copies from the paired region
	slotsOn      = "r/" // <host>: <account><reservation> with free slots there; the bare term lists those hosts
	redundancies = "v/" // <one of Volume.redundancyTerms>: <account><volume>
	imagesWith   = "f/" // <one of Image.traits>; an id is the key of a registered or a deregistered image
)

// FastLaunchTrait selects the images that have fast launch in [Store.ImagesWith].
const FastLaunchTrait = "fast-launch"

// ExportVisible is how long after its creation an export task is kept, if it has ended.
const ExportVisible = 31 * 24 * time.Hour

// indexers returns the indexers for this node. A compute-only node runs none of the region's controllers.
func (s *Store) indexers() map[string]controlstore.Indexer {
	if s.HasShare() {
		return map[string]controlstore.Indexer{
			ImagePrefix: indexer(listImage), SnapshotPrefix: indexer(listSnapshot),
		}
	}
	return map[string]controlstore.Indexer{
		ImagePrefix: indexer(func(id string, img *Image) []controlstore.Entry {
			return append(listImage(id, img), entry(ImagePrefix+id, imagesWith, img.traits()...)...)
		}),
		UnusedImagePrefix: indexer(func(id string, img *Image) []controlstore.Entry {
			return append(entry(img.Account+"."+id, activeTasks, UnusedImagePrefix),
				entry(UnusedImagePrefix+id, imagesWith, img.Source.Kernel.Image(), img.Source.Initrd.Image())...)
		}),
		SnapshotPrefix: indexer(func(id string, p *Snapshot) []controlstore.Entry {
			all := append(listSnapshot(id, p), entry(id, copiesOf, p.From.Snapshot, p.Disk.Image())...)
			if p.Remote != nil {
				all = append(all, entry(id, lineages, p.Account+p.Lineage())...)
			}
			if p.State == SnapshotPending && p.Timeout > 0 {
				all = append(all, dueAt(p.deadline(), SnapshotPrefix, id)...)
			}
			return all
		}),
		RecycledPrefix: indexer(func(rest string, stay *Recycled) []controlstore.Entry {
			return dueAt(Time(stay.Exits), RecycledPrefix, rest)
		}),
		ImportPrefix: indexer(func(rest string, t *Import) []controlstore.Entry {
			if t.Status != ImportActive {
				return nil
			}
			return entry(rest, activeTasks, ImportPrefix)
		}),
		ExportPrefix: indexer(func(rest string, t *Export) (all []controlstore.Entry) {
			if t.Status != ImportActive {
				all = dueAt(Time(t.Created).Add(ExportVisible), ExportPrefix, rest)
			}
			if t.Status == ImportActive || t.Instance != "" { // a bundle task removes its image after its end
				all = append(all, entry(rest, activeTasks, ExportPrefix)...)
			}
			return all
		}),
		VolumePrefix: indexer(func(rest string, d *Volume) (all []controlstore.Entry) {
			if d.hasMirrorFault() {
				all = entry(rest, activeTasks, VolumePrefix)
			}
			return append(all, entry(rest, redundancies, d.redundancyTerms()...)...)
		}),
		ReservationPrefix: indexReservation,
		CopyPrefix: func(id string, _ []byte) ([]controlstore.Entry, error) {
			return entry(id, activeTasks, CopyPrefix), nil
		},
	}
}

// termsOf returns a term of a kind for each distinct name that is not empty.
func termsOf(kind string, names []string) (terms []string) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name != "" {
			terms = append(terms, kind+name)
		}
	}
	return terms
}

// entry returns an index entry that lists id under the term kind+name for each name. It returns nil if all names are
// empty.
func entry(id, kind string, names ...string) []controlstore.Entry {
	if terms := termsOf(kind, names); terms != nil {
		return []controlstore.Entry{{ID: id, Terms: terms}}
	}
	return nil
}

// sortable formats a time as fixed-width text that sorts chronologically.
func sortable(t time.Time) string { return fmt.Sprintf("%016x", max(t.UnixMilli(), 0)) }

func dueAt(t time.Time, prefix, rest string) []controlstore.Entry {
	return entry(sortable(t)+rest, dueRows, prefix)
}

// EachDue calls f with the row keys whose time is up by now, the earliest first, until f returns false or an error.
// prefix is RecycledPrefix, ExportPrefix, or SnapshotPrefix for the timeouts of StartSnapshot. The index may be ahead
// of v, so f must check the row.
func (s *Store) EachDue(v kv.View, prefix string, now time.Time, f func(row []byte) (bool, error)) error {
	until := sortable(now)
	return s.index.Each(v, []string{dueRows + prefix}, "", func(id string) (bool, error) {
		if id[:len(until)] > until {
			return false, nil
		}
		return f([]byte(prefix + id[len(until):]))
	})
}

func (d *Volume) hasMirrorFault() bool {
	return d.Mirrored && d.MirrorHost != "" && (d.Diverged || d.FailedOver || d.Error != "")
}

// MirrorFaults returns the first n mirrored volumes of all accounts that have a failed or corrupt copy.
func (s *Store) MirrorFaults(v kv.View, n int) (all []*Volume, err error) {
	err = s.index.Each(v, []string{activeTasks + VolumePrefix}, "", func(rest string) (bool, error) {
		d, _, err := GetVolume(v, rest[:AccountIDLength], rest[AccountIDLength:])
		if err == nil && d.hasMirrorFault() {
			all = append(all, d)
		}
		return len(all) < n, IgnoreNotFound(err)
	})
	return all, err
}

// CopiesOf returns the snapshots of v that still get their content from a snapshot, or from the disk of an image.
func (s *Store) CopiesOf(v kv.View, source string) ([]*Snapshot, error) {
	return s.snapshotsUnder(v, copiesOf+source)
}

// RemoteCopies returns an account's copies from the paired region with the given [Snapshot.Lineage].
func (s *Store) RemoteCopies(v kv.View, account, lineage string) ([]*Snapshot, error) {
	return s.snapshotsUnder(v, lineages+account+lineage)
}

func (s *Store) snapshotsUnder(v kv.View, term string) (all []*Snapshot, err error) {
	err = s.index.Each(v, []string{term}, "", func(id string) (bool, error) {
		p, _, err := GetSnapshot(v, id)
		if err == nil {
			all = append(all, p)
		}
		return true, IgnoreNotFound(err)
	})
	return all, err
}

// traits returns the names by which [Store.ImagesWith] finds an image. Some may be empty.
func (img *Image) traits() []string {
	src := &img.Source
	all := []string{src.Kernel.Image(), src.Initrd.Image(), src.Disk.SHA256, src.Kernel.SHA256, src.Initrd.SHA256}
	for _, m := range img.Disks {
		all = append(all, m.Snapshot)
	}
	if img.FastLaunch != nil {
		all = append(all, FastLaunchTrait)
	}
	return all
}

// ImagesWith returns the images of all accounts, including those in the Recycle Bin, that have one of the given traits.
// A trait is the SHA-256 of a file, the id of a snapshot, the id of the image that first stored the kernel or the
// initrd, or FastLaunchTrait. A compute-only node finds only the images replicated to it, and needs a view from
// [Store.ShareView].
//
// An image that was deregistered after v is still found by its kernel and its initrd. An instance that v lacks may
// have been launched from it, and need those files.
func (s *Store) ImagesWith(v kv.View, traits ...string) (all []*Image, err error) {
	take := func(_ []byte, img *Image) error {
		if slices.ContainsFunc(img.traits(), func(t string) bool { return slices.Contains(traits, t) }) {
			all = append(all, img)
		}
		return nil
	}
	if s.HasShare() {
		err = Scan(v, ImagePrefix, take)
		return all, err
	}
	err = s.index.Each(v, termsOf(imagesWith, traits), "", func(row string) (bool, error) {
		img, _, err := GetImage(v, row[len(ImagePrefix):]) // UnusedImagePrefix has the same length
		if err != nil {
			return true, IgnoreNotFound(err)
		}
		return true, take(nil, img)
	})
	return all, err
}

// NextWithUnusedImages returns the first account that has deregistered images and whose id is not less than from.
func (s *Store) NextWithUnusedImages(v kv.View, from string) (account string, found bool, err error) {
	err = s.index.Each(v, []string{activeTasks + UnusedImagePrefix}, from, func(key string) (bool, error) {
		account, _, found = strings.Cut(key, ".")
		return false, nil
	})
	return account, found, err
}

// UnusedImages returns the first n deregistered images of an account after an id, sorted by id.
func (s *Store) UnusedImages(v kv.View, account, after string, n int) (page []*Image, err error) {
	err = s.index.Each(v, []string{activeTasks + UnusedImagePrefix}, account+"."+after, func(key string) (bool, error) {
		id, own := strings.CutPrefix(key, account+".")
		if !own {
			return false, nil
		}
		img := new(Image)
		if _, err := Get(v, UnusedImageRow(id), img); err != nil {
			return true, IgnoreNotFound(err)
		}
		page = append(page, img)
		return len(page) < n, nil
	})
	return page, err
}

package records

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A record's quota usage is a pure function of the record. [Store.Update] evaluates it before and after for each row
// that a batch changes, and charges the difference in the same commit. [Store.Recount] evaluates it for all rows. So no
// writer can forget to update a counter. A task reserves quota by writing a size to its record before it stores data.

// countedQuotas returns the quotas whose usage is derived from records.
func countedQuotas() []quota.Name {
	return []quota.Name{
		quota.Bytes, quota.SnapshotBytes, quota.ImageBytes, quota.VolumeBytes, quota.SavedMemoryBytes, quota.Images,
		quota.ImportTasks, quota.ExportTasks, quota.SnapshotCopies,
	}
}

// useFunc receives a record's usage of one quota.
type useFunc = func(account string, name quota.Name, n int64)

// counted is a record that uses quotas.
type counted interface {
	UnmarshalMsg([]byte) ([]byte, error)
	uses(useFunc)
}

// countedPrefixes are the prefixes of the rows for which newCounted returns a record.
var countedPrefixes = [...]string{
	VolumePrefix, SnapshotPrefix, ImagePrefix, UnusedImagePrefix, ImportPrefix, ExportPrefix,
}

// newCounted returns an empty record for a row, or nil if the row is not counted. Instances are left to
// [Tx.PutInstance], which has both of their versions decoded already.
func newCounted(row []byte) counted {
	// All these prefixes have the same length.
	switch string(row[:min(len(row), len(VolumePrefix))]) {
	case VolumePrefix:
		return new(Volume)
	case SnapshotPrefix:
		return new(Snapshot)
	case ImagePrefix:
		return new(Image)
	case UnusedImagePrefix:
		return new(unusedImage)
	case ImportPrefix:
		return new(Import)
	case ExportPrefix:
		return new(Export)
	}
	return nil
}

func (d *Volume) uses(use useFunc) { use(d.Account, quota.VolumeBytes, int64(d.SizeGiB)<<30) }

func (p *Snapshot) uses(use useFunc) {
	size := p.Bytes
	switch p.State {
	case SnapshotError: // its blocks are freed
		return
	case SnapshotPending: // at least a block, so that an account without space is refused at once
		size = max(size, chunk.Size)
		// Copies made for an image do not count. A StartSnapshot child (Timeout > 0) counts only if it moves data.
		if p.Image == "" && (p.MovesData() || p.Timeout == 0 && p.From.Snapshot != "") {
			use(p.Account, quota.SnapshotCopies, 1)
		}
	}
	use(p.Account, quota.SnapshotBytes, size)
	use(p.Account, quota.Bytes, size)
}

func (img *Image) uses(use useFunc) {
	use(img.Account, quota.Images, 1)
	if f := img.FastLaunch; f != nil && f.State != FastFailed {
		use(img.Account, quota.SavedMemoryBytes, int64(f.MemoryMiB)<<20)
	}
	// Count a kernel that came from another image too, because this image keeps it alive after that one is deleted.
	img.usesObjects(use, &img.Source.Disk, &img.Source.Kernel, &img.Source.Initrd)
}

func (img *Image) usesObjects(use useFunc, objects ...*Blob) {
	for _, b := range objects {
		use(img.Account, quota.ImageBytes, b.Size)
		use(img.Account, quota.Bytes, b.Size)
	}
}

// OwnBlobs returns the objects that were stored for the image. A kernel may belong to another image.
func (img *Image) OwnBlobs() []*Blob {
	return slices.DeleteFunc([]*Blob{&img.Source.Disk, &img.Source.Kernel, &img.Source.Initrd},
		func(b *Blob) bool { return b.Image() != img.ID })
}

// unusedImage is a deregistered image, whose objects count until the account no longer needs them.
type unusedImage struct{ Image }

func (img *unusedImage) uses(use useFunc) { img.usesObjects(use, img.OwnBlobs()...) }

func (t *Import) uses(use useFunc) {
	if t.Status == ImportActive {
		use(t.Account, quota.ImportTasks, 1)
	}
}

func (t *Export) uses(use useFunc) {
	if t.Status == ImportActive {
		use(t.Account, quota.ExportTasks, 1)
	}
}

// savedMemory returns the bytes of memory that a host keeps, or is about to keep, for an instance, which may be nil.
func (i *Instance) savedMemory() int64 {
	if i == nil || !i.Hibernated || i.State == Terminated {
		return 0
	}
	return int64(i.MemoryMiB) << 20
}

// usesOfRow decodes a counted row and reports its quota usage. It returns the record if that is a volume.
func usesOfRow(row, value []byte, use useFunc) (*Volume, error) {
	r := newCounted(row)
	if err := Schema.Decode(value, r); err != nil {
		return nil, fmt.Errorf("row %q: %w", row, err)
	}
	r.uses(use)
	d, _ := r.(*Volume)
	return d, nil
}

type usageKey struct {
	account string
	name    quota.Name
}

// usageChanges returns by how much a batch changes the usage of quotas. It makes the commit depend on the rows that it
// has compared, and adds the UsePrefix index rows for the batch's volumes.
func usageChanges(v kv.View, b *kv.Batch) (deltas map[usageKey]int64, err error) {
	var guarded map[string]kv.CondKind // the rows that the batch already requires to be unchanged or absent
	uses := useSet{}
	for _, op := range b.Ops {
		if op.Kind != kv.OpPut && op.Kind != kv.OpDelete || !slices.ContainsFunc(countedPrefixes[:],
			func(prefix string) bool { return bytes.HasPrefix(op.Key, []byte(prefix)) }) {
			continue
		}
		if deltas == nil {
			deltas, guarded = map[usageKey]int64{}, map[string]kv.CondKind{}
			for _, c := range b.Conds {
				if c.Kind == kv.CondAbsent || c.Kind == kv.CondRevision {
					guarded[string(c.Key)] = c.Kind
				}
			}
		}
		var was, now *Volume
		// Subtract the old record's usage, unless the batch requires the row to be new.
		if guard, ok := guarded[string(op.Key)]; !ok || guard != kv.CondAbsent {
			before, err := v.Get(op.Key)
			if err == nil {
				was, err = usesOfRow(op.Key, before.Data,
					func(account string, name quota.Name, n int64) { deltas[usageKey{account, name}] -= n })
			}
			if IgnoreNotFound(err) != nil {
				return nil, err
			}
			if !ok {
				b.IfRevision(op.Key, before.Revision)
			}
		}
		if op.Kind == kv.OpPut {
			now, err = usesOfRow(op.Key, op.Value,
				func(account string, name quota.Name, n int64) { deltas[usageKey{account, name}] += n })
			if err != nil {
				return nil, err
			}
		}
		if now != nil {
			uses.add(now.Account, now.references(), was.references())
		}
	}
	uses.write(b)
	return deltas, nil
}

// charge adds the quota counter updates for a batch to that batch, or returns an error if a quota would be exceeded.
// The caller must call the returned functions with the commit's outcome, even after an error.
func (s *Store) charge(ctx context.Context, v kv.View, b *kv.Batch) (reserved []func(committed bool), err error) {
	deltas, err := usageChanges(v, b)
	if err != nil || len(deltas) == 0 {
		return nil, err
	}
	for _, key := range slices.SortedFunc(maps.Keys(deltas), func(a, b usageKey) int {
		return cmp.Or(cmp.Compare(a.account, b.account), cmp.Compare(a.name.String(), b.name.String()))
	}) {
		err := s.cfg.Quotas.Charge(v, b, key.account, key.name, deltas[key])
		if err == nil && key.name == quota.Bytes { // the account's buckets share this quota
			var done func(bool)
			if done, err = s.cfg.Quotas.Reserve(ctx, key.account, key.name, deltas[key]); err == nil {
				reserved = append(reserved, done)
			}
		}
		if e, ok := errors.AsType[*errs.E](err); ok && e.Kind == errs.Limit && key.name == quota.Bytes {
			err = errs.New(errs.Limit, ResourceLimit, "%s", e.Msg) // the quota's own reason is an S3 code
		}
		if err != nil {
			return reserved, err
		}
	}
	return reserved, nil
}

// Recount recomputes the quota counters from the records; see [quota.Service.Recount].
func (s *Store) Recount(ctx context.Context) (done bool, err error) {
	return s.cfg.Quotas.Recount(ctx, countedQuotas(), func(v kv.View, use useFunc) error {
		err := Scan(v, InstancePrefix, func(_ []byte, i *Instance) error {
			use(i.Account, quota.SavedMemoryBytes, i.savedMemory())
			return nil
		})
		for _, prefix := range countedPrefixes {
			it := v.Scan(PrefixRange(prefix))
			for ok := it.First(); ok && err == nil; ok = it.Next() {
				_, err = usesOfRow(it.Key(), it.Value(), use)
			}
			err = errors.Join(err, it.Close())
		}
		return err
	})
}

// CountOnce calls Recount if the records were never counted, as in the data of an older version.
func (s *Store) CountOnce(ctx context.Context) error {
	done, err := s.cfg.Quotas.Recounted(ctx, countedQuotas())
	if err == nil && !done {
		_, err = s.Recount(ctx)
	}
	return err
}

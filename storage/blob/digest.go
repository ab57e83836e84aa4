package blob

import (
	"context"
	"crypto/subtle"
	"errors"
	"maps"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Group is a set of replicas or fragments that the ring places together.
type Group struct {
	Partition blobref.Partition
	Large     bool             // the blobs have blobref.MinCoded bytes or more
	Fragment  blobref.Fragment // without Padding
}

// Digest is a fingerprint of the blobs of a Group. IDs are random, so equal digests mean equal sets of blobs.
type Digest struct {
	IDs   blobref.ID // XOR of the blob IDs
	Blobs int64
	Bytes int64 // total size of the whole blobs, even if the device has only fragments
}

// Digests holds the digests of the groups that are not empty.
type Digests map[Group]Digest

// Add adds a replica or a fragment if sign is 1, and subtracts it if sign is -1.
func (ds Digests) Add(ref blobref.Ref, sign int64) {
	size := ref.Blob().Size
	ref.Fragment.Padding = 0
	ds.merge(Group{ref.Partition, size >= blobref.MinCoded, ref.Fragment}, Digest{ref.ID, sign, sign * size})
}

func (ds Digests) merge(g Group, d Digest) {
	old := ds[g]
	subtle.XORBytes(d.IDs[:], d.IDs[:], old.IDs[:])
	d.Blobs, d.Bytes = d.Blobs+old.Blobs, d.Bytes+old.Bytes
	ds[g] = d
	if d == (Digest{}) {
		delete(ds, g)
	}
}

// Digests calls Fence, and then returns the digests of all committed replicas and fragments. The first call reads the
// whole index. From then on the device keeps the digests up to date in memory.
func (d *Device) Digests(ctx context.Context, ringVersion uint64) (Digests, error) {
	// await runs the function, but returns ErrHung if the disk stops responding.
	return await(d, changing, func() (Digests, error) { return d.digests(ctx, ringVersion) }, nil)
}

func (d *Device) digests(ctx context.Context, ringVersion uint64) (Digests, error) {
	d.Fence(ringVersion)
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	x := indexOf(d)
	if err := errors.Join(x.loadDigests(), ctx.Err()); err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.digests), nil
}

// loadDigests computes x.digests, unless that was done before. Writers continue meanwhile, and record their changes. It
// is deliberately not cancelable: if each caller's timeout restarted the scan, a large index would never be read to the
// end.
func (x *index) loadDigests() error {
	x.loading.Lock()
	defer x.loading.Unlock()
	if x.digests != nil {
		return nil
	}
	x.mu.Lock()
	it, err := x.db.NewIter(&pebble.IterOptions{LowerBound: []byte{keyBlob}, UpperBound: []byte{keyBlob + 1}})
	// From here on, writers record in x.digests the changes that the iterator does not see.
	x.digests = make(Digests)
	x.mu.Unlock()
	stored := make(Digests)
	if err == nil {
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			var in Info
			in, err = decodeEntry(it)
			stored.Add(in.Ref, 1)
		}
		err = errors.Join(err, it.Close())
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if err != nil {
		x.digests = nil
		return x.readError(err)
	}
	for g, d := range stored {
		x.digests.merge(g, d)
	}
	return nil
}

// Fence makes DeleteSurplus refuse older versions of the ring from now on, and waits for the calls that are running.
// Afterwards the caller can rely on the replicas that its own ring version places on the device. The fence is not
// stored: whoever opens a device must set the current version.
func (d *Device) Fence(ringVersion uint64) {
	d.fence.RLock()
	current := d.fence.ringVersion >= ringVersion
	d.fence.RUnlock()
	if !current {
		d.fence.Lock()
		defer d.fence.Unlock()
		d.fence.ringVersion = max(d.fence.ringVersion, ringVersion)
	}
}

// DeleteSurplus deletes exactly the named replicas and fragments, which a ring version places elsewhere. If the device
// knows a later version, nothing is deleted, and the error is ErrFenced. Otherwise it behaves like Delete.
func (d *Device) DeleteSurplus(ctx context.Context, ringVersion uint64, refs ...blobref.Ref) error {
	rs := make([]removal, len(refs))
	for i, ref := range refs {
		rs[i].name = nameOf(ref)
	}
	return d.run(changing, func() error {
		d.fence.RLock()
		defer d.fence.RUnlock()
		if ringVersion < d.fence.ringVersion {
			return ErrFenced
		}
		_, err := d.remove(ctx, rs)
		return err
	}, nil)
}

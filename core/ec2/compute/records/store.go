package records

import (
	"context"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Store.
type Config struct {
	Store   kv.Store
	Network *network.Service
	Quotas  *quota.Service
	// Disabled returns why this region cannot run VMs at the moment, or an empty string if it can. A nil function means
	// that it always can. Without VMs, instances can be read but not created or changed.
	Disabled func() string
	// NoHypervisor means that this server is not configured to run VMs, so Disabled is permanent and clients should not
	// retry.
	NoHypervisor bool
	// Unresponsive reports whether a host does not respond at the moment. It may be nil.
	Unresponsive func(host string) bool
	// Expendable reports whether the metadata store survives the loss of a host. It may be nil.
	Expendable func(host string) bool
	// Organization returns the id of an account's organization, or an empty string. It may be nil.
	Organization func(account string) string
}

// Store reads and changes the records in the control shard. It is safe for concurrent use.
type Store struct {
	cfg           Config
	kv            kv.Store
	instanceCache recordCache[*Instance] // decoded instances, for listings
	hostCache     recordCache[*Host]
	index         *controlstore.Index
	capacity      *capacityIndex // nil on a compute-only node
}

// NewStore returns a Store. Call [Store.OpenIndex] next.
func NewStore(c Config) *Store {
	s := &Store{cfg: c, kv: c.Store}
	s.meterCounts()
	return s
}

// Network returns the service whose interfaces and addresses change in the same commits as the instances.
func (s *Store) Network() *network.Service { return s.cfg.Network }

// Time returns the clock reading to use for expiring data or locks; see [kv.TimeOf].
func (s *Store) Time() kv.Time { return kv.TimeOf(s.kv) }

// Quotas returns the account quotas.
func (s *Store) Quotas() *quota.Service { return s.cfg.Quotas }

// Update calls plan with a snapshot and an empty batch, and commits the batch, as [controlstore.UpdateView] describes:
// plan may run several times. Update charges the changes of the batch to the quotas of their accounts, and fails with
// errs.Limit if one would be exceeded. When Update returns, the network's cache includes the commit.
func (s *Store) Update(ctx context.Context, op string, plan func(v kv.View, b *kv.Batch) error) error {
	var reserved []func(committed bool)
	settle := func(committed bool) {
		for _, done := range reserved {
			done(committed)
		}
		reserved = nil
	}
	err := controlstore.UpdateView(ctx, s.kv, op, func(v kv.View, b *kv.Batch) (err error) {
		// Release the quota reserved by the previous attempt.
		settle(false)
		if err = plan(v, b); err == nil {
			reserved, err = s.charge(ctx, v, b)
		}
		return err
	}, s.cfg.Network)
	// A commit with an unknown outcome may have succeeded, so its quota stays reserved.
	settle(err == nil || errors.Is(err, kv.ErrUnknownOutcome))
	return err
}

// Commit commits a batch once. It is for changes that must not be planned again after a conflict, and that
// write no record which uses a quota.
func (s *Store) Commit(ctx context.Context, b *kv.Batch) error {
	_, err := s.kv.Commit(ctx, kv.Control, b)
	return err
}

// Volume returns a volume of an account, even if the volume is in the Recycle Bin.
func (s *Store) Volume(ctx context.Context, account, id string) (d *Volume, err error) {
	if d, _, err = GetVolume(s.Latest(ctx), account, id); errors.Is(err, kv.ErrNotFound) {
		err = VolumeNotFoundError(id)
	}
	return d, controlstore.Failed("compute.Volume", err)
}

// EvictInstance removes the instance of a deleted row from the cache.
func (s *Store) EvictInstance(row []byte) { s.instanceCache.drop(row) }

// CachedInstances returns how many decoded instances the cache holds.
func (s *Store) CachedInstances() int { return s.instanceCache.size() }

// meterCounts registers the counters that Tx maintains as the usage meters of their quotas.
func (s *Store) meterCounts() {
	for name, row := range map[quota.Name]func(account string) []byte{
		quota.Instances: instanceCountRow, quota.VCPUs: vcpusRow, quota.Volumes: VolumeCountRow,
		quota.Snapshots: SnapshotCountRow,
	} {
		s.cfg.Quotas.AddMeter(name, func(ctx context.Context, account string) (int64, error) {
			return GetCounter(s.Latest(ctx), row(account))
		})
	}
}

// EachHost calls f with all hosts, which it must not change.
func (s *Store) EachHost(v kv.View, f func(*Host) error) (err error) {
	it := v.Scan(PrefixRange(HostPrefix))
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var h *Host
		if h, err = s.decodeHost(it); err == nil {
			err = f(h)
		}
	}
	return errors.Join(err, it.Close())
}

// decodeHost returns the host that an iterator is at, from the cache if possible.
func (s *Store) decodeHost(it kv.Iterator) (*Host, error) {
	if h, ok := s.hostCache.get(it.Key(), it.Revision()); ok {
		return h, nil
	}
	h := new(Host)
	if err := Schema.Decode(it.Value(), h); err != nil {
		return nil, fmt.Errorf("row %q: %w", it.Key(), err)
	}
	s.hostCache.set(it.Key(), it.Revision(), h)
	return h, nil
}

// DecodeInstance returns the instance that a row holds, from the cache if possible.
func (s *Store) DecodeInstance(key, value []byte, rev kv.Index) (*Instance, error) {
	if i, ok := s.instanceCache.get(key, rev); ok {
		return i, nil
	}
	i := new(Instance)
	if err := Schema.Decode(value, i); err != nil {
		return nil, fmt.Errorf("row %q: %w", key, err)
	}
	s.instanceCache.set(key, rev, i)
	return i, nil
}

// Latest returns a reader whose every Get sees the latest commit, with no consistency between reads. On a compute-only
// node it saves the two extra RPCs of a view.
func (s *Store) Latest(ctx context.Context) Reader {
	return readerFunc(func(row []byte) (kv.Value, error) { return s.kv.Get(ctx, kv.Control, row) })
}

// View calls f with a snapshot of the control shard.
func (s *Store) View(ctx context.Context, f func(kv.View) error) error {
	v, err := s.kv.View(ctx, kv.Control)
	if err != nil {
		return err
	}
	return errors.Join(f(v), v.Close())
}

// CheckHypervisor returns an error if this cloud cannot run VMs.
func (s *Store) CheckHypervisor() error {
	if s.cfg.Disabled == nil {
		return nil
	}
	why := s.cfg.Disabled()
	if why == "" {
		return nil
	}
	if s.cfg.NoHypervisor { // not Unavailable, which clients retry
		return errs.New(errs.Invalid, Unsupported, "This server runs no virtual machines, which need root and "+
			`libvirt. On its host, "aureole doctor" explains how to get real or simulated instances.`)
	}
	return &errs.E{Kind: errs.Unavailable, Reason: Unavailable,
		Msg: fmt.Sprintf("This server runs no machines: %s.", why)}
}

// UpdateVolumeOnHost changes a volume unless f returns false. It fails if the volume has another host than in observed.
func (s *Store) UpdateVolumeOnHost(
	ctx context.Context, observed *Volume, f func(*Tx, *Volume) (bool, error),
) (d *Volume, err error) {
	err = s.Update(ctx, "compute.UpdateVolumeOnHost", func(v kv.View, b *kv.Batch) (err error) {
		var rev kv.Index
		switch d, rev, err = GetVolume(v, observed.Account, observed.ID); {
		case errors.Is(err, kv.ErrNotFound):
			return VolumeNotFoundError(observed.ID)
		case err != nil:
			return err
		case d.Host != observed.Host:
			return HostsChangedError(d)
		}
		tx := s.Begin(v, b, d.Account)
		if changed, err := f(tx, d); !changed || err != nil {
			return err
		}
		tx.PutVolume(d, rev)
		return tx.Finish()
	})
	return d, err
}

// UpdateInterfaces changes an instance and its network interfaces in one commit. When change is called, the network in
// memory includes all earlier such commits.
func (s *Store) UpdateInterfaces(ctx context.Context, account, id string, change func(*Tx, *Instance) error) error {
	return s.Update(ctx, "compute.UpdateInterfaces", func(v kv.View, b *kv.Batch) error {
		if err := s.cfg.Network.CatchUp(ctx); err != nil {
			return err
		}
		tx := s.Begin(v, b, account)
		if err := tx.UpdateInstance(id, func(i *Instance) error { return change(tx, i) }); err != nil {
			return err
		}
		return tx.Finish()
	})
}

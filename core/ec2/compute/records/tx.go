package records

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/schedule"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Tx collects what one commit changes: records, the counters of quotas and of hosts, and the rows of the network. It
// reads from one snapshot, and does not see its own writes.
type Tx struct {
	View    kv.View
	Batch   *kv.Batch
	Now     time.Time
	Clock   kv.Time // use instead of Now for deadlines that delete data or lift a protection
	Account string
	// Hosts holds the hosts that have been loaded, with their free capacity less what the transaction has reserved.
	Hosts []schedule.Host

	hostAt    map[string]int // positions in Hosts
	allHosts  bool           // Hosts is known to be complete
	fewGood   bool           // LoadCandidates has found fewer good hosts than it wanted
	manyHosts bool           // the region is known to have more than fewHosts

	store           *Store
	networkTx       *network.Tx      // nil until first used
	deltas          map[string]int64 // keyed by the row of the counter
	limits          map[string]int64 // limits of the counters that grow
	uses            useSet
	groups          []*GroupInTx
	reservations    []*CapacityReservation // nil until first used
	committed       []func(context.Context)
	accountSettings *Settings                 // nil until first used
	fastRestores    map[string][]*FastRestore // keyed by snapshot
}

// Begin returns a transaction of an account that reads v and fills b. Call [Tx.Finish] before b is committed.
func (s *Store) Begin(v kv.View, b *kv.Batch, account string) *Tx {
	return &Tx{store: s, View: v, Batch: b, Now: time.Now(), Account: account, deltas: map[string]int64{},
		limits: map[string]int64{}, uses: useSet{}, Clock: s.Time()}
}

// UpdateTx is like [Store.Update], but passes plan a Tx for the account and calls Finish afterwards.
func (s *Store) UpdateTx(ctx context.Context, op, account string, plan func(*Tx) error) error {
	var tx *Tx
	err := s.Update(ctx, op, func(v kv.View, b *kv.Batch) error {
		tx = s.Begin(v, b, account)
		if err := plan(tx); err != nil {
			return err
		}
		return tx.Finish()
	})
	if err != nil {
		return err
	}
	for _, f := range tx.committed {
		f(ctx)
	}
	return nil
}

// AfterCommit registers f to be called by [Store.UpdateTx] after the commit.
func (tx *Tx) AfterCommit(f func(context.Context)) { tx.committed = append(tx.committed, f) }

// Network returns the part of the commit that changes the network.
func (tx *Tx) Network() *network.Tx {
	if tx.networkTx == nil {
		tx.networkTx = tx.store.cfg.Network.Begin(tx.Batch, tx.Account)
	}
	return tx.networkTx
}

// PutInstance writes an instance. before is the instance as the view has it, or nil for a new one.
func (tx *Tx) PutInstance(before *Instance, rev kv.Index, after *Instance) error {
	// A cold start builds a new VM, so the tags decide again whether it gets a guest agent channel.
	if before != nil && after.Boot != before.Boot && !after.Hibernated {
		tagged, err := tags.Of(tx.View, after.Account, after.ID)
		if err != nil {
			return err
		}
		after.GuestAgent = MayQuiesce(tagged)
	}
	if after.ReservedBy != "" && !after.Active() {
		if err := tx.leaveReservation(before, after); err != nil {
			return err
		}
	}
	row := InstanceRow(after.Account, after.ID)
	tx.Batch.IfRevision(row, rev)
	tx.Batch.Put(row, Schema.Encode(after))
	tx.uses.add(after.Account, after.references(), before.references())
	tx.deltas[string(StateRow(after.State))]++
	if before != nil {
		tx.deltas[string(StateRow(before.State))]--
	}
	wasActive := before != nil && before.Active()
	if before == nil {
		tx.AddToCounter(string(instanceCountRow(after.Account)), 1, tx.limit(quota.Instances))
	}
	if after.Active() && !wasActive {
		tx.AddToCounter(string(vcpusRow(after.Account)), int64(after.VCPUs), tx.limit(quota.VCPUs))
	}
	if wasActive && !after.Active() {
		tx.AddToCounter(string(vcpusRow(after.Account)), -int64(after.VCPUs), 0)
	}
	if after.State == Terminated && before != nil && before.State != Terminated {
		tx.AddToCounter(string(instanceCountRow(after.Account)), -1, 0)
		tx.Batch.Put(TerminatedRow(after.Changed, after.Account, after.ID), nil)
	}
	saved := after.savedMemory() - before.savedMemory()
	if err := tx.store.cfg.Quotas.Charge(tx.View, tx.Batch, after.Account, quota.SavedMemoryBytes, saved); err != nil {
		return err
	}
	return tx.updateHosts(before, after)
}

// PutOnce writes a row that several parts of a commit may ask for with the same value. The metadata store refuses a
// batch that has a row twice.
func (tx *Tx) PutOnce(row, value []byte) {
	if !slices.ContainsFunc(tx.Batch.Ops, func(op kv.Op) bool { return bytes.Equal(op.Key, row) }) {
		tx.Batch.Put(row, value)
	}
}

// AddToCounter adds delta to a counter. If the counter grows, the commit fails when it would pass limit.
func (tx *Tx) AddToCounter(row string, delta, limit int64) {
	tx.deltas[row] += delta
	if delta > 0 {
		tx.limits[row] = limit
	}
}

// limit returns a limit of the transaction's account.
func (tx *Tx) limit(name quota.Name) int64 { return tx.store.cfg.Quotas.Limit(tx.Account, name) }

// Finish adds the collected changes to the batch.
func (tx *Tx) Finish() error {
	if err := tx.checkQuota(); err != nil {
		return err
	}
	rows := make([]string, 0, len(tx.deltas))
	for row := range tx.deltas {
		rows = append(rows, row)
	}
	slices.Sort(rows)
	for _, row := range rows {
		if limit, ok := tx.limits[row]; ok && tx.deltas[row] > 0 {
			tx.Batch.IfCounterAtMost([]byte(row), limit)
		}
		tx.Batch.Add([]byte(row), tx.deltas[row])
	}
	tx.uses.write(tx.Batch)
	for _, g := range tx.groups {
		tx.Batch.IfRevision(GroupRow(tx.Account, g.ID), g.Revision)
		tx.Batch.Put(GroupRow(tx.Account, g.ID), Schema.Encode(&g.PlacementGroup))
	}
	if tx.networkTx != nil {
		tx.networkTx.Flush()
	}
	return tx.writeReservations()
}

// checkQuota returns an error that names the quota which the change would pass. The commit checks the quotas again,
// because other requests may change the counters meanwhile.
func (tx *Tx) checkQuota() error {
	row := string(instanceCountRow(tx.Account))
	if n := tx.deltas[row]; n > 0 {
		have, err := GetCounter(tx.View, []byte(row))
		if err != nil {
			return err
		}
		if have+n > tx.limit(quota.Instances) {
			return errs.New(errs.Limit, InstanceLimit,
				"You have requested more instances (%d) than your current instance limit of %d allows.",
				have+n, tx.limit(quota.Instances))
		}
	}
	row = string(VolumeCountRow(tx.Account))
	if n := tx.deltas[row]; n > 0 {
		have, err := GetCounter(tx.View, []byte(row))
		if err != nil {
			return err
		}
		if have+n > tx.limit(quota.Volumes) {
			return errs.New(errs.Limit, VolumeLimit,
				"Maximum number of volumes (%d) exceeded: there are %d and %d more were requested.",
				tx.limit(quota.Volumes), have, n)
		}
	}
	row = string(vcpusRow(tx.Account))
	if n := tx.deltas[row]; n > 0 {
		have, err := GetCounter(tx.View, []byte(row))
		if err != nil {
			return err
		}
		if have+n > tx.limit(quota.VCPUs) {
			return errs.New(errs.Limit, VCPULimit,
				"You have requested more vCPU capacity than your current vCPU limit of %d allows: %d are in use and "+
					"%d more were requested.", tx.limit(quota.VCPUs), have, n)
		}
	}
	return nil
}

// Settings returns the settings of the transaction's account.
func (tx *Tx) Settings() (Settings, error) {
	if tx.accountSettings == nil {
		all, _, err := GetSettings(tx.View, tx.Account)
		if err != nil {
			return all, err
		}
		tx.accountSettings = &all
	}
	return *tx.accountSettings, nil
}

// TagCheck returns an error unless the caller may give tags to the resource that it creates.
type TagCheck func(tags.Set) error

// InheritTags returns the tags for a new resource: the tags of resource id, overridden by more. It fails if allow
// rejects the result.
func (tx *Tx) InheritTags(id string, more tags.Set, allow TagCheck) (tags.Set, error) {
	have, err := tags.Of(tx.View, tx.Account, id)
	if err != nil {
		return nil, err
	}
	return MergeTags(have, more, allow)
}

// MergeTags is InheritTags for a source whose tags are given.
func MergeTags(have, more tags.Set, allow TagCheck) (tags.Set, error) {
	have = slices.DeleteFunc(slices.Clone(have), func(t tags.Tag) bool {
		_, replaced := more.Get(t.Key)
		return replaced || strings.HasPrefix(t.Key, "aws:")
	})
	all, err := tags.New(append(have, more...))
	if err == nil && len(have) > 0 {
		err = allow(all)
	}
	return all, err
}

// UpdateInstance adds a change of an instance to the commit.
func (tx *Tx) UpdateInstance(id string, f func(*Instance) error) error {
	found, err := FindInstances(tx.View, tx.Account, []string{id})
	if err != nil {
		return err
	}
	before := *found[0].Instance
	if err := f(found[0].Instance); err != nil {
		return err
	}
	return tx.PutInstance(&before, found[0].Revision, found[0].Instance)
}

// Zones returns the availability zones of the region.
func (tx *Tx) Zones() []network.Zone { return tx.store.cfg.Network.Zones() }

// FastRestores returns the fast restores that the transaction's account has of a snapshot.
func (tx *Tx) FastRestores(snapshot string) ([]*FastRestore, error) {
	all, known := tx.fastRestores[snapshot]
	if known {
		return all, nil
	}
	if err := Scan(tx.View, FastRestorePrefix+tx.Account+snapshot, func(_ []byte, f *FastRestore) error {
		all = append(all, f)
		return nil
	}); err != nil {
		return nil, err
	}
	if tx.fastRestores == nil {
		tx.fastRestores = map[string][]*FastRestore{}
	}
	tx.fastRestores[snapshot] = all
	return all, nil
}

// Tables returns the transaction for changes of tables in the same commit.
func (tx *Tx) Tables() table.Tx {
	t := table.Tx{View: tx.View, Batch: tx.Batch, Account: tx.Account}
	if tx.store != nil {
		t.Quotas = tx.store.cfg.Quotas
	}
	return t
}

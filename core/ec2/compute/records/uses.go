package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// The rows with UsePrefix are a reverse index from a resource to the accounts that may be using it: a host for volumes,
// or an image or snapshot for instances and volumes. A search for a resource's users scans only those accounts. Each
// commit that starts a use writes the row without reading it, and the row may outlive the use.

// indexedRow exists once IndexOnce has completed.
const indexedRow = UsePrefix

// UseRow is the key of the row that indicates that an account may use a host, an image or a snapshot.
func UseRow(thing, account string) []byte { return []byte(UsePrefix + thing + "/" + account) }

// useSet holds the referenced resource and the account of each row that is to be written.
type useSet map[[2]string]bool

// add records that account uses the resources that are in now but not in before.
func (all useSet) add(account string, now, before []string) {
	for _, thing := range now {
		if thing != "" && !slices.Contains(before, thing) {
			all[[2]string{thing, account}] = true
		}
	}
}

// write adds the rows that b lacks.
func (all useSet) write(b *kv.Batch) {
	if len(all) == 0 {
		return
	}
	for n := range b.Ops {
		if rest, ok := bytes.CutPrefix(b.Ops[n].Key, []byte(UsePrefix)); ok {
			thing, account, _ := strings.Cut(string(rest), "/")
			delete(all, [2]string{thing, account})
		}
	}
	for u := range all {
		b.Put(UseRow(u[0], u[1]), nil)
	}
}

// references returns the resources that a volume references. The volume may be nil.
func (d *Volume) references() []string {
	if d == nil {
		return nil
	}
	return []string{d.Host, d.MirrorHost, d.Image, d.From.Snapshot}
}

// references returns the resources that an instance references. The instance may be nil.
func (i *Instance) references() []string {
	if i == nil {
		return nil
	}
	return []string{i.Source.Disk.Image(), i.Source.Kernel.Image(), i.Source.Initrd.Image()}
}

// eachKey calls f with the suffix of each key that begins with prefix, until f returns false.
func eachKey(v kv.View, prefix string, f func(rest string) bool) error {
	it := v.Scan(PrefixRange(prefix))
	for ok := it.First(); ok && f(string(it.Key()[len(prefix):])); {
		ok = it.Next()
	}
	return it.Close()
}

// Users returns the accounts that may use one of the given hosts, images or snapshots, sorted.
func Users(v kv.View, things ...string) (accounts []string, err error) {
	for _, thing := range things {
		err = errors.Join(err, eachKey(v, string(UseRow(thing, "")), func(account string) bool {
			accounts = append(accounts, account)
			return true
		}))
	}
	slices.Sort(accounts)
	return slices.Compact(accounts), err
}

// ForgetUsers adds to b the deletion of the rows that list the possible users of a deleted resource.
func ForgetUsers(b *kv.Batch, thing string) {
	rows := PrefixRange(string(UseRow(thing, "")))
	b.DeleteRange(rows.Lower, rows.Upper)
}

// Find scans the given accounts' records under prefix (InstancePrefix or VolumePrefix), and reports whether match
// returns true for one. For speed, it decodes only rows whose raw bytes contain id.
func Find[T any, P interface {
	*T
	msgp.Unmarshaler
}](v kv.View, prefix string, accounts []string, id string, match func(P) bool) (found bool, err error) {
	text := []byte(id)
	for n := 0; n < len(accounts) && !found && err == nil; n++ {
		it := v.Scan(PrefixRange(prefix + accounts[n]))
		for ok := it.First(); ok && !found && err == nil; ok = it.Next() {
			if bytes.Contains(it.Value(), text) {
				r := P(new(T))
				err = Schema.Decode(it.Value(), r)
				found = err == nil && match(r)
			}
		}
		err = errors.Join(err, it.Close())
	}
	return found, err
}

// VolumesOn returns the volumes whose files or copies are on a host. v may come from [Store.HostView].
func (s *Store) VolumesOn(v kv.View, host string) (all []*Volume, err error) {
	// The empty account scans all volumes. A compute-only node holds only its own.
	accounts := []string{""}
	if !s.HasShare() {
		if accounts, err = Users(v, host); err != nil {
			return nil, err
		}
	}
	_, err = Find(v, VolumePrefix, accounts, host, func(d *Volume) bool {
		if d.Host == host || d.MirrorHost == host {
			all = append(all, d)
		}
		return false
	})
	return all, err
}

// StateRow is the key of the counter of the instances in a state.
func StateRow(s State) []byte { return []byte(StatePrefix + s.String()) }

func allStates() []State {
	return []State{Pending, Running, ShuttingDown, Terminated, Stopping, Stopped}
}

// CountStates returns the number of the region's instances by the name of each state that has any.
func CountStates(v kv.View) (map[string]int, error) {
	counts := map[string]int{}
	for _, s := range allStates() {
		if n, err := GetCounter(v, StateRow(s)); err != nil {
			return nil, err
		} else if n > 0 {
			counts[s.String()] = int(n)
		}
	}
	return counts, nil
}

// indexBatch is how many rows one commit of IndexOnce writes.
const indexBatch = 4096

// IndexOnce builds the UsePrefix index and the StatePrefix counters from all instances and volumes, unless indexedRow
// exists. So it runs in a new metadata store, and after a repair has lost that row. Other nodes may commit meanwhile,
// because the corrections commute with their commits.
//
// It returns kv.ErrOlderVersion if the records have a form that an older release has not finished converting.
func (s *Store) IndexOnce(ctx context.Context) error {
	if _, err := s.Latest(ctx).Get([]byte(indexedRow)); !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	var last kv.Batch
	uses := useSet{}
	if err := s.View(ctx, func(v kv.View) error { return planIndex(v, uses, &last) }); err != nil {
		return err
	}
	for some := range slices.Chunk(slices.Collect(maps.Keys(uses)), indexBatch) {
		var b kv.Batch
		for _, u := range some {
			b.Put(UseRow(u[0], u[1]), nil)
		}
		if err := s.Commit(ctx, &b); err != nil {
			return err
		}
	}
	last.IfAbsent([]byte(indexedRow)) // only one node may correct the counters
	last.Put([]byte(indexedRow), nil)
	err := s.Commit(ctx, &last)
	if errors.Is(err, kv.ErrConditionFailed) || errors.Is(err, kv.ErrNoSpace) { // the next start retries
		return nil
	}
	return err
}

// planIndex adds the uses of all records to uses, and the corrections of the counters with StatePrefix to b.
func planIndex(v kv.View, uses useSet, b *kv.Batch) error {
	for _, state := range allStates() {
		n, err := GetCounter(v, StateRow(state))
		if err != nil {
			return err
		}
		b.Add(StateRow(state), -n)
	}
	if err := planVolumeTypes(v, b); err != nil {
		return err
	}
	hasVolumes := false
	err := Scan(v, VolumePrefix, func(_ []byte, d *Volume) error {
		hasVolumes = true
		uses.add(d.Account, d.references(), nil)
		return nil
	})
	if err != nil {
		return err
	}
	return Scan(v, InstancePrefix, func(_ []byte, i *Instance) error {
		// Obsolete formats: unencrypted user data, or disks without volume records.
		if len(i.PlainUserData) > 0 || len(i.Disks) > 0 && i.State != Terminated && !hasVolumes {
			return fmt.Errorf("instance %s: %w", i.ID, kv.ErrOlderVersion)
		}
		b.Add(StateRow(i.State), 1)
		uses.add(i.Account, i.references(), nil)
		return nil
	})
}

package local

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/zeebo/xxh3"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// Key prefixes for derived tables (see package derived), and for the journal of recently changed keys from which they
// catch up after a restart. The tables share Pebble's log with the commits, so a table is never ahead of the rows, and
// needs no sync. Their keys are in no shard, and are not replicated.
const (
	journalPrefix = fsm.DerivedPrefix + "j" // slot -> the index of a commit, and the keys that it has changed
	savedPrefix   = fsm.DerivedPrefix + "s" // name -> the index of a commit, the binary and the settings
	entryPrefix   = fsm.DerivedPrefix + "t" // name, NUL, key -> value
)

// derivedFile is an empty file without which the keys with fsm.DerivedPrefix are ignored. Checkpoints lack the file,
// and Repair removes it.
const derivedFile = "DERIVED"

type derivedState struct {
	on      atomic.Bool // derivedFile exists, and commits are added to the journal
	open    sync.Map    // open tables: name -> *derivedDisk
	buildID func() string
}

func (st *pebbleStore) openDerived() {
	st.derived.buildID = sync.OnceValue(func() string {
		if st.cfg.BuildID != "" {
			return st.cfg.BuildID
		}
		return executableChecksum()
	})
	if _, err := st.cfg.FS.Stat(st.cfg.FS.PathJoin(st.cfg.Dir, derivedFile)); err == nil {
		st.shards[kv.Control].tail.start(st.Index(kv.Control)) // the journal needs the events
		st.derived.on.Store(true)
	}
}

// executableChecksum returns a checksum of the running executable, or a random string if it cannot be read.
func executableChecksum() string {
	f, err := os.Open("/proc/self/exe")
	if err != nil {
		return rand.Text()
	}
	defer f.Close()
	sum := xxh3.New()
	if _, err := io.Copy(sum, f); err != nil {
		return rand.Text()
	}
	return fmt.Sprint(sum.Sum64())
}

// startDerived enables derived tables on disk. It deletes any stale derived data, seeds the journal with the events
// still buffered for watchers, and creates derivedFile.
func (st *pebbleStore) startDerived() error {
	sh := st.shards[kv.Control]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if st.derived.on.Load() {
		return nil
	}
	pb, last := st.db.NewBatch(), sh.mu.machine.Record().Index
	defer pb.Close()
	deletePrefix(pb, fsm.DerivedPrefix)
	sh.tail.start(last)
	for index := last - min(last, derived.JournalLen); index < last; index++ {
		if ev, ok := sh.tail.after(index); ok {
			addToJournal(pb, ev.Index, ev)
		}
	}
	if err := cmp.Or(st.db.Apply(pb, pebble.Sync), st.Err()); err != nil {
		return err
	}
	f, err := st.cfg.FS.Create(st.cfg.FS.PathJoin(st.cfg.Dir, derivedFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	st.derived.on.Store(true)
	return errors.Join(f.Close(), pebbledb.SyncDir(st.cfg.FS, st.cfg.Dir))
}

// discardDerived makes the next Open ignore all tables.
func discardDerived(fsys vfs.FS, dir string) error {
	err := fsys.Remove(fsys.PathJoin(dir, derivedFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return pebbledb.SyncDir(fsys, dir)
}

// deletePrefix adds a deletion of all keys with the prefix to pb. Here and below, batch errors are ignored, because
// only indexed batches return any.
func deletePrefix(pb *pebble.Batch, prefix string) {
	_ = pb.DeleteRange([]byte(prefix), keys.PrefixEnd([]byte(prefix)), nil)
}

// journalKey returns the slot of a commit. The journal is a ring buffer, so nothing has to be deleted.
func journalKey(index kv.Index) []byte {
	return binary.BigEndian.AppendUint32([]byte(journalPrefix), uint32(index%derived.JournalLen))
}

// journal records the keys of a commit in its batch. The caller must hold the shard's lock.
func (sh *shard) journal(pb *pebble.Batch, index kv.Index, b *kv.Batch, e heldEvent) {
	if sh.id != kv.Control || !sh.st.derived.on.Load() {
		return
	} else if !e.lost {
		addToJournal(pb, index, e.Event)
		return
	}
	// The event was too large to keep, so record the batch's operations, with ranges unexpanded.
	value := binary.BigEndian.AppendUint64(nil, uint64(index))
	for _, o := range b.Ops {
		if o.Kind == kv.OpDeleteRange {
			value = appendChange(value, o.Key, o.Value)
		} else if o.Kind != kv.OpAdd {
			value = appendChange(value, o.Key, nil)
		}
	}
	_ = pb.Set(journalKey(index), value, nil)
}

func appendChange(to, key, end []byte) []byte {
	return derived.AppendField(derived.AppendField(to, key), end)
}

func addToJournal(pb *pebble.Batch, index kv.Index, ev kv.Event) {
	value := binary.BigEndian.AppendUint64(make([]byte, 0, 8+64*(len(ev.Puts)+len(ev.Deletes))), uint64(index))
	for _, p := range ev.Puts {
		value = appendChange(value, p.Key, nil)
	}
	for _, key := range ev.Deletes {
		value = appendChange(value, key, nil)
	}
	_ = pb.Set(journalKey(index), value, nil)
}

// Derived returns the on-disk storage for the named table; see derived.Open. It returns nil if that table is open
// already, or if st is nil.
func (st *Store) Derived(name, settings string) derived.Disk {
	if st == nil {
		return nil
	}
	return st.derivedDisk(name, settings)
}

func (st *pebbleStore) derivedDisk(name, settings string) derived.Disk {
	d := &derivedDisk{st: st, name: name, settings: settings, prefix: entryPrefix + name + "\x00"}
	if _, taken := st.derived.open.LoadOrStore(name, d); taken {
		return nil
	}
	return d
}

type derivedDisk struct {
	st                     *pebbleStore
	name, settings, prefix string
}

func (d *derivedDisk) Close()     { d.st.derived.open.CompareAndDelete(d.name, d) }
func (d *derivedDisk) Limit() int { return d.st.cfg.DerivedBytes }

// stamp encodes index with the build and the settings, so that a table saved under others is not reused.
func (d *derivedDisk) stamp(index kv.Index) []byte {
	return fmt.Append(binary.BigEndian.AppendUint64(nil, uint64(index)), d.st.derived.buildID(), " ", d.settings)
}

func (d *derivedDisk) Saved() kv.Index {
	value, _ := d.get([]byte(savedPrefix + d.name)) // after an error the table is computed again
	if index, _, err := fsm.Split(value); err == nil && bytes.Equal(value, d.stamp(index)) {
		return index
	}
	return 0
}

func (d *derivedDisk) Get(key string) ([]byte, error) { return d.get([]byte(d.prefix + key)) }

func (d *derivedDisk) get(key []byte) ([]byte, error) {
	if !d.st.derived.on.Load() {
		return nil, nil
	} else if !d.st.gate.enter() {
		return nil, kv.ErrClosed
	}
	defer d.st.leave()
	value, closer, err := d.st.cache.GetFiltered(d.st.db, key)
	if err == pebble.ErrNotFound {
		return nil, nil
	} else if err != nil {
		return nil, d.st.readError(err)
	}
	// An empty value must not be nil, which means absent.
	return append([]byte{}, value...), closer.Close()
}

func (d *derivedDisk) Scan(prefix, from string, f func(key, value []byte) bool) error {
	if !d.st.gate.enter() {
		return kv.ErrClosed
	}
	defer d.st.leave()
	it, err := d.st.db.NewIter(&pebble.IterOptions{
		LowerBound: []byte(d.prefix + prefix + from), UpperBound: keys.PrefixEnd([]byte(d.prefix + prefix)),
	})
	if err != nil {
		return err
	}
	for more := it.First(); more; {
		var value []byte
		value, err = it.ValueAndErr()
		more = err == nil && f(it.Key()[len(d.prefix):], value) && it.Next()
	}
	return d.st.readError(cmp.Or(err, it.Close()))
}

func (d *derivedDisk) Write(changes iter.Seq2[string, []byte], saved kv.Index, replace bool) error {
	st := d.st
	if owner, _ := st.derived.open.Load(d.name); owner != d || !st.gate.enter() {
		return kv.ErrClosed
	}
	defer st.leave()
	if st.Full() {
		return kv.ErrNoSpace
	}
	err := st.Err()
	// pressure.wait is set during a write stall.
	if err == nil && st.pressure.wait.Load() != nil {
		err = derived.ErrBusy
	} else if err == nil && !st.derived.on.Load() {
		err = st.startDerived()
	}
	if err != nil {
		return err
	}
	pb, buf := st.db.NewBatch(), slices.Grow([]byte(d.prefix), 256)
	defer pb.Close()
	if replace {
		deletePrefix(pb, d.prefix)
	}
	for key, value := range changes {
		if value == nil {
			_ = pb.Delete(append(buf, key...), nil)
		} else {
			_ = pb.Set(append(buf, key...), value, nil)
		}
	}
	_ = pb.Set([]byte(savedPrefix+d.name), d.stamp(saved), nil)
	return st.db.Apply(pb, pebble.NoSync)
}

func (d *derivedDisk) Changed(after, upTo kv.Index, f func(key, end []byte, index kv.Index)) error {
	if after > upTo {
		return kv.ErrCompacted
	}
	for index := after + 1; index <= upTo; index++ {
		value, err := d.get(journalKey(index))
		noted, changed, _ := fsm.Split(value)
		if noted != index { // overwritten, or part of an Import, or committed by a release without a journal
			return cmp.Or(err, kv.ErrCompacted)
		}
		for fields := derived.Fields(changed); len(fields) > 0; {
			if key, end := fields.Next(), fields.Next(); len(end) == 0 {
				f(key, nil, index)
			} else {
				f(key, end, index)
			}
		}
	}
	return nil
}

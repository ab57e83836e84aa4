package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/big"
	"slices"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// RepairOptions are the options of Repair.
type RepairOptions struct {
	// Accept lets the repair proceed even if data is lost. Without it, such a store is left unchanged.
	Accept bool
	// Row is called for every row that can be read, in order. It must not keep its arguments.
	Row func(s kv.Shard, key, value []byte)
}

// LostRange is a range of keys in a shard that cannot be read, from Lower up to but not including Upper. A nil bound is
// the beginning or the end of the shard.
type LostRange struct {
	Shard        kv.Shard
	Lower, Upper []byte
}

// RepairReport is the result of Repair.
type RepairReport struct {
	Repaired []string                // files that were repaired without loss
	Logs     []pebbledb.Loss         // commits that the logs have lost
	Damaged  []*pebbledb.DamageError // damaged tables and blob files
	Lost     []LostRange             // ranges of keys that these files have lost
	Rows     int                     // number of rows that can be read
	Kept     string                  // directory of the damaged store, if it was replaced
}

// Lossy reports whether data is lost.
func (r *RepairReport) Lossy() bool { return len(r.Logs)+len(r.Lost) > 0 }

// Repair checks a store that is not open. It repairs what can be repaired without loss, and reports what is lost. If
// data is lost and Accept is set, it rewrites damaged logs without the lost commits, and copies the readable rows of a
// store with damaged tables to a new store. A key in a lost range is deleted, even if another table has an older value
// for it. A repair that was interrupted at any point can be repeated.
func Repair(cfg Config, o RepairOptions) (*RepairReport, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	st, err := repairable(cfg)
	if err != nil {
		return nil, fmt.Errorf("local: repair %s: %w", cfg.Dir, err)
	}
	defer st.abandon()
	r, err := st.repair(o)
	if err != nil {
		return r, fmt.Errorf("local: repair %s: %w", cfg.Dir, readError(err))
	}
	return r, nil
}

// repairable locks the directory and returns a store for Repair.
func repairable(cfg Config) (*pebbleStore, error) {
	cfg = cfg.withDefaults()
	st := &pebbleStore{cfg: cfg, log: cfg.Logger, closed: make(chan struct{})}
	st.pressure.init()
	if err := resumeReplace(cfg.FS, cfg.Dir); err != nil {
		return nil, err
	}
	if _, err := cfg.FS.Stat(cfg.Dir); oserror.IsNotExist(err) {
		return nil, ErrEmpty
	}
	lock, err := pebble.LockDirectory(cfg.Dir, cfg.FS)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLocked, err)
	}
	st.lock = lock
	if err := errors.Join(pebbledb.CheckFormat(cfg.FS, cfg.Dir), pebbledb.SyncFiles(cfg.FS, cfg.Dir)); err != nil {
		st.abandon()
		return nil, err
	}
	return st, nil
}

func (st *pebbleStore) repair(o RepairOptions) (*RepairReport, error) {
	cfg := &st.cfg
	if err := discardDerived(cfg.FS, cfg.Dir); err != nil { // a repair can change rows without a commit
		return nil, err
	}
	repaired, err := pebbledb.Repair(cfg.FS, cfg.Dir, o.Accept, st.log)
	if err != nil {
		return nil, err
	}
	r := &RepairReport{Repaired: repaired.Repaired, Logs: repaired.Lost, Damaged: repaired.Damaged}
	if len(r.Logs) > 0 && !o.Accept {
		return r, nil // Pebble would stop reading at the damage
	}
	st.guard = pebbledb.NewGuard(pebbledb.WithMissing(cfg.FS, repaired.Damaged), cfg.Dir, st.log)
	opts, cache := pebbleOptions(cfg, st.guard, st.pressure.notify, &st.damage)
	defer cache.Unref()
	opts.Lock, opts.ReadOnly, opts.DisableConsistencyCheck, opts.ErrorIfNotExists = st.lock, true, true, true
	if err := pebbledb.SetOptionsAside(cfg.FS, cfg.Dir, opts, st.log); err != nil {
		return r, err
	}
	if st.db, err = pebble.Open(cfg.Dir, opts); err != nil {
		return r, err
	}
	// First only read. Copy the store if a loss is accepted, or if no row is lost: the damage may be in derived tables,
	// or in values that were deleted.
	whole, err := st.readable(r, o.Row)
	if err != nil {
		return r, err
	}
	if err := st.verifyAll(repaired.Version); err != nil {
		return r, err
	}
	r.Damaged = st.Damaged()
	if whole && len(r.Damaged) == 0 || r.Lossy() && !o.Accept {
		return r, nil
	}
	return r, st.replace(r)
}

// verifyAll finds the damage that no read of a row meets, and that the next scrub would report again. v may be nil.
func (st *pebbleStore) verifyAll(v *pebbledb.Version) error {
	if v == nil {
		return nil
	}
	for name := range v.Files() {
		d, err := st.verifyFile(context.Background(), name)
		if err != nil {
			return err
		} else if d != nil {
			st.damage.add(d)
		}
	}
	return nil
}

// readable reads all rows and records the ranges that cannot be read.
func (st *pebbleStore) readable(r *RepairReport, row func(kv.Shard, []byte, []byte)) (whole bool, _ error) {
	lost, err := eachReadable(st.db, func(key, value []byte) error {
		s, user, ok := fsm.SplitKey(key)
		if !ok {
			return nil
		}
		r.Rows++
		if _, data, err := fsm.Split(value); err == nil && row != nil {
			row(s, user, data)
		}
		return nil
	})
	format, ok, ferr := fsm.ReadFormat(st.db)
	if ferr != nil || !ok {
		format.Shards = st.cfg.Shards
	}
	for _, l := range lost {
		r.Lost = append(r.Lost, l.byShard(format.Shards)...)
	}
	return len(lost) == 0, err
}

// Suffixes of the repaired copy's directory name, while it is being written and once it is complete.
const partialSuffix, completeSuffix = ".repairing", ".repaired"

// replace copies the readable rows to a new store and replaces this one with it.
func (st *pebbleStore) replace(r *RepairReport) (err error) {
	fsys, dir := st.cfg.FS, st.cfg.Dir
	if err := errors.Join(fsys.RemoveAll(dir+partialSuffix), fsys.RemoveAll(dir+completeSuffix)); err != nil {
		return err
	}
	if err := st.copyTo(dir + partialSuffix); err != nil {
		return err
	}
	if err := renameDurably(fsys, dir+partialSuffix, dir+completeSuffix); err != nil {
		return err
	}
	r.Kept, err = installCopy(fsys, dir)
	return err
}

// installCopy renames the complete copy to dir. It returns the new name of the previous dir, if there was one.
func installCopy(fsys vfs.FS, dir string) (kept string, err error) {
	if _, err := fsys.Stat(dir); !oserror.IsNotExist(err) {
		kept = dir + ".damaged"
		for n := 2; ; n++ {
			if _, err := fsys.Stat(kept); oserror.IsNotExist(err) {
				break
			} else if err != nil {
				return "", err
			}
			kept = fmt.Sprintf("%s.damaged-%d", dir, n)
		}
		if err := renameDurably(fsys, dir, kept); err != nil {
			return "", err
		}
	}
	return kept, renameDurably(fsys, dir+completeSuffix, dir)
}

// resumeReplace completes a replace that was interrupted after it had moved the damaged store away. If that store is
// still in its place, it may have got further commits, so its copy is not used.
func resumeReplace(fsys vfs.FS, dir string) error {
	if _, err := fsys.Stat(dir + completeSuffix); oserror.IsNotExist(err) {
		return nil
	} else if err != nil {
		return err
	}
	// The directory may exist without a store, because a failed start recreates it.
	if found, err := pebble.Peek(dir, fsys); err == nil && found.Exists {
		return nil
	} else if err != nil && !oserror.IsNotExist(err) {
		return err
	}
	_, err := installCopy(fsys, dir)
	return err
}

func renameDurably(fsys vfs.FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	return pebbledb.SyncDir(fsys, fsys.PathDir(to))
}

func (st *pebbleStore) copyTo(dir string) (err error) {
	cfg := st.cfg
	cfg.Dir = dir
	g := pebbledb.NewGuard(cfg.FS, dir, st.log)
	opts, cache := pebbleOptions(&cfg, g, func() {}, new(damageLog))
	defer cache.Unref()
	db, err := pebble.Open(dir, opts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Err(), db.Close()) }()
	b, highest := db.NewBatch(), make(map[kv.Shard]kv.Index)
	_, err = eachReadable(st.db, func(key, value []byte) error {
		if s, _, ok := fsm.SplitKey(key); ok {
			if rev, _, err := fsm.Split(value); err == nil {
				highest[s] = max(highest[s], rev)
			}
		}
		if err := b.Set(key, value, nil); err != nil || b.Len() < 1<<20 {
			return err
		}
		if err := b.Commit(pebble.NoSync); err != nil {
			return err
		}
		b = db.NewBatch()
		return nil
	})
	if err = errors.Join(err, b.Commit(pebble.Sync)); err != nil {
		return err
	}
	// A shard's commit index may have been lost, and new revisions must exceed all existing ones.
	for s, rev := range highest {
		if err := fsm.RaiseIndex(db, s, rev); err != nil {
			return err
		}
	}
	return db.Flush()
}

// physicalRange is a range of Pebble keys. If upper is nil, it has no end.
type physicalRange struct{ lower, upper []byte }

// byShard returns the user's keys of a range, split by shard.
func (p physicalRange) byShard(shards int) (all []LostRange) {
	for s := range kv.Shard(shards) {
		lower, upper := fsm.UserBounds(s, nil, nil)
		if p.upper != nil && bytes.Compare(p.upper, lower) <= 0 || bytes.Compare(p.lower, upper) >= 0 {
			continue
		}
		l := LostRange{Shard: s}
		if bytes.Compare(p.lower, lower) > 0 {
			l.Lower = p.lower[fsm.PrefixLen:]
		}
		if p.upper != nil && bytes.Compare(p.upper, upper) < 0 {
			l.Upper = p.upper[fsm.PrefixLen:]
		}
		all = append(all, l)
	}
	return all
}

// eachReadable calls f for every readable row. It returns the ranges that cannot be read.
func eachReadable(db *pebble.DB, f func(key, value []byte) error) (lost []physicalRange, err error) {
	var from, last []byte
	for {
		cause, err := walk(db, from, func(key, value []byte) error {
			// The first readable key ends the open lost range.
			if n := len(lost) - 1; n >= 0 && lost[n].upper == nil {
				lost[n].upper = slices.Clone(key)
			}
			last = append(last[:0], key...)
			return f(key, value)
		})
		if err != nil || cause == nil {
			return lost, err
		}
		if n := len(lost) - 1; n < 0 || lost[n].upper != nil {
			// The lost range starts just after the last readable key.
			lost = append(lost, physicalRange{lower: append(slices.Clone(last), 0)})
		}
		if v, ok := errors.AsType[*valueError](cause); ok {
			// Only this row is lost, because its key is in an intact table.
			from = append(v.key, 0)
			continue
		}
		if from, err = nextReadable(db, max(string(from), string(last)), cause); err != nil {
			return lost, err
		}
	}
}

// valueError means that the value of a key is in a damaged blob file.
type valueError struct {
	error
	key []byte
}

// walk calls f for the rows beginning at from, until one cannot be read. cause is the error of that row.
func walk(db *pebble.DB, from []byte, f func(key, value []byte) error) (cause, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: from})
	if err != nil {
		return nil, err
	}
	defer func() { _ = it.Close() }() // its error is already in cause
	for ok := it.First(); ok; ok = it.Next() {
		v, cause := it.ValueAndErr()
		if errors.Is(cause, ErrDamaged) {
			return &valueError{cause, slices.Clone(it.Key())}, nil
		} else if cause != nil {
			return cause, nil
		}
		if err := f(it.Key(), v); err != nil {
			return nil, err
		}
	}
	return it.Error(), nil
}

// errEnough stops a walk after the first row.
var errEnough = errors.New("enough")

// probe returns the error of the first key at or after from; nil if it can be read or there is none.
func probe(db *pebble.DB, from []byte) error {
	cause, err := walk(db, from, func([]byte, []byte) error { return errEnough })
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	if _, ok := errors.AsType[*valueError](cause); ok {
		return nil // the key can be read
	}
	return cause
}

// nextReadable returns the first key after the damage from which rows can be read again. It begins after the end of the
// damaged table, which the error names, and then continues with a binary search.
func nextReadable(db *pebble.DB, last string, cause error) ([]byte, error) {
	bad := append([]byte(last), 0)
	var good []byte
	for tries := 0; cause != nil; tries++ {
		info := pebble.ExtractDataCorruptionInfo(cause)
		if info == nil || tries == 1000 {
			return nil, cause
		}
		if good = append(slices.Clone(info.Bounds.End.Key), 0); bytes.Compare(good, bad) <= 0 {
			good = append(slices.Clone(bad), 0)
		}
		if cause = probe(db, good); cause != nil {
			bad = good
		}
	}
	for range 200 {
		mid := between(bad, good)
		if mid == nil {
			break
		}
		if probe(db, mid) != nil {
			bad = mid
		} else {
			good = mid
		}
	}
	return good, nil
}

// between returns a key in the middle between a and b; nil if they are too close.
func between(a, b []byte) []byte {
	// Average the keys as n-byte big-endian numbers.
	n := max(len(a), len(b)) + 1
	if n > 64 {
		n = max(64, prefixLen(a, b)+8)
	}
	number := func(k []byte) *big.Int {
		p := make([]byte, n)
		copy(p, k)
		return new(big.Int).SetBytes(p)
	}
	x, y := number(a), number(b)
	mid := new(big.Int).Rsh(new(big.Int).Add(x, y), 1)
	if mid.Cmp(x) <= 0 || mid.Cmp(y) >= 0 {
		return nil
	}
	return mid.FillBytes(make([]byte, n))
}

func prefixLen(a, b []byte) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

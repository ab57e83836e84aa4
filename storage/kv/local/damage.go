package local

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// damageLog remembers the damaged tables that reads and compactions have found.
type damageLog struct {
	mu    sync.Mutex
	files map[string]*pebbledb.DamageError
}

func (l *damageLog) add(e *pebbledb.DamageError) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.files == nil {
		l.files = make(map[string]*pebbledb.DamageError)
	}
	_, known := l.files[e.Path]
	l.files[e.Path] = e
	return !known
}

// Damaged returns the files that were found damaged since the store was opened. Their undamaged parts can still be
// read; reads of other parts return an error. Compactions do not use these files.
func (st *pebbleStore) Damaged() []*pebbledb.DamageError {
	st.damage.mu.Lock()
	defer st.damage.mu.Unlock()
	return slices.SortedFunc(maps.Values(st.damage.files), func(a, b *pebbledb.DamageError) int {
		return cmp.Compare(a.Path, b.Path)
	})
}

// tableDamage returns the damage that Pebble reports in err; nil if err is another error.
func tableDamage(err error) *pebbledb.DamageError {
	if err == nil || !pebble.IsCorruptionError(err) {
		return nil
	}
	info := pebble.ExtractDataCorruptionInfo(err)
	if info == nil {
		return nil
	}
	// An offset of -1 means that the position in the file is unknown.
	return &pebbledb.DamageError{Path: info.Path, Offset: -1, Reason: firstLine(info.Details)}
}

// firstLine returns the text of an error without the details that Pebble adds below it.
func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

// readError adds the name of the damaged file to err, if a damaged file is its cause.
func readError(err error) error {
	if d := tableDamage(err); d != nil {
		return d
	}
	if pebble.IsCorruptionError(err) && !errors.Is(err, ErrDamaged) {
		return errors.Join(ErrDamaged, err)
	}
	return err
}

// OnDamage registers f to be called when a read hits corruption or an I/O error. The reader gets the error that f
// returns. f must not block.
func (st *pebbleStore) OnDamage(f func(error) error) { st.onDamage.Store(&f) }

// readError is like the function of that name, and also reports the damage.
func (st *pebbleStore) readError(err error) error {
	if err == nil {
		return nil
	}
	err = readError(err)
	f := st.onDamage.Load()
	if f == nil || !errors.Is(err, ErrDamaged) && !errors.Is(err, syscall.EIO) {
		return err
	}
	d, ok := errors.AsType[*pebbledb.DamageError](err)
	if !ok {
		d = &pebbledb.DamageError{Path: st.cfg.Dir, Offset: -1, Reason: firstLine(err)}
	}
	st.damage.add(d)
	return (*f)(d)
}

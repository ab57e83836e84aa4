package xl

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	slashSuffix = "__XLDIR__" // stands for the slash at the end of a key
	maxPath     = 1024 + len(slashSuffix)
	walkers     = 8
)

// location is an open directory on one drive.
type location struct {
	drive *drive
	dir   *os.File
}

func roots(drives []*drive) (all []location) {
	for _, d := range drives {
		all = append(all, location{d, d.root})
	}
	return all
}

func closeAll(all []location) {
	for _, l := range all {
		l.dir.Close()
	}
}

// descend opens a directory on the drives that have it. err is the last failure other than fs.ErrNotExist.
func descend(from []location, name string, damaged func(string, error)) (to []location, err error) {
	for _, l := range from {
		dir, failure := openDir(l.dir, name)
		if failure == nil {
			to = append(to, location{l.drive, dir})
		} else if !errors.Is(failure, fs.ErrNotExist) {
			damaged(l.dir.Name()+"/"+name, failure)
			err = fmt.Errorf("%s/%s: %w", l.dir.Name(), name, failure)
		}
	}
	return to, err
}

// Walk calls visit for each key of a bucket, concurrently and in no order, also for keys below other keys. Its memory
// does not grow with the number of keys. An error from visit ends the walk. A directory that cannot be listed does not,
// and Walk returns that error at the end.
func (d *Deployment) Walk(bucket string, visit func(*Object) error) error {
	return d.walk(d.drives, bucket, "", d.damaged, visit)
}

// Estimate is like Walk, but reads only one drive of each erasure set. It gives visit the number of a key's versions
// and their bytes.
func (d *Deployment) Estimate(bucket string, visit func(versions, bytes int64) error) error {
	first := slices.DeleteFunc(slices.Clone(d.drives), func(dr *drive) bool { return dr != dr.set.drives[0] })
	return d.walk(first, bucket, "", ignoreDamage, func(o *Object) error {
		var bytes int64
		for _, v := range o.variants {
			bytes += v.Size()
		}
		return visit(int64(len(o.variants)), bytes)
	})
}

func ignoreDamage(string, error) {}

// Lookup reads one key, without calls of Config.Damaged. A key that does not exist has neither versions nor an error.
func (d *Deployment) Lookup(bucket, key string) *Object {
	if d.plain {
		return d.readPlain(bucket, key)
	}
	if name, ok := strings.CutSuffix(key, "/"); ok {
		key = name + slashSuffix
	}
	at, err := descend(roots(d.drives), bucket+"/"+key, ignoreDamage)
	defer closeAll(at)
	o := d.readObject(at, bucket, key, ignoreDamage)
	if len(at) == 0 {
		o.Err = err
	}
	return o
}

type walker struct {
	*Deployment
	bucket              string
	report              func(string, error)
	visit               func(*Object) error
	slots               chan struct{}
	stopped, incomplete atomic.Pointer[error]
}

func (d *Deployment) walk(
	drives []*drive, bucket, prefix string, damaged func(string, error), visit func(*Object) error,
) error {
	w := walker{Deployment: d, bucket: bucket, report: damaged, visit: visit, slots: make(chan struct{}, walkers)}
	w.enter(roots(drives), path.Join(bucket, prefix), prefix)
	for _, err := range []*error{w.stopped.Load(), w.incomplete.Load()} {
		if err != nil {
			return *err
		}
	}
	return nil
}

func (w *walker) emit(o *Object) {
	if len(o.Versions) > 0 || o.Err != nil {
		if err := w.visit(o); err != nil {
			w.stopped.CompareAndSwap(nil, &err)
		}
	}
}

// enter walks the directory name of parent, whose path in the bucket is dir.
func (w *walker) enter(parent []location, name, dir string) {
	if len(dir) > maxPath {
		w.emit(&Object{Key: dir, Err: errors.New("the key is longer than 1024 bytes")})
		return
	}
	at, failure := descend(parent, name, w.report)
	defer closeAll(at)
	var dataDirs map[string]bool
	if dir != "" && !w.plain {
		o := w.readObject(at, w.bucket, dir, w.report)
		dataDirs = o.dataDirs()
		w.emit(o)
	}
	var children sync.WaitGroup
	defer children.Wait()
	var listed []location
	for _, l := range at {
		empty := true
		err := eachEntry(l.dir, func(e fs.DirEntry) bool {
			empty = false
			if !dataDirs[e.Name()] {
				w.handle(at, listed, e, dir, &children)
			}
			return w.stopped.Load() == nil
		})
		if err != nil {
			w.incomplete.CompareAndSwap(nil, &err)
		} else if empty && w.plain && dir != "" && w.bucket != systemDir {
			w.emit(w.readPlain(w.bucket, dir+"/"))
		}
		listed = append(listed, l)
	}
	// After a drive error, the listing counts as complete only if at least half of each erasure set was listed.
	if failure != nil && slices.ContainsFunc(parent, func(p location) bool {
		others := slices.DeleteFunc(slices.Clone(at), func(l location) bool { return l.drive.set != p.drive.set })
		return 2*len(others) < len(p.drive.set.ids)
	}) {
		w.incomplete.CompareAndSwap(nil, &failure)
	}
}

// handle visits directory entry e, unless one of the already listed drives has it too. Checking those drives with stat
// avoids keeping a set of names in memory.
func (w *walker) handle(at, listed []location, e fs.DirEntry, dir string, children *sync.WaitGroup) {
	name, regular := e.Name(), e.Type().IsRegular()
	// Keys are directories, and enter has read xl.meta. The only file of interest is the legacy xl.json.
	if !w.plain && (regular && name != "xl.json" || !e.IsDir() && name == journalFile) {
		return
	}
	for _, l := range listed {
		var s unix.Stat_t
		if unix.Fstatat(int(l.dir.Fd()), name, &s, unix.AT_SYMLINK_NOFOLLOW) == nil &&
			(s.Mode&unix.S_IFMT == unix.S_IFDIR) == e.IsDir() {
			return
		}
	}
	child := path.Join(dir, name)
	switch {
	case e.IsDir():
		// Without a free slot, recurse in this goroutine. Waiting could deadlock, because parents hold slots.
		select {
		case w.slots <- struct{}{}:
			children.Go(func() { w.enter(at, name, child); <-w.slots })
		default:
			w.enter(at, name, child)
		}
	case w.plain:
		w.emit(w.readPlain(w.bucket, child))
	case regular:
		w.emit(&Object{Key: dir, Err: errLegacy})
	default:
		// at[len(listed)] is the drive that is being listed.
		w.report(at[len(listed)].dir.Name()+"/"+name, errors.New("a symbolic link or a special file"))
	}
}

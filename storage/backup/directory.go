package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// Directory is a target on a file system:
//
//	LOCK           locked while a backup or prune runs
//	tmp/           files that are being written
//	backups, data  see Repository
type Directory struct{ dir string }

var _ Target = (*Directory)(nil)

// NewDirectory returns the target for a directory, which need not exist yet. It refuses a directory with other content.
func NewDirectory(dir string) (*Directory, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("backup: %w", err)
	}
	for _, e := range entries {
		switch e.Name() {
		case "LOCK", "tmp", "lost+found", keyFile, manifestDir, damagedDir, dataDir:
		default:
			return nil, fmt.Errorf("backup: %s is not a backup directory: it holds %q; specify an empty one", dir,
				e.Name())
		}
	}
	return &Directory{dir}, nil
}

func (f *Directory) String() string { return f.dir }

func (f *Directory) path(name string) string { return filepath.Join(f.dir, filepath.FromSlash(name)) }

// tempPattern matches the names of the files that are being written.
const tempPattern = "piece-*"

// Put implements Target.
func (f *Directory) Put(_ context.Context, name string, data []byte) (err error) {
	tmp, path := f.path("tmp"), f.path(name)
	if err := errors.Join(mkdirSynced(tmp), mkdirSynced(filepath.Dir(path))); err != nil {
		return err
	}
	w, err := os.CreateTemp(tmp, tempPattern)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(w.Name())
		}
	}()
	_, err = w.Write(data)
	if err == nil {
		err = w.Sync()
	}
	if err == nil {
		err = readBack(w, data)
	}
	if err = errors.Join(err, w.Close()); errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err := os.Rename(w.Name(), path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// readBack compares the data on disk with the data that was written. It drops the pages from the page cache first, so
// that the disk is really read. It drops them afterwards too, because other work needs the memory more.
func readBack(f *os.File, want []byte) error {
	platform.DropCache(f)
	defer platform.DropCache(f)
	buf := make([]byte, 256<<10)
	for off := 0; off < len(want); {
		n, err := f.ReadAt(buf, int64(off))
		if n == 0 || !bytes.Equal(buf[:n], want[off:min(off+n, len(want))]) {
			return errors.Join(errors.New("the data read back differs from the data written"), err)
		}
		off += n
	}
	return nil
}

// Get implements Target.
func (f *Directory) Get(_ context.Context, name string) ([]byte, error) {
	r, err := os.Open(f.path(name))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(r, maxPiece+1))
	if err == nil && len(data) > maxPiece {
		err = fmt.Errorf("it has more than %d bytes", maxPiece)
	}
	platform.DropCache(r)
	return data, err
}

// List implements Target.
func (f *Directory) List(ctx context.Context, dir string, fn func(string, int64) error) error {
	root := f.path(dir)
	err := filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return errors.Join(err, ctx.Err())
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		name, err := filepath.Rel(f.dir, path)
		if err != nil {
			return err
		}
		return fn(filepath.ToSlash(name), info.Size())
	})
	// A missing root is an empty listing, but a file that vanishes during the walk is an error.
	if errors.Is(err, fs.ErrNotExist) {
		if _, serr := os.Stat(root); errors.Is(serr, fs.ErrNotExist) {
			return nil
		}
	}
	return err
}

// Delete implements Target.
func (f *Directory) Delete(_ context.Context, name string) error {
	path := f.path(name)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// Lock implements Target. The kernel releases the lock when the process ends.
func (f *Directory) Lock(ctx context.Context) (context.Context, func() error, error) {
	if err := mkdirSynced(f.dir); err != nil {
		return nil, nil, fmt.Errorf("backup: %w", err)
	}
	l, err := os.OpenFile(f.path("LOCK"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, nil, fmt.Errorf("backup: %w", err)
	}
	if err := unix.Flock(int(l.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = l.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, nil, fmt.Errorf("%s: %w", f.dir, ErrInUse)
		}
		return nil, nil, fmt.Errorf("backup: lock %s: %w", f.dir, err)
	}
	// Remove temporary files left by interrupted backups. Any other files in tmp belong to the operator.
	left, _ := fs.Glob(os.DirFS(f.dir), "tmp/"+tempPattern) // fails only for a bad pattern
	for _, name := range left {
		if err := os.Remove(f.path(name)); err != nil {
			return nil, nil, errors.Join(fmt.Errorf("backup: %w", err), l.Close())
		}
	}
	return ctx, l.Close, nil
}

// mkdirSynced creates a directory and its parents durably.
func mkdirSynced(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := mkdirSynced(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(parent)
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

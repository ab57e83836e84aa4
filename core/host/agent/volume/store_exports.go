package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/hypervisor/nbd"
	"github.com/aureole-cloud/aureole/storage/platform"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

// maxSocketPath is the limit of Linux for the path of a socket, in bytes.
const maxSocketPath = 107

// StartExports starts to serve NBD: the snapshot of a volume that is being filled, under the volume's id, and the files
// of mirrored volumes, under their paths. Call it before any volume is opened.
func (st *Store) StartExports() error {
	ctx := st.lifetime
	path := st.cfg.Dir.ExportSocket()
	if len(path+hostfs.Partial) > maxSocketPath {
		st.log.Warn("the path of the instance directory is too long for a socket; a volume from a snapshot cannot be "+
			"used before it is initialized", "socket", path)
		return nil
	}
	if err := hostfs.Remove(path + hostfs.Partial); err != nil {
		return err
	}
	// Listen under a temporary name, so that the socket appears with its final permissions.
	l, err := net.Listen("unix", path+hostfs.Partial)
	if err != nil {
		return err
	}
	if err := errors.Join(st.cfg.Hypervisor.Share(ctx, path+hostfs.Partial),
		os.Rename(path+hostfs.Partial, path)); err != nil {
		return errors.Join(err, l.Close())
	}
	st.socket = path
	st.work.Go(func() {
		<-ctx.Done()
		if err := errors.Join(l.Close(), hostfs.Remove(path)); err != nil {
			st.log.Warn("cannot remove the snapshot socket", "err", err)
		}
	})
	st.work.Go(func() {
		for ctx.Err() == nil {
			conn, err := l.Accept()
			if err != nil {
				controller.Sleep(ctx, time.Second)
				continue
			}
			st.work.Go(func() {
				if err := st.serveExport(ctx, conn.(*net.UnixConn)); err != nil && ctx.Err() == nil {
					st.log.Warn("a connection for a snapshot has failed", "err", err)
				}
			})
		}
	})
	return nil
}

// serveExport serves a connection. An emulator may open only the volumes that are attached to its instance.
func (st *Store) serveExport(ctx context.Context, conn *net.UnixConn) error {
	uid, err := platform.PeerUser(conn)
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	return nbd.Serve(ctx, conn, func(ctx context.Context, name string) (nbd.Export, error) {
		if int(uid) != os.Geteuid() { // the agent's own user, for qemu tools, may open any export
			id, _, _ := strings.Cut(filepath.Base(name), ".")
			v, err := st.exported(ctx, id)
			if err != nil {
				return nil, err
			}
			if v == nil ||
				!slices.ContainsFunc(v.Instances(), func(i string) bool { return st.cfg.Hypervisor.RunsAs(i, uid) }) {
				return nil, fmt.Errorf("the user %d is not the emulator of an instance that has the volume %.64q",
					uid, id)
			}
		}
		return st.openExport(ctx, name)
	})
}

func (st *Store) openExport(ctx context.Context, volume string) (nbd.Export, error) {
	if filepath.IsAbs(volume) {
		return st.openLayer(ctx, volume)
	}
	v, err := st.exported(ctx, volume)
	if err != nil {
		return nil, err
	}
	if v == nil || !v.Filling {
		return nil, fmt.Errorf("%.64q is not a volume that is being initialized", volume)
	}
	r, err := st.cfg.Compute.Snapshots.OpenContent(ctx, &v.From)
	return export{r, st, v}, st.reporter.reportStall(ctx, v, err)
}

// export serves the snapshot of a volume. It reports to the owner the failures that its readers see only as an I/O
// error.
type export struct {
	*chunk.Reader
	store  *Store
	volume *records.Volume
}

// Read implements nbd.Export.
func (e export) Read(ctx context.Context, p []byte, offset int64) error {
	return e.store.reporter.reportStall(ctx, e.volume, e.Reader.Read(ctx, p, offset))
}

// exported returns a volume that may be exported, or nil.
func (st *Store) exported(ctx context.Context, id string) (*records.Volume, error) {
	st.mu.Lock()
	v := st.arriving[id]
	st.mu.Unlock()
	if v != nil {
		return v, nil
	}
	return st.cfg.Compute.Hosting.VolumeWithWork(ctx, st.cfg.Host, id)
}

// openLayer exports a file of a mirrored volume.
func (st *Store) openLayer(ctx context.Context, path string) (nbd.Export, error) {
	name := filepath.Base(path)
	id, _, _ := strings.Cut(name, ".")
	v, err := st.exported(ctx, id)
	if err != nil {
		return nil, err
	}
	if v == nil || !v.Exported() {
		return nil, fmt.Errorf("%.64q is not a mirrored volume of this host", id)
	}
	l := &layer{store: st, volume: v, name: name}
	if v.Host == st.cfg.Host {
		err = l.change(ctx, func(set *volumemirror.Set) error {
			set.InSync() // waits for the last write of a client that is gone
			return nil
		})
	}
	if err == nil {
		l.file, err = os.Open(filepath.Join(st.cfg.Dir.Volumes(), name))
	}
	return l, err
}

// layer is a file of a mirrored volume. It implements nbd.Writable.
type layer struct {
	store  *Store
	volume *records.Volume
	name   string
	file   *os.File
	set    atomic.Pointer[volumemirror.Set] // set once; for a VM that migrated here, nil until its first write
}

// Size returns a size larger than any layer needs, because an NBD export cannot grow.
func (*layer) Size() int64 { return 1 << 47 }

// Extent reports the whole range as data; the file format knows where the holes are.
func (*layer) Extent(_ context.Context, _, limit int64) (int64, bool, error) { return limit, true, nil }

func (l *layer) Read(_ context.Context, p []byte, offset int64) error {
	n, err := l.file.ReadAt(p, offset)
	set := l.set.Load()
	if set != nil && err != nil && !errors.Is(err, io.EOF) {
		set.ReadFailed(err)
	}
	// Check after the read: once the set is closed, another host may be overwriting the file.
	if set != nil && set.Closed() {
		return volumemirror.ErrClosed
	}
	clear(p[n:])
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (l *layer) Write(ctx context.Context, p []byte, offset int64) error {
	return l.change(ctx, func(set *volumemirror.Set) error { return set.Write(ctx, l.name, p, offset) })
}

// Trim punches a hole.
func (l *layer) Trim(ctx context.Context, offset, length int64) error {
	return l.change(ctx, func(set *volumemirror.Set) error { return set.Zero(ctx, l.name, offset, length) })
}

// Flush syncs the file on both hosts.
func (l *layer) Flush(ctx context.Context) error {
	return l.change(ctx, func(set *volumemirror.Set) error { return set.Flush(ctx, l.name) })
}

func (l *layer) Close() error { return l.file.Close() }

func (l *layer) change(ctx context.Context, f func(*volumemirror.Set) error) error {
	if l.set.Load() == nil {
		set, err := l.store.mirrorOf(ctx, l.volume)
		if err != nil {
			return err
		}
		l.set.CompareAndSwap(nil, set)
	}
	err := f(l.set.Load())
	// These errors are expected, because the emulator of a migrated guest flushes when it exits.
	left := errors.Is(err, ErrNotOnHost) || errors.Is(err, volumemirror.ErrClosed)
	if err != nil && ctx.Err() == nil && !left {
		l.store.log.Warn("a mirrored volume cannot be written", "volume", l.volume.ID, "err", err)
	}
	return err
}

package volume

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/volumeio"
	"github.com/aureole-cloud/aureole/hypervisor/nbd"
	"github.com/aureole-cloud/aureole/storage/platform"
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
					st.log.Warn("an NBD connection has failed", "err", err)
				}
			})
		}
	})
	return nil
}

// serveExport serves a snapshot on a connection, or passes the connection for a mirrored file to the helper process.
func (st *Store) serveExport(ctx context.Context, conn *net.UnixConn) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	name, err := nbd.Negotiate(conn)
	if err != nil {
		return err
	}
	var snapshot nbd.Export
	switch err = st.authorizeExport(ctx, conn, name); {
	case err != nil:
	case filepath.IsAbs(name):
		err = st.exportLayer(ctx, conn, filepath.Base(name))
	default:
		snapshot, err = st.openSnapshot(ctx, name)
	}
	if err != nil {
		return errors.Join(err, nbd.Refuse(conn))
	}
	if snapshot == nil {
		return nil
	}
	return nbd.Transmit(ctx, conn, snapshot)
}

// authorizeExport lets an emulator open only the volumes that are attached to its instance.
func (st *Store) authorizeExport(ctx context.Context, conn *net.UnixConn, name string) error {
	uid, err := platform.PeerUser(conn)
	if err != nil || int(uid) == os.Geteuid() { // the agent's own user, for qemu tools, may open any export
		return err
	}
	id, _, _ := strings.Cut(filepath.Base(name), ".")
	v, err := st.exported(ctx, id)
	if err != nil {
		return err
	}
	if v == nil || !slices.ContainsFunc(v.Instances(),
		func(i string) bool { return st.cfg.Hypervisor.RunsAs(i, uid) }) {
		return fmt.Errorf("the user %d is not the emulator of an instance that has the volume %.64q", uid, id)
	}
	return nil
}

func (st *Store) openSnapshot(ctx context.Context, volume string) (nbd.Export, error) {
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

// exportLayer has the helper process serve a file of a mirrored volume.
func (st *Store) exportLayer(ctx context.Context, conn *net.UnixConn, name string) error {
	id, _, _ := strings.Cut(name, ".")
	v, err := st.exported(ctx, id)
	if err != nil {
		return err
	}
	if v == nil || !v.Exported() {
		return fmt.Errorf("%.64q is not a mirrored volume of this host", id)
	}
	var set *volumeio.Volume
	if v.Host == st.cfg.Host {
		if set, err = st.mirrorOf(ctx, v); err != nil {
			return err
		}
	}
	return st.helper.Export(ctx, st.sourceOf(v), set, name, conn)
}

package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/nbd"
)

// maxSocketPath is the limit of Linux for the path of a socket, in bytes.
const maxSocketPath = 107

// exportSnapshots serves the snapshots of the volumes that are being filled, by the ids of those, and the files of
// mirrored volumes, by their paths, until ctx is done.
func (a *Agent) exportSnapshots(ctx context.Context) error {
	if !a.cfg.Disks {
		return nil
	}
	path := filepath.Join(a.cfg.Folder, "nbd")
	if len(path+half) > maxSocketPath {
		a.log.Warn("the path of the instance folder is too long for a socket; a volume from a snapshot cannot be used before it is filled", "socket", path)
		return nil
	}
	if err := removeFile(path + half); err != nil {
		return err
	}
	l, err := net.Listen("unix", path+half)
	if err != nil {
		return err
	}
	if err := errors.Join(a.hv.Share(ctx, path+half), os.Rename(path+half, path)); err != nil {
		return errors.Join(err, l.Close())
	}
	a.socket = path
	a.work.Go(func() {
		<-ctx.Done()
		if err := errors.Join(l.Close(), removeFile(path)); err != nil {
			a.log.Warn("the socket for snapshots is left", "err", err)
		}
	})
	a.work.Go(func() {
		for ctx.Err() == nil {
			conn, err := l.Accept()
			if err != nil {
				sleep(ctx, time.Second)
				continue
			}
			a.work.Go(func() {
				if err := nbd.Serve(ctx, conn, a.openExport); err != nil && ctx.Err() == nil {
					a.log.Warn("a connection for a snapshot has failed", "err", err)
				}
			})
		}
	})
	return nil
}

func (a *Agent) openExport(ctx context.Context, volume string) (nbd.Export, error) {
	if filepath.IsAbs(volume) {
		return a.openLayer(ctx, volume)
	}
	v, err := a.exported(ctx, volume)
	if err != nil {
		return nil, err
	}
	if v == nil || !v.Filling {
		return nil, fmt.Errorf("%.64q is no volume that is being filled", volume)
	}
	r, err := a.cfg.Compute.OpenContent(ctx, &v.From)
	return export{r, a, v}, a.reportStall(ctx, v, err)
}

// export is the snapshot of a volume. It tells the owner what its readers only see as an I/O error.
type export struct {
	*chunk.Reader
	agent  *Agent
	volume *compute.Volume
}

// Read implements nbd.Export.
func (e export) Read(ctx context.Context, p []byte, offset int64) error {
	return e.agent.reportStall(ctx, e.volume, e.Reader.Read(ctx, p, offset))
}

// reportStall records an error that will keep a volume from being filled. It returns err.
func (a *Agent) reportStall(ctx context.Context, v *compute.Volume, err error) error {
	if problem := compute.Problem(err); problem != "" {
		a.log.Error("a volume cannot read its snapshot", "volume", v.ID, "err", err)
		return errors.Join(err, a.cfg.Compute.VolumeFilling(ctx, v, 0, problem))
	}
	return err
}

// fastRestores is the key of copySnapshots in the queue.
const fastRestores = "/fast restores"

// copySnapshots makes the copies of the snapshots with fast restore.
func (a *Agent) copySnapshots(ctx context.Context) error {
	all, failed := a.cfg.Compute.FastRestores(ctx, "")
	for _, f := range all {
		if f.Host != a.cfg.Host {
			continue
		}
		var err error
		if a.cfg.Disks {
			_, err = a.copyOf(ctx, &f.From)
		}
		if compute.Problem(err) != "" {
			a.log.Error("fast restore is disabled: the snapshot cannot be read", "snapshot", f.From.Snapshot, "err", err)
			_, err = a.cfg.Compute.SetFastRestore(ctx, f.From.Account, f.From.Snapshot, f.Zone, false)
		} else if err == nil && f.Enabled == 0 {
			err = a.cfg.Compute.FastRestoreEnabled(ctx, *f)
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// copyOf returns the path of the host's copy of an unencrypted snapshot. It makes the copy if there is none.
func (a *Agent) copyOf(ctx context.Context, c *compute.Content) (string, error) {
	return a.cache.made(ctx, c.Snapshot, func(path string) error {
		return a.createFile(ctx, &hypervisor.Disk{Path: path, Format: hypervisor.QCOW2}, c.SizeGiB, c)
	})
}

package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// LeaveCluster turns the stopped node of a directory into a single server. If it is interrupted, it must be repeated:
// it renames the log first, so the server can no longer start as a node.
func LeaveCluster(ctx context.Context, dataDir string, log *slog.Logger) (err error) {
	dir, err := datadir.OpenExisting(dataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	if dir.Membership() == nil || !dir.Started() {
		return fmt.Errorf("%s has not served as a node of a cluster", dataDir)
	}
	if dir.Membership().ComputeOnly {
		return fmt.Errorf("%s is the directory of a compute-only node, which has no records; "+
			"recover a node that has the store", dataDir)
	}
	state, err := openStore(ctx, dir.Store(), log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	if err := replayLog(ctx, dir, state, log); err != nil {
		return err
	}
	m, err := repair.OpenManager(ctx, repair.ManagerConfig{
		Store: state, Pool: blobpool.DefaultConfig(), Ring: ring.DefaultConfig(),
		OpenDevice: func(context.Context, ring.Device) (blobpool.Device, error) { return nil, nil },
	})
	if err != nil {
		return err
	}
	_, err = m.Change(ctx, func(b *ring.Builder) (err error) {
		for _, d := range m.Ring().All() {
			if d.Node != dir.ID() {
				err = errors.Join(err, b.Remove(d.ID))
			} else if d.State != ring.Active {
				err = errors.Join(err, b.Activate(d.ID))
			}
		}
		return err
	})
	if err = errors.Join(err, m.Close()); err != nil {
		return err
	}
	if err := removeOthers(ctx, state, dir.ID()); err != nil {
		return err
	}
	return dir.SetMembership(nil)
}

// removeOthers marks all nodes in the roster except self as removed. So they are refused if this server founds a
// cluster again.
func removeOthers(ctx context.Context, state *local.Store, self string) error {
	if r, err := cluster.ReadRoster(ctx, state); err != nil || len(r.Nodes) == 0 {
		return err
	}
	return cluster.ChangeRoster(ctx, state, func(r *cluster.Roster) error {
		r.Invitations = nil
		for i, m := range r.Nodes {
			if r.Nodes[i].State = cluster.Removed; m.ID == self {
				r.Nodes[i].State = cluster.Active
			}
		}
		return nil
	})
}

func replayLog(ctx context.Context, dir *datadir.Dir, state *local.Store, log *slog.Logger) error {
	aside, done := dir.Log()+".replaying", dir.Log()+".replayed"
	if err := datadir.Rename(dir.Log(), aside); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(aside); errors.Is(err, os.ErrNotExist) {
		return nil // the log was replayed before, or is lost
	}
	entries, err := openStore(ctx, aside, log)
	if err != nil {
		return err
	}
	if err := errors.Join(replicated.Replay(ctx, state, entries), entries.Close(), os.RemoveAll(done)); err != nil {
		return err
	}
	return errors.Join(datadir.Rename(aside, done), os.RemoveAll(done))
}

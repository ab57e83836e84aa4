package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// The version of the cluster is the lowest version that any of its nodes runs.
//
// Only that one number is stored, in a row of its own, because an older node drops unknown fields when it rewrites the
// roster. The versions of individual nodes are not stored: a node may go back to its older release while the cluster
// still has the older version, and that binary would not correct the record. Instead the coordinator asks all nodes,
// and raises the version only if every node responds with a higher one. A node that is unreachable therefore holds the
// version back until it returns or is removed.
//
// The new version is committed on the condition that the roster is the one whose nodes were asked. An admission has
// the same condition and compares the version of the new node, so no older node can join in between.

// methodVersion asks a node for its binary's version.
const methodVersion peer.Method = 15

// versionInterval is how often the coordinator polls the nodes while the cluster version is below its own binary's.
const versionInterval = 2 * time.Second

// ErrNewerVersion means that the data directory or the cluster has a version that this binary does not know.
var ErrNewerVersion = errors.New("this binary is too old")

// Version implements kv.Shared.
func (s *Store) Version() kv.Version { return max(kv.OldestVersion, kv.Version(s.version.Load())) }

// LoadVersion reads the version from this node's own state, and returns ErrNewerVersion or kv.ErrOlderVersion if this
// binary does not know that version. It must be called before the metadata store is used.
func (s *Store) LoadVersion(ctx context.Context) error {
	if s.Store == nil { // see Config.localRoster
		return nil
	}
	r, err := ReadCommonRoster(ctx, s.Store)
	if err != nil {
		return err
	}
	if r.retired() {
		return fmt.Errorf("the metadata store has cluster version %d: %w", max(r.Version, 1), kv.ErrOlderVersion)
	}
	s.observeVersion(r.Version)
	return s.checkVersion()
}

// retired reports whether the roster has a version before kv.OldestVersion. The first version had no row, but neither
// has a new store, or a repaired store that has lost the row. The nodes of the first version had no keys.
func (r *Roster) retired() bool {
	if r.Version != 0 {
		return r.Version < kv.OldestVersion
	}
	return r.Size() > 1 && slices.ContainsFunc(r.Current(), func(m NodeInfo) bool { return m.Key.IsZero() })
}

// UseBinaryVersion raises the version to that of this binary. It is for a server that neither belongs to a cluster
// nor is about to join one. On a full disk the version stays, because the server must start so that objects can be
// deleted.
func (s *Store) UseBinaryVersion(ctx context.Context) error {
	err := ChangeRoster(ctx, s.Store, func(r *Roster) error { r.Version = s.binaryVersion; return nil })
	if errors.Is(err, kv.ErrNoSpace) {
		return nil
	} else if err != nil {
		return fmt.Errorf("cluster: record version %d: %w", s.binaryVersion, err)
	}
	s.observeVersion(s.binaryVersion)
	return nil
}

// observeVersion records a version that was read from the metadata store. Calls must not overlap.
func (s *Store) observeVersion(v kv.Version) { s.version.Store(int64(max(v, s.Version()))) }

// checkVersion returns ErrNewerVersion if this binary must not use the metadata store.
func (s *Store) checkVersion() error {
	if v := s.Version(); v > s.binaryVersion {
		return fmt.Errorf(
			"%w: the metadata store has cluster version %d, but this binary supports up to %d; upgrade Aureole",
			ErrNewerVersion, v, s.binaryVersion)
	}
	return nil
}

func (n *Node) serveVersion(context.Context, *peer.Conn, []byte) ([]byte, error) {
	return peer.Message{}.Uint(uint64(n.store.binaryVersion)), nil
}

// watchVersions runs on the coordinator and keeps trying to raise the cluster version, until it equals this binary's.
func (n *Node) watchVersions(ctx context.Context) {
	for n.store.Version() < n.store.binaryVersion && peer.Sleep(ctx, versionInterval) {
		if err := n.raiseVersion(ctx); err != nil {
			n.cfg.Logger.Debug("the cluster version cannot be raised yet", "err", err)
		}
	}
}

// raiseVersion sets the cluster version to the lowest version of its nodes. The error names a node that prevents that.
func (n *Node) raiseVersion(ctx context.Context) error {
	// Ask the node that blocked the last attempt first, to avoid polling all nodes.
	if m := n.Roster().Find(n.laggard); m != nil {
		if v, err := n.fetchVersion(ctx, m.ID); err != nil || v <= n.store.Version() {
			return errors.Join(fmt.Errorf("node %s reports no higher version", m.Name), err)
		}
	}
	var lowest kv.Version
	err := ChangeRoster(ctx, n.store, func(r *Roster) error {
		lowest = n.store.binaryVersion
		for _, m := range r.Current() {
			// If the loop fails here, the next attempt asks this node first.
			n.laggard = m.ID
			v, err := n.fetchVersion(ctx, m.ID)
			if err != nil {
				return fmt.Errorf("node %s reports no version: %w", m.Name, err)
			}
			if lowest = min(lowest, v); lowest <= max(r.Version, kv.OldestVersion) {
				return fmt.Errorf("node %s runs version %d", m.Name, v)
			}
		}
		r.Version = lowest
		return nil
	})
	if err == nil {
		n.Refresh()
		n.cfg.Logger.Info("the cluster version was raised; nodes can no longer be downgraded", "version", lowest)
	}
	return err
}

func (n *Node) fetchVersion(ctx context.Context, id string) (kv.Version, error) {
	if id == n.ID() {
		return n.store.binaryVersion, nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.timeout())
	defer cancel()
	response, err := n.Call(ctx, id, methodVersion, nil)
	d := peer.Decoder{Rest: response, Err: err}
	v := kv.Version(d.Uint())
	return v, d.Err
}

package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/aureole-cloud/aureole/storage/clock"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// The background work of the index shards is divided among the workers: the active storage nodes that run their jobs
// and can read the metadata store. The coordinator lists the workers in a row, so that all nodes agree on them even
// while some cannot reach each other. Rendezvous hashing gives each shard a worker, so a worker that comes or goes
// moves only its own shards. Without the row, the coordinator has all shards.

const (
	workersRow = "cluster.workers" // the ids of the workers, separated by spaces

	// methodWorks asks whether a node can be a worker. A node that cannot responds with an error.
	methodWorks peer.Method = 60

	workersInterval = 2 * time.Second // between two polls by the coordinator
	maxMissedPolls  = 3               // a worker loses its shards when it has missed so many polls in a row
	maxJobSilence   = time.Minute     // jobs that have not asked for their shards for so long count as stopped
)

// jobCall records when a background job last called Assigned, and with which store.
type jobCall struct {
	at    time.Time
	store kv.Store
}

// Assigned implements kv.Assigned. outer is the kv.Store that the job uses: s, or s with external index shards.
func (s *Store) Assigned(ctx context.Context, outer kv.Store) ([]kv.Shard, error) {
	s.lastJob.Store(&jobCall{time.Now(), outer})
	all := kv.IndexShards(outer)
	if s.Standalone() {
		return all, nil
	}
	self := s.self.Load()
	if self.ComputeOnly {
		return nil, nil
	}
	workers, _, err := s.workers(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(workers) > 0:
		return slices.DeleteFunc(all, func(sh kv.Shard) bool { return workerOf(sh, workers) != self.ID }), nil
	case s.Coordinates(ctx):
		return all, nil
	}
	return nil, nil
}

// WorkerOf returns the id of the worker of an index shard, or "" if the coordinator has not listed the workers.
func (s *Store) WorkerOf(ctx context.Context, shard kv.Shard) (string, error) {
	workers, _, err := s.workers(ctx)
	if len(workers) == 0 {
		return "", err
	}
	return workerOf(shard, workers), nil
}

func workerOf(shard kv.Shard, workers []string) string {
	return slices.MaxFunc(workers, func(a, b string) int {
		return cmp.Compare(xxh3.HashStringSeed(a, uint64(shard)), xxh3.HashStringSeed(b, uint64(shard)))
	})
}

// workers returns the ids of the workers and the revision of their row.
func (s *Store) workers(ctx context.Context) ([]string, kv.Index, error) {
	v, err := s.Get(ctx, kv.Control, []byte(workersRow))
	if errors.Is(err, kv.ErrNotFound) {
		err = nil
	}
	return strings.Fields(string(v.Data)), v.Revision, err
}

// serveWorks handles methodWorks. It succeeds if background jobs are running, the clock is not outvoted, and the object
// index and metadata store are readable.
func (n *Node) serveWorks(ctx context.Context, _ *peer.Conn, _ []byte) ([]byte, error) {
	job := n.store.lastJob.Load()
	if job == nil || time.Since(job.at) > maxJobSilence {
		return nil, errors.New("the background jobs are not running")
	}
	// Nothing would expire in this node's shards.
	if doubt := n.store.Time().Untrusted; errors.Is(doubt, clock.ErrOutvoted) {
		return nil, doubt
	}
	ctx, cancel := context.WithTimeout(ctx, workersInterval)
	defer cancel()
	// Run an empty query to check that the index database is reachable.
	_, err := kv.Occupied(ctx, job.store, []kv.Shard{1}, kv.ScanOptions{Upper: []byte{0}})
	if err != nil {
		return nil, err
	}
	if err := n.store.Err(); err != nil {
		return nil, err
	}
	return nil, n.store.CatchUp(ctx)
}

// watchWorkers runs on the coordinator and keeps workersRow up to date until ctx is done.
func (n *Node) watchWorkers(ctx context.Context) {
	missed := make(map[string]int)
	for peer.Sleep(ctx, workersInterval) {
		if err := n.updateWorkers(ctx, missed); err != nil && ctx.Err() == nil {
			n.cfg.Logger.Debug("cannot update the worker list", "err", err)
		}
	}
}

// updateWorkers polls the nodes once. missed counts the polls that each node has missed in a row.
func (n *Node) updateWorkers(ctx context.Context, missed map[string]int) error {
	before, revision, err := n.store.workers(ctx)
	if err != nil {
		return err
	}
	nodes := slices.DeleteFunc(n.Roster().StorageNodes(), func(m NodeInfo) bool { return m.State != Active })
	works := make([]bool, len(nodes))
	var asking sync.WaitGroup
	for i, m := range nodes {
		asking.Go(func() { works[i] = n.probeWorker(ctx, m.ID) == nil })
	}
	asking.Wait()
	var workers []string
	for i, m := range nodes {
		missed[m.ID]++
		if works[i] {
			delete(missed, m.ID)
		}
		if works[i] || missed[m.ID] < maxMissedPolls && slices.Contains(before, m.ID) {
			workers = append(workers, m.ID)
		}
	}
	if slices.Equal(workers, before) {
		return nil
	}
	var b kv.Batch
	b.IfRevision([]byte(workersRow), revision)
	b.Put([]byte(workersRow), []byte(strings.Join(workers, " ")))
	if _, err = n.store.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, &b); err == nil {
		n.cfg.Logger.Info("the background work of the index shards was reassigned", "nodes", len(workers))
	}
	return err
}

func (n *Node) probeWorker(ctx context.Context, id string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, workersInterval)
	defer cancel()
	if id == n.ID() {
		_, err = n.serveWorks(ctx, nil, nil)
	} else {
		_, err = n.Call(ctx, id, methodWorks, nil)
	}
	return err
}

package region

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	resyncInterval = time.Hour
	retryInterval  = 30 * time.Second // after a refusal, or while the peer is down
	namesPerPage   = 1000
	maxNamePages   = 100
)

// task is a key of the replication job. Without a name it stands for all of a service's resources in the account, and
// without an account for a change of the pair.
type task struct {
	Resource
	fetch bool // the peer has listed the resource, or is asked for its list
}

type namesRequest struct{ Service, After string }

var namesCall = Endpoint[namesRequest, []string]{Name: "resources/names"}

// replicator is the job that starts exchanges. A restored region may not know what it lacks, so it also asks the peer
// for the names of its resources. That call succeeds only once the operator has confirmed the region.
type replicator struct {
	*Service
	queue *controller.Controller[task]
	terms map[string]string // by account, the state of the pair for which its resources were last listed
}

// RunReplication replicates the registered resources of shared accounts, until ctx is done.
func (s *Service) RunReplication(ctx context.Context, metrics *controller.Metrics) {
	kv.Coordinate(ctx, s.cfg.State.store, func(ctx context.Context) {
		r := &replicator{Service: s}
		r.queue = controller.New(controller.Config[task]{
			Name: "replicated-resources", Logger: s.cfg.Logger, Metrics: metrics, Workers: 4, Reconcile: r.run,
			Account: func(_ context.Context, t task) (string, error) { return t.Account, nil },
			Sources: []controller.Source[task]{controller.Watch(s.cfg.State.store, r.listAll, r.changed)},
		})
		r.queue.Run(ctx)
	})
}

// listAll includes the accounts that are no longer shared, whose resources may not have noticed that yet.
func (r *replicator) listAll(ctx context.Context, add func(task)) error {
	add(task{})
	for id := range r.currentState().accounts {
		r.addAccount(id)
	}
	return table.Store{KV: r.cfg.State.store}.View(ctx, func(v kv.View) error {
		it := v.Scan(kv.ScanOptions{Lower: links.Key("", ""), Upper: keys.PrefixEnd(links.Key("", ""))})
		for ok := it.First(); ok; {
			id := controlstore.AccountInKey(it.Key())
			r.addAccount(id)
			ok = it.SeekGE(keys.PrefixEnd(links.Key(id, "")))
		}
		return it.Close()
	})
}

func (r *replicator) addAccount(id string) {
	for service := range r.resources {
		r.queue.AddNow(task{Resource{id, service, ""}, false})
		r.queue.AddNow(task{Resource{id, service, ""}, true})
	}
}

func (r *replicator) changed(commit kv.Event, add func(task)) {
	now := r.currentState()
	visit := func(key, value []byte) {
		if string(key) == pairs.Prefix {
			add(task{})
		}
		if len(now.accounts) == 0 {
			return
		}
		for service, resources := range r.resources {
			if account, name := resources.Changed(key, value); now.shares(account) {
				add(task{Resource: Resource{account, service, name}})
			}
		}
	}
	for _, put := range commit.Puts {
		visit(put.Key, put.Value)
	}
	for _, key := range commit.Deletes {
		visit(key, nil)
	}
}

func (r *replicator) run(ctx context.Context, t task) (result controller.Result, err error) {
	done := true
	switch {
	case t.Account == "":
		err = r.addChangedAccounts(ctx)
	case t.Name != "":
		done, err = r.sync(ctx, t.Resource, t.fetch)
	case t.fetch:
		err = r.addPeerNames(ctx, t.Resource)
	default:
		err = r.addOwnNames(ctx, t.Resource)
		if r.currentState().shares(t.Account) {
			result.AgainAfter = resyncInterval
		}
	}
	// The job paired-region reports an unavailable peer, and "aureole region status" a refusal.
	if errors.Is(err, ErrUnavailable) || err == nil && !done {
		return controller.Result{AgainAfter: retryInterval}, nil
	}
	return result, err
}

// addChangedAccounts ignores most writes of the pair's row, which come from changes of identities.
func (r *replicator) addChangedAccounts(ctx context.Context) error {
	if err := r.cfg.State.CatchUp(ctx); err != nil {
		return err
	}
	now, terms := r.currentState(), map[string]string{}
	for id, a := range now.accounts {
		terms[id] = fmt.Sprint(now.Peer, now.Confirmed, a.Cut, now.Buckets[id])
		if terms[id] != r.terms[id] {
			r.addAccount(id)
		}
		delete(r.terms, id)
	}
	for id := range r.terms {
		r.addAccount(id)
	}
	r.terms = terms
	return nil
}

func (r *replicator) addOwnNames(ctx context.Context, of Resource) error {
	names, err := r.resources[of.Service].Names(ctx, of.Account)
	if err != nil {
		return err
	}
	if err := r.forgetOldestDeletions(ctx, of); err != nil {
		return err
	}
	recorded, err := r.recordedNames(ctx, of, namesPerPage*maxNamePages)
	for _, of.Name = range append(names, recorded...) {
		r.queue.Add(task{Resource: of})
	}
	return err
}

// forgetOldestDeletions limits the records of a service's deleted resources to maxSettled. They count toward the
// account's quota record-bytes, and the account cannot delete them. A deletion that the peer has not confirmed is kept,
// because the peer would otherwise bring the resource back.
func (s *Service) forgetOldestDeletions(ctx context.Context, of Resource) error {
	type deletion struct {
		row string
		at  time.Time
	}
	var settled []deletion
	store := table.Store{KV: s.cfg.State.store}
	err := store.View(ctx, func(v kv.View) error {
		for row, err := range links.List(v, of.Account, table.Range{Prefix: of.Service + "/"}) {
			if err != nil {
				return err
			}
			if row.Record.Settled {
				settled = append(settled, deletion{row.Name, row.Record.EndedAt})
			}
		}
		return nil
	})
	if err != nil || len(settled) <= maxSettled {
		return err
	}
	slices.SortFunc(settled, func(a, b deletion) int { return b.at.Compare(a.at) })
	const rowsPerCommit = 100
	for oldest := range slices.Chunk(settled[maxSettled:], rowsPerCommit) {
		err := store.Update(kv.WithReserve(ctx, kv.ReserveHalf), of.Account, func(tx table.Tx) error {
			for _, d := range oldest {
				l, err := links.Load(tx, d.row)
				if err == nil && l != nil && l.Settled {
					err = links.Delete(tx, d.row)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *replicator) addPeerNames(ctx context.Context, of Resource) error {
	for n := 0; n < maxNamePages && r.currentState().shares(of.Account); n++ {
		page, err := namesCall.Call(ctx, r.Service, of.Account, &namesRequest{of.Service, of.Name}, nil)
		if err != nil || len(*page) == 0 {
			return err
		}
		for _, of.Name = range (*page)[:min(len(*page), namesPerPage)] {
			if err := r.checkResource(of); err != nil {
				return err
			}
			r.queue.Add(task{of, true})
		}
	}
	return nil
}

// recordedNames returns the names of a service's resources that have a linkRecord and sort after the given one.
func (s *Service) recordedNames(ctx context.Context, after Resource, limit int) (names []string, err error) {
	rest := table.Range{Prefix: after.Service + "/", After: after.row()}
	err = table.Store{KV: s.cfg.State.store}.View(ctx, func(v kv.View) error {
		for row, err := range links.List(v, after.Account, rest) {
			if err != nil || len(names) == limit {
				return err
			}
			names = append(names, row.Name[len(rest.Prefix):])
		}
		return nil
	})
	return names, err
}

func (s *Service) serveNames(
	ctx context.Context, account string, in *namesRequest, _ io.Reader,
) (*[]string, io.ReadCloser, error) {
	names, err := s.recordedNames(ctx, Resource{account, in.Service, in.After}, namesPerPage)
	return &names, nil, err
}

// SetBucketReplication turns the automatic replication of a shared account's buckets on or off. It takes effect once
// the operators of both regions have turned it on.
func (s *Service) SetBucketReplication(ctx context.Context, id string, on bool) error {
	if !s.currentState().shares(id) {
		return notShared(id)
	}
	return s.update(ctx, func(_ table.Tx, p *pairRecord) error {
		p.Buckets = maps.Collect(maps.All(p.Buckets)) // never nil
		p.Buckets[id] = on
		return nil
	})
}

// ReplicatesBuckets reports whether this region's operator has turned on bucket replication for a shared account.
func (s *Service) ReplicatesBuckets(account string) bool {
	now := s.currentState()
	return now.shares(account) && now.Buckets[account]
}

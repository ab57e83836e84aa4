package autoscaling

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Run keeps the groups at their desired capacities until ctx is done. In a cluster, only one node does this work.
func (s *Service) Run(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	// A key is an account followed by the name of a group.
	accountOf := func(_ context.Context, key string) (string, error) { return key[:records.AccountIDLength], nil }
	groups := controller.New(controller.Config[string]{
		Name: "auto-scaling-groups", Logger: log, Metrics: metrics, Workers: 4, Reconcile: s.reconcile,
		Account: accountOf, RateLimited: true,
		Sources: []controller.Source[string]{func(ctx context.Context, c *controller.Controller[string]) {
			sub := kv.Subscription{
				Store: s.cfg.Store, Logger: log,
				List:  func(ctx context.Context) error { return s.listKeys(ctx, c.AddNow) },
				Apply: func(ctx context.Context, commit kv.Event) error { return s.changedKeys(ctx, commit, c.AddNow) },
			}
			sub.Run(ctx)
		}},
	})
	notices := controller.New(controller.Config[string]{
		Name: "auto-scaling-notifications", Logger: log, Metrics: metrics, Workers: 4, Reconcile: s.sendNotice,
		RateLimited: true,
		Account:     accountOf, Sources: []controller.Source[string]{controller.Rows(s.cfg.Store, noticeTable.Prefix)},
	})
	kv.Coordinate(ctx, s.cfg.Store, func(ctx context.Context) {
		s.began = time.Now()
		controller.RunTogether(ctx, groups, notices)
		s.gauges.clear()
		s.health.clear()
	})
}

func (s *Service) listKeys(ctx context.Context, add func(string)) error {
	s.health.clear()
	for _, key := range s.gauges.keys() { // the watch may have missed their deletion
		add(key)
	}
	return s.view(ctx, func(v kv.View) error {
		it := v.Scan(records.PrefixRange(groupPrefix))
		for ok := it.First(); ok; ok = it.Next() {
			add(string(it.Key()[len(groupPrefix):]))
		}
		return it.Close()
	})
}

// changedKeys queues the groups that a commit affects, either directly or through an instance, a host, a launch
// template or a health check.
func (s *Service) changedKeys(ctx context.Context, commit kv.Event, add func(string)) error {
	for _, row := range commit.Deletes {
		if key, ok := bytes.CutPrefix(row, []byte(groupPrefix)); ok {
			add(string(key))
		}
	}
	for _, put := range commit.Puts {
		if key, ok := bytes.CutPrefix(put.Key, []byte(groupPrefix)); ok {
			add(string(key))
		} else if bytes.HasPrefix(put.Key, []byte(records.InstancePrefix)) {
			s.addGroupOf(put.Value, add)
		} else if bytes.HasPrefix(put.Key, []byte(balancer.ObservedRowPrefix)) {
			s.listeners.notify(put.Key, add)
		} else if template, ok := bytes.CutPrefix(put.Key, []byte(launchtemplate.RowPrefix)); ok {
			if err := s.view(ctx, func(v kv.View) error { return addGroupsWith(v, template, add) }); err != nil {
				return err
			}
		} else if bytes.HasPrefix(put.Key, []byte(records.HostPrefix)) {
			var h records.Host
			if records.Schema.Decode(put.Value, &h) == nil && h.State == records.HostLost {
				if err := s.view(ctx, func(v kv.View) error { return s.addGroupsOn(v, h.ID, add) }); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *Service) addGroupOf(instance []byte, add func(string)) {
	if !bytes.Contains(instance, []byte(membership.Owner(""))) {
		return // most instances need no decoding
	}
	var i records.Instance
	if records.Schema.Decode(instance, &i) != nil {
		return // a corrupt instance record is reported by its readers
	}
	if name, ok := membership.Group(i.Fleet); ok {
		s.health.markChanged(i.Account+name, i.ID)
		add(i.Account + name)
	}
}

func (s *Service) addGroupsOn(v kv.View, host string, add func(string)) (err error) {
	prefix := string(records.AssignmentRow(host, ""))
	it := v.Scan(records.PrefixRange(prefix))
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var a records.Assignment
		if err = records.Schema.Decode(it.Value(), &a); err == nil {
			instance, unread := v.Get(records.InstanceRow(a.Account, string(it.Key()[len(prefix):])))
			s.addGroupOf(instance.Data, add)
			err = records.IgnoreNotFound(unread)
		}
	}
	return errors.Join(err, it.Close())
}

// addGroupsWith adds the groups that name a template, which is given as its account followed by its ID.
func addGroupsWith(v kv.View, template []byte, add func(string)) error {
	account, id := template[:records.AccountIDLength], template[records.AccountIDLength:]
	it := v.Scan(records.PrefixRange(groupPrefix + string(account)))
	for ok := it.First(); ok; ok = it.Next() {
		if bytes.Contains(it.Value(), id) {
			add(string(it.Key()[len(groupPrefix):]))
		}
	}
	return it.Close()
}

// reconcile moves a group one step toward its desired state. It makes at most one commit to the row of a group. That
// commit triggers the next call.
func (s *Service) reconcile(ctx context.Context, key string) (controller.Result, error) {
	g, err := s.Group(ctx, Ref{Account: key[:records.AccountIDLength], Name: key[records.AccountIDLength:]})
	if errs.KindOf(err) == errs.NotFound {
		// The group is gone. Setting an empty one clears its metrics and health check subscriptions.
		s.gauges.set(key, &Group{})
		s.listeners.set(key, &Group{})
		s.health.forget(key)
		return controller.Result{}, nil
	} else if err != nil {
		return controller.Result{}, err
	}
	if g.Deleting {
		// Deletion may use reserved space, so that it works on a full disk.
		ctx = kv.WithReserve(ctx, kv.ReserveAll)
	}
	s.gauges.set(key, g)
	s.listeners.set(key, g)
	if controller.Suspended(ctx, g.Account, g.workName()) {
		return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
	}
	unpredicted := s.predict(ctx, g) // metrics that cannot be read must not hold up the group
	if errors.Is(unpredicted, errChanged) {
		return controller.Result{}, nil
	}
	inputs := review{traffic: s.syncTargets(ctx, g), healthy: s.health.begin(key)}
	if g.MaxLifetime > 0 {
		// With an untrusted clock, earliest stays zero and no instance reaches its maximum lifetime.
		if now := kv.TimeOf(s.cfg.Store); now.Untrusted == nil {
			inputs.earliest = now.Earliest
		}
	}
	checked := s.checkedVersions(ctx, g)
	// Resolve the launch template version. Only a server failure ends the pass; a missing template does not.
	if inputs.current, err = s.pin(ctx, g.Account, g.Launcher.Source); ec2policy.StoreFailure(err) != nil {
		return controller.Result{}, err
	}
	if inputs.alarm, err = s.refreshAlarm(ctx, g); err != nil {
		return controller.Result{}, err
	}
	var r review
	// The review (one reconciliation pass) may terminate instances, which must work on a full disk.
	err = s.update(kv.WithReserve(ctx, kv.ReserveHalf), g.Account, func(tx *records.Tx) error {
		return s.editUnchanged(tx, g, func(e *edit) error {
			r = inputs
			r.edit = e
			for n, t := range e.launcher().templates() {
				t.Checked = cmp.Or(checked[n], t.Checked)
			}
			tx.AfterCommit(func(ctx context.Context) { s.recordTerminations(ctx, g, r.terminated) })
			return r.run()
		})
	})
	// Start, stop or launch instances only if the pass wrote nothing. Otherwise g is stale, and the commit triggers
	// another pass.
	if err == nil && len(r.tx.Batch.Ops) == 0 {
		err = s.switchPower(ctx, g, r.switching)
	}
	if err == nil && len(r.tx.Batch.Ops) == 0 && r.growth.count > 0 {
		err = s.grow(ctx, g, r.growth)
	}
	if errors.Is(err, errChanged) {
		return controller.Result{}, nil
	}
	return controller.Result{AgainAfter: r.again}, cmp.Or(err, inputs.traffic.err, unpredicted)
}

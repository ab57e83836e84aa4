package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// adopt restores the network of the running VMs where necessary, and removes resources that no instance needs.
func (a *Agent) adopt(ctx context.Context) error {
	if err := a.listRecords(ctx); err != nil {
		return err
	}
	if err := a.balancers.Adopt(ctx); err != nil {
		return err
	}
	if err := a.instances.Adopt(ctx); err != nil {
		return err
	}
	return a.sweep(ctx)
}

// newSweeper returns the job that periodically looks for missed work and for leftovers. Its first run comes after one
// period, because adopt has just swept.
func (a *Agent) newSweeper() *controller.Controller[controller.Singleton] {
	period := a.cfg.SweepEvery
	return controller.New(controller.Config[controller.Singleton]{
		Name: "host-sweep", MinBackoff: period, Logger: a.log, Metrics: a.cfg.Controllers,
		Sources: []controller.Source[controller.Singleton]{
			func(ctx context.Context, c *controller.Controller[controller.Singleton]) {
				if controller.Sleep(ctx, period) {
					c.Add(controller.Singleton{})
				}
			},
		},
		Reconcile: func(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
			var err error
			// watchGaps sets missed after a gap in the commit stream.
			if a.missed.Swap(false) {
				if err = a.images.EnqueueAll(ctx, true); err != nil {
					a.missed.Store(true)
				}
			}
			err = errors.Join(err, a.enqueueAll(ctx, false), a.network.Join(ctx), a.sweep(ctx))
			return controller.Result{AgainAfter: period}, err
		},
		MaxBackoff: period,
	})
}

// sweep removes unused directories, saved consoles, cached images and parts of the network. VMs without an
// instance are found by enqueueAll.
func (a *Agent) sweep(ctx context.Context) error {
	err := a.instances.Sweep(kv.AllowStale(ctx, true))
	if err == nil && !a.cfg.NoGuests {
		err = a.sweepDisks(ctx)
	}
	if err != nil {
		return err
	}
	return a.network.Sweep(ctx)
}

func (a *Agent) sweepDisks(ctx context.Context) error {
	instances, err := a.cfg.Hosting.InstancesOn(kv.AllowStale(ctx, true), a.cfg.Host)
	if err != nil {
		return err
	}
	volumes, err := a.volumes.Sweep(ctx)
	if err != nil || len(a.volumes.Orphans()) > 0 { // any cached image may be the backing file of an orphan
		return err
	}
	return a.images.Prune(ctx, instances, volumes)
}

// orphanWarnings returns an operator warning about volume files that have no record.
func (a *Agent) orphanWarnings() []string {
	const maxNamed = 10
	ids := a.volumes.Orphans()
	if len(ids) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("files of volumes without a record are kept in %s: %s (%d in all)",
		hostfs.Dir(a.cfg.Dir).Volumes(), strings.Join(ids[:min(len(ids), maxNamed)], ", "), len(ids))}
}

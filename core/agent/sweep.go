package agent

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/netfw"
)

// adopt restores the network of all running machines where necessary, and removes what no instance needs.
// The machines themselves are checked later, one by one.
func (a *Agent) adopt(ctx context.Context) error {
	bound, err := a.cfg.Compute.Bound(ctx, a.cfg.Host)
	if err != nil {
		return fmt.Errorf("agent: instances of the host: %w", err)
	}
	machines, err := a.hv.List(ctx)
	if err != nil {
		return fmt.Errorf("agent: machines of the host: %w", err)
	}
	running := map[string]bool{}
	for _, m := range machines {
		running[m.Name] = m.State.On()
	}
	wired := map[string]bool{}
	for _, i := range bound {
		if running[i.ID] || i.Desired == compute.Running {
			wired[i.ID] = true
		}
	}
	err = a.apply(ctx, wired)
	if err != nil {
		// If one instance cannot be connected to its network, the others still need the agent.
		a.log.Error("a part of the network could not be put in force", "err", err)
	}
	return a.sweep(ctx)
}

// sweepPeriodically enqueues all work and calls sweep at intervals, until ctx is done.
func (a *Agent) sweepPeriodically(ctx context.Context) {
	for sleep(ctx, a.cfg.SweepEvery) {
		if err := errors.Join(a.enqueueAll(ctx, a.queue.add), a.apply(ctx, nil), a.sweep(ctx)); err != nil && ctx.Err() == nil {
			a.log.Error("leftovers could not be looked for", "err", err)
		}
	}
}

// sweep removes unused folders, volumes, saved consoles, cached images and parts of the network. enqueueAll finds machines
// without an instance, and reconcile removes them.
func (a *Agent) sweep(ctx context.Context) error {
	// List what exists before what is needed. So a file that is made in between is not taken for an unused one.
	entries, err := os.ReadDir(a.instancesDir())
	if err != nil {
		return err
	}
	files, err := os.ReadDir(a.volumesDir())
	if err != nil {
		return err
	}
	consoles, err := os.ReadDir(a.consolesDir())
	if err != nil {
		return err
	}
	bound, err := a.cfg.Compute.Bound(ctx, a.cfg.Host)
	if err != nil {
		return err
	}
	visible, err := a.cfg.Compute.VisibleTerminated(ctx) // after Bound, so that a terminating instance is in one of the two
	if err != nil {
		return err
	}
	volumes, err := a.cfg.Compute.VolumesOn(ctx, a.cfg.Host)
	if err != nil {
		return err
	}
	mine, images := map[string]bool{}, map[string]bool{}
	for _, i := range bound {
		mine[i.ID], visible[i.ID] = true, true
		for _, b := range []compute.Blob{i.Source.Disk, i.Source.Kernel, i.Source.Initrd} {
			images[b.SHA256] = true
		}
	}
	for _, e := range entries {
		if id := e.Name(); !mine[id] && validID(id) {
			a.log.Info("a folder without an instance is removed", "instance", id)
			a.queue.add(id)
		}
	}
	if err := a.sweepVolumes(ctx, files, volumes); err != nil {
		return err
	}
	for _, v := range volumes {
		images[v.Base.SHA256] = true
		if v.Overlay {
			images[v.From.Snapshot] = true
		}
	}
	if err := a.sweepConsoles(consoles, visible); err != nil {
		return err
	}
	if err := a.keepImages(ctx, images); err != nil {
		return err
	}
	if a.net == nil {
		return nil
	}
	left, err := a.sweepNetwork(ctx)
	for _, l := range left {
		a.log.Info("a leftover of the network was removed", "kind", l.Kind, "name", l.Name)
	}
	return err
}

func (a *Agent) sweepNetwork(ctx context.Context) ([]netfw.Leftover, error) {
	a.network.mu.Lock()
	defer a.network.mu.Unlock()
	left, err := a.net.Sweep(ctx)
	if err == nil && !a.network.swept {
		a.network.swept, a.network.version = true, 0 // the next batch drops the claims of the earlier process
	}
	return left, err
}

// keepImages removes cached images, except those in needed, which disks of this host use, and those of images that can be
// launched.
func (a *Agent) keepImages(ctx context.Context, needed map[string]bool) error {
	all, err := a.cfg.Compute.AllImages(ctx)
	if err != nil {
		return err
	}
	for _, img := range all {
		for _, m := range img.Disks {
			needed[m.Snapshot] = true
		}
		for _, b := range []compute.Blob{img.Source.Disk, img.Source.Kernel, img.Source.Initrd} {
			needed[b.SHA256] = true
		}
	}
	fast, err := a.cfg.Compute.FastRestores(ctx, "")
	if err != nil {
		return err
	}
	for _, f := range fast {
		needed[f.From.Snapshot] = true
	}
	removed, err := a.cache.prune(needed)
	for _, name := range removed {
		a.log.Info("a cached image that nothing needs was removed", "file", name)
	}
	return err
}

package compute

import (
	"context"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Start starts stopped instances.
func (s *Service) Start(ctx context.Context, account string, ids []string) ([]Move, error) {
	return s.changeAll(ctx, "compute.Start", account, ids, func(c *change, i *Instance) (bool, error) {
		changed, err := i.start(c.now)
		if err != nil || !changed {
			return false, err
		}
		if !i.hasRoot() {
			return false, noRoot(i)
		}
		if err := c.placeStart(i); err != nil {
			return false, err
		}
		return true, c.network().StartInstance(i.ID)
	})
}

// Stop stops running instances. The guests are asked to shut down; with force, the machines are stopped at once.
func (s *Service) Stop(ctx context.Context, account string, ids []string, force bool) ([]Move, error) {
	return s.changeAll(ctx, "compute.Stop", account, ids, func(c *change, i *Instance) (bool, error) {
		return i.stop(c.now, force)
	})
}

// Reboot asks the guests to reboot.
func (s *Service) Reboot(ctx context.Context, account string, ids []string) error {
	_, err := s.changeAll(ctx, "compute.Reboot", account, ids, func(_ *change, i *Instance) (bool, error) {
		return i.reboot()
	})
	return err
}

// Terminate terminates instances.
func (s *Service) Terminate(ctx context.Context, account string, ids []string) ([]Move, error) {
	return s.terminateAll(ctx, account, ids, false)
}

// TerminateForced is like Terminate but does not ask the guests to shut down first.
func (s *Service) TerminateForced(ctx context.Context, account string, ids []string) ([]Move, error) {
	return s.terminateAll(ctx, account, ids, true)
}

func (s *Service) terminateAll(ctx context.Context, account string, ids []string, force bool) ([]Move, error) {
	return s.changeAll(ctx, "compute.Terminate", account, ids, func(c *change, i *Instance) (bool, error) {
		return i.terminate(c.now, force)
	})
}

// Monitor turns detailed monitoring on or off. This changes only what DescribeInstances shows; the metrics are the same.
func (s *Service) Monitor(ctx context.Context, account string, ids []string, on bool) error {
	_, err := s.changeAll(ctx, "compute.Monitor", account, ids, func(_ *change, i *Instance) (bool, error) {
		if i.State == Terminated || i.State == ShuttingDown {
			return false, errs.New(errs.Conflict, InvalidState, "The instance '%s' is not in a state from which it can be monitored.", i.ID).On(i.ID)
		}
		changed := i.Monitoring != on
		i.Monitoring = on
		return changed, nil
	})
	return err
}

// Report applies what a host observed of an instance. The same commit makes the changes that follow from the new state,
// such as releasing addresses and capacity. A report about an instance that no longer exists changes nothing.
func (s *Service) Report(ctx context.Context, account, id string, sight Observation) error {
	return s.transact(ctx, "compute.Report", func(v kv.View, b *kv.Batch) error {
		i, rev, err := getInstance(v, account, id)
		if err != nil {
			return ignoreAbsent(err)
		}
		// An interface that the network does not know yet would not be released.
		if err := s.cfg.Network.Await(ctx, rev); err != nil {
			return err
		}
		before := *i
		c := s.begin(v, b, account)
		if changed, err := c.observe(i, sight); err != nil || !changed {
			return err
		}
		if err := c.put(&before, rev, i); err != nil {
			return err
		}
		return c.finish()
	})
}

// observe applies an observation to an instance, its network and its volumes.
func (c *change) observe(i *Instance, sight Observation) (changed bool, err error) {
	before := i.State
	switch changed = i.observe(c.now, sight); i.State {
	case before:
	case Terminated:
		if err = c.network().ReleaseInstance(i.ID); err == nil {
			err = c.releaseVolumes(i)
		}
	case Stopped:
		err = c.network().StopInstance(i.ID)
	}
	return changed, err
}

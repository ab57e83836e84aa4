package instance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// destroyLimit is how long the hypervisor may take to turn off the guests that have not shut down in time.
const destroyLimit = 30 * time.Second

// ShutDownGuests shuts all guests of the host down at the same time, and turns off those that take longer than
// ShutdownTimeout. It reports nothing, so their instances stay running, and the next agent starts them again.
// Run must have returned, and the volumes and the network must still be served.
func (c *Controller) ShutDownGuests(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.ShutdownTimeout+destroyLimit)
	defer cancel()
	vms, err := c.cfg.Hypervisor.List(ctx)
	if err != nil {
		return fmt.Errorf("list the VMs of the host: %w", err)
	}
	began, count := time.Now(), 0
	failures := make([]error, len(vms))
	var stopping sync.WaitGroup
	for n, m := range vms {
		if m.State.On() {
			count++
			stopping.Go(func() { failures[n] = c.shutDown(ctx, m.Name) })
		}
	}
	c.log.Info("the host is shutting down; stopping its guests", "guests", count)
	stopping.Wait()
	if err := errors.Join(failures...); err != nil {
		return err
	}
	c.log.Info("the guests are stopped, and will restart with the server", "took", time.Since(began).Round(time.Second))
	return nil
}

func (c *Controller) shutDown(ctx context.Context, name string) error {
	if !hostfs.IsInstanceID(name) { // an image that is being warmed
		return c.cfg.Hypervisor.Destroy(ctx, name)
	}
	release, err := c.cfg.Volumes.LockGuest(ctx, name)
	if err != nil {
		return err
	}
	defer release()
	c.resumeIfHibernating(ctx, name)
	// The guest is shut down even if a full disk prevents writing the marker. Its VM stays defined, with its UEFI
	// variables.
	return errors.Join(c.cfg.Directories.create(name), os.WriteFile(c.shutdownMarker(name), nil, 0o600),
		c.cfg.Hypervisor.Stop(ctx, name, c.cfg.ShutdownTimeout))
}

// resumeIfHibernating resumes a guest whose hibernation was interrupted by the host shutdown, so that the guest can
// shut down. Any other paused guest is turned off: it has not begun to run, cannot reach its disk, or may run on
// another host.
func (c *Controller) resumeIfHibernating(ctx context.Context, id string) {
	if m, _ := c.vmOf(ctx, id); m == nil || m.State != hypervisor.StatePaused || c.cfg.Files.hasMemory(id) {
		return
	}
	i, err := c.cfg.Hosting.InstanceOn(ctx, c.cfg.Host, id)
	if err == nil && i != nil && i.State == records.Stopping && i.Hibernated && i.MoveTo == "" {
		if err = c.cfg.Volumes.SettleGuest(ctx, id); err == nil {
			err = c.resume(ctx, i)
		}
	}
	if err != nil {
		c.log.Warn("powering off a paused guest for host shutdown", "instance", id, "err", err)
	}
}

// shutdownMarker returns the path of a file that exists from when a guest is shut down with its host until it runs
// again. The boot ID is not enough, because it does not change after a soft reboot or a cancelled shutdown.
func (c *Controller) shutdownMarker(id string) string {
	return filepath.Join(c.cfg.Directories.root.Instance(id), "host-shutdown")
}

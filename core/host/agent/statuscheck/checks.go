package statuscheck

import (
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
)

// confirmAfter is how long observations must agree before a guest check goes from passed to failed, or a volume check
// from failed to passed. The agent keeps resuming a VM that a disk error has paused, so such a VM runs for a moment
// occasionally.
const confirmAfter = 15 * time.Second

// check turns a series of observations into the result of one status check.
type check struct {
	result        records.Check
	observed      records.CheckStatus
	observedSince time.Time
}

// observe records an observation. It becomes the result once all observations have been the same for delay.
func (c *check) observe(now time.Time, status records.CheckStatus, delay time.Duration) {
	if status != c.observed {
		c.observed, c.observedSince = status, now
	}
	if status == c.result.Status || now.Sub(c.observedSince) < delay {
		return
	}
	c.result = records.Check{Status: status}
	if status == records.CheckFailed {
		c.result.Since = c.observedSince.UnixMilli()
	}
}

// instanceChecks holds the checks of an instance between one start or reboot and the next.
type instanceChecks struct {
	instance       *inventory.Instance // as it was last read
	guest, volumes check
}

// newInstanceChecks continues with the stored results, so that a restart of the agent or a migration does not change
// them.
func newInstanceChecks(i *inventory.Instance) instanceChecks {
	c := instanceChecks{instance: i}
	c.guest.result.Status, c.volumes.result.Status = records.CheckInitializing, records.CheckInitializing
	if !i.Checks.IsZero() && i.Checks.Boot == i.Boot && i.Checks.Rebooted == i.Rebooted {
		c.guest.result, c.volumes.result = i.Checks.Guest, i.Checks.Volumes
	}
	return c
}

// observe records one round's probe results for the guest and its volumes.
func (c *instanceChecks) observe(now time.Time, guest, volumes records.CheckStatus) {
	delay := confirmAfter
	// A failure or a first pass counts at once. Recovery and missing data need confirmation.
	if volumes == records.CheckFailed ||
		volumes == records.CheckPassed && c.volumes.result.Status != records.CheckFailed {
		delay = 0
	}
	c.volumes.observe(now, volumes, delay)

	switch {
	case c.volumes.result.Status == records.CheckFailed:
		c.guest.observe(now, records.CheckFailed, 0)
	case guest == records.CheckPassed:
		c.guest.observe(now, guest, 0)
	case guest == records.CheckFailed && c.booting():
		c.guest.observe(now, guest, records.BootGrace)
	default:
		c.guest.observe(now, guest, confirmAfter)
	}
}

func (c *instanceChecks) booting() bool { return c.guest.result.Status == records.CheckInitializing }

// results returns the results as a host stores them.
func (c *instanceChecks) results(host string) records.StatusChecks {
	return records.StatusChecks{
		Host: host, Boot: c.instance.Boot, Rebooted: c.instance.Rebooted, Guest: c.guest.result,
		Volumes: c.volumes.result,
	}
}

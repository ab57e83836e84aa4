package compute

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// tendHosts does what lost and draining hosts cannot do themselves.
func (s *Service) tendHosts(ctx context.Context) {
	told := map[string]string{}
	s.everyTick(ctx, func(hosts []HostUse) {
		for _, h := range hosts {
			var err error
			switch {
			case h.Expired:
				err = s.tendLost(ctx, &h)
			case h.Draining && h.State == HostUp:
				err = s.drain(ctx, &h)
			}
			if err != nil && ctx.Err() == nil && told[h.ID] != err.Error() {
				told[h.ID] = err.Error()
				s.log.Warn("instances cannot leave a host yet; it is tried again", "host", h.ID, "err", err)
			}
		}
	})
}

const (
	hostAway = "The host of the instance does not answer"
	hostGone = "The host of the instance was lost for good"
)

// tendLost recovers the instances of a host whose lease has ended, and cancels the moves to it.
func (s *Service) tendLost(ctx context.Context, h *HostUse) error {
	all, err := s.assigned(ctx, h.ID)
	if h.Removed { // a host that is only unreachable may still deliver its public addresses
		err = errors.Join(err, s.cfg.Network.DropClaims(ctx, h.ID, s.cfg.Network.Claims(h.ID)))
	}
	for _, i := range all {
		switch {
		case i.Host != h.ID:
			err = errors.Join(err, s.changeInstance(ctx, i, func(c *change, i *Instance) (bool, error) { return true, c.cancelMove(i) }))
		case i.State == Stopped: // it changes its host when it is started
		case i.Fenced || h.Removed:
			err = errors.Join(err, s.changeInstance(ctx, i, func(c *change, i *Instance) (bool, error) {
				now, err := getHost(c.v, i.Host)
				if err != nil || !now.Expired {
					return false, err
				}
				now.unchanged(c.b)
				return c.recoverInstance(i, now)
			}))
		case i.State == Pending && i.Reason != reason(ReasonInternal, hostAway):
			err = errors.Join(err, s.Delay(ctx, i.Account, i.ID, i.Boot, hostAway))
		}
	}
	return err
}

// recoverInstance decides about an instance whose guest is known not to run.
func (c *change) recoverInstance(i *Instance, h *HostUse) (changed bool, err error) {
	switch {
	case i.Desired == Terminated:
		return c.observe(i, Observation{Seen: SeenGone})
	case i.Desired == Stopped && !i.Restart:
		return c.observe(i, Observation{Seen: SeenStopped, Boot: i.Boot})
	}
	if i.Fenced {
		if changed, err = c.takeOver(i); changed || err != nil {
			i.enter(Stopped, c.now)
			_, _ = i.start(c.now) // a stopped instance can always start
			i.Fenced = true
			i.Reason = reason(ReasonInternal, hostAway+"; the instance is recovered on another one")
			i.TransText = "Recovered from a failure of its host (" + c.now.UTC().Format("2006-01-02 15:04:05") + " GMT)"
			return true, err
		}
	}
	if !h.Removed {
		return false, nil
	}
	i.Restart, i.MoveTo = false, ""
	return c.observe(i, Observation{Seen: SeenCrashed, Boot: i.Boot, Text: hostGone})
}

// takeOver gives an instance of a lost host to the host that mirrors its volumes, if there is one. Neither a cordon nor a
// placement group prevents that, since there is no other choice.
func (c *change) takeOver(i *Instance) (ok bool, err error) {
	to, err := c.recoveryHost(i)
	if err != nil || to == "" {
		return false, err
	}
	if i.MoveTo != to { // otherwise it has its room
		if err := c.reserve(i, to, nil); err != nil {
			return false, err
		}
	}
	from := i.Host
	i.Host, i.MoveTo, i.Restart, i.Hibernated = to, "", false, false
	return true, c.moveVolumes(i, from, to, true)
}

// RecoveryHosts returns where the instances of one host would start if it were lost now, by their ids. Those that would find no
// room are left out.
func (s *Service) RecoveryHosts(ctx context.Context, instances []*Instance) (map[string]string, error) {
	hosts := map[string]string{}
	return hosts, s.view(ctx, func(v kv.View) error {
		c := s.begin(v, new(kv.Batch), "")
		for _, i := range instances {
			if !i.Fenced && i.State != Stopped {
				continue
			}
			to, err := c.recoveryHost(i)
			if ignoreAbsent(err) != nil {
				return err
			}
			free := *i
			free.Placement = Placement{} // a recovery overrides it
			if to != "" && (i.Desired != Running || i.MoveTo == to || c.reserve(&free, to, nil) == nil) {
				hosts[i.ID] = to
			}
		}
		return nil
	})
}

package hostfw

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// A program that starts or reloads changes rules many times. A round waits until no rule has changed for
	// quietTime, but no longer than maxWait.
	quietTime, maxWait = time.Second, 20 * time.Second
	// After a failure, rounds are repeated with pauses that double from minRetry to maxRetry.
	minRetry, maxRetry = 5 * time.Second, 10 * time.Minute
	// legacyInterval is the time between rounds on a host with the legacy iptables.
	legacyInterval = time.Minute
)

// Keeper keeps the host's firewalls open for guest traffic. It works in rounds, each of which adds missing rules and
// probes whether packets pass. Its methods are safe for concurrent use.
type Keeper struct {
	firewalls Firewalls
	mode      Mode
	log       *slog.Logger
	changed   chan struct{}
	ipv6      atomic.Bool
	problem   atomic.Pointer[string]

	// Only Run uses the rest.
	opened   map[Program]bool  // firewalls opened since they last became active
	reopened bool              // the rules were re-added since the last successful probe
	failures map[string]string // the last error of each step
}

// NewKeeper returns a Keeper, which does nothing before Run.
func NewKeeper(f Firewalls, mode Mode, log *slog.Logger) *Keeper {
	return &Keeper{firewalls: f, mode: mode, log: log, changed: make(chan struct{}, 1), opened: map[Program]bool{},
		failures: map[string]string{}}
}

// Changed signals that rules of the host have changed. It does not block.
func (k *Keeper) Changed() {
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

// UseIPv6 sets whether guests have IPv6.
func (k *Keeper) UseIPv6(on bool) {
	if k.ipv6.Swap(on) != on {
		k.Changed()
	}
}

// Problem describes which packets did not pass at the last probe, and how to cure that. It is empty if all passed.
func (k *Keeper) Problem() string {
	if p := k.problem.Load(); p != nil {
		return *p
	}
	return ""
}

// Run checks the firewalls immediately and after each change of rules, until ctx is done.
func (k *Keeper) Run(ctx context.Context) {
	if k.mode != Open && k.mode != Check {
		return
	}
	for retry := minRetry; ctx.Err() == nil; {
		var again <-chan time.Time
		if k.round(ctx) {
			retry = minRetry
		} else {
			again, retry = time.After(retry), min(2*retry, maxRetry)
		}
		k.wait(ctx, again)
	}
}

// wait returns when the next round is due.
func (k *Keeper) wait(ctx context.Context, again <-chan time.Time) {
	var quiet, limit <-chan time.Time
	for legacy := time.Tick(legacyInterval); ; {
		select {
		case <-k.changed:
			// Debounce: each change restarts the quiet period and replaces a pending retry.
			quiet, again = time.After(quietTime), nil
			if limit == nil {
				limit = time.After(maxWait)
			}
			continue
		case <-legacy:
			// This file lists the tables of legacy iptables, which sends no change events and must be polled.
			if tables, _ := os.ReadFile("/proc/net/ip_tables_names"); len(tables) == 0 {
				continue
			}
		case <-quiet:
		case <-limit:
		case <-again:
		case <-ctx.Done():
		}
		return
	}
}

// round adds missing firewall rules and sends a probe. It returns false if a step has failed.
func (k *Keeper) round(ctx context.Context) bool {
	active, err := Active(ctx)
	ok := k.logOnce(ctx, "list", "cannot list the host's firewalls", err)
	for p := range k.opened {
		k.opened[p] = k.opened[p] && slices.Contains(active, p)
	}
	if k.mode == Open {
		ok = k.openAll(ctx, active) && ok
	}
	blocked, err := k.firewalls.Probe(ctx, k.ipv6.Load())
	if !k.logOnce(ctx, "probe", "cannot determine whether the host forwards guest traffic", err) {
		k.problem.Store(nil)
		return false
	}
	if len(blocked) > 0 && k.mode == Open && len(active) > 0 && !k.reopened {
		// Somebody may have deleted the stored rules. If another cause blocks the packets, one attempt is enough.
		k.reopened = true
		clear(k.opened)
		return k.round(ctx)
	}
	problem := ""
	k.reopened = k.reopened && len(blocked) > 0
	if len(blocked) > 0 {
		problem = Describe(blocked) + "; " + k.firewalls.Remediation(k.mode, active)
	}
	if was := k.Problem(); problem != "" && problem != was {
		k.log.Warn("guests are cut off from the network", "why", problem)
	} else if problem != was {
		k.log.Info("the host forwards guest traffic again")
	}
	k.problem.Store(&problem)
	return ok
}

// openAll allows guest traffic in all active firewalls. ufw and firewalld are slow and store their rules, so they are
// configured only once.
func (k *Keeper) openAll(ctx context.Context, active []Program) bool {
	ok := true
	for _, p := range active {
		if k.opened[p] && p != Docker {
			continue
		}
		changed, err := k.firewalls.open(ctx, p)
		if changed {
			k.log.Info("a host firewall now allows guest traffic", "firewall", p,
				"interfaces", k.firewalls.uplinks(), "name", k.firewalls.label())
		}
		k.opened[p] = k.logOnce(ctx, string(p), "cannot open a host firewall for guest traffic", err)
		ok = ok && k.opened[p]
	}
	return ok
}

// logOnce logs the error of a step unless the step failed in the same way before, and reports whether err is nil.
func (k *Keeper) logOnce(ctx context.Context, step, message string, err error) bool {
	if err == nil {
		delete(k.failures, step)
	} else if ctx.Err() == nil && k.failures[step] != err.Error() {
		k.failures[step] = err.Error()
		k.log.Warn(message, "err", err)
	}
	return err == nil
}

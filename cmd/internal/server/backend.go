package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/errs"
)

// backend implements adminapi.Backend for a Server.
type backend Server

var _ adminapi.Backend = (*backend)(nil)

// Starting implements adminapi.Backend.
func (b *backend) Starting() bool { return !b.opened.Load() }

// NotReady implements adminapi.Backend.
func (b *backend) NotReady() []string {
	// server.json must exist before the server counts as ready: after waiting for that, a user may run a command that
	// reads it.
	if b.Starting() || !b.announced.Load() {
		return []string{"starting"}
	}
	var reasons []string
	if b.machines.opening() {
		reasons = append(reasons, "the machines of this host are being opened")
	}
	if b.draining.Load() {
		reasons = append(reasons, "stopping")
	}
	if err := b.store.Err(); err != nil {
		reasons = append(reasons, fmt.Sprintf("the store takes no writes: %v", err))
	}
	if !b.store.Alone() {
		if err := b.member.node.Load().Check(context.Background()); err != nil {
			reasons = append(reasons, err.Error())
		}
	}
	if up, need := (*Server)(b).devicesUp(); up < need {
		reasons = append(reasons, fmt.Sprintf("%d devices take writes and %d are needed", up, need))
	}
	return reasons
}

// Limits implements adminapi.Backend.
func (b *backend) Limits() []string {
	if b.Starting() {
		return nil
	}
	limits := slices.Concat((*Server)(b).damage(), (*Server)(b).membersAway(), (*Server)(b).copiesAway(),
		(*Server)(b).devicesAway(), (*Server)(b).fullDevices())
	if b.cfg.Hypervisor == "off" {
		return limits
	}
	if why := b.machines.limits(); why != "" {
		limits = append(limits, "instances: "+why)
	}
	return limits
}

// RunTask implements adminapi.Backend.
func (b *backend) RunTask(ctx context.Context, name string) (adminapi.TaskResult, error) {
	start := time.Now()
	counts, err := b.runTask(ctx, name)
	if err != nil {
		var known *errs.E
		if errors.As(err, &known) {
			return adminapi.TaskResult{}, err
		}
		return adminapi.TaskResult{}, &errs.E{Op: "admin." + name, Kind: errs.Internal, Msg: name + " failed", Err: err}
	}
	return adminapi.TaskResult{Task: name, Seconds: time.Since(start).Seconds(), Counts: counts}, nil
}

func (b *backend) runTask(ctx context.Context, name string) (map[string]int64, error) {
	switch name {
	case "scrub":
		tables, damaged, err := b.store.Verify(ctx)
		if err != nil {
			return nil, err
		}
		r, err := b.repairer.AuditOnce(ctx)
		counts := map[string]int64{
			"storeTables": int64(tables), "storeDamaged": int64(damaged),
			"copies": r.Blobs, "bytes": r.Bytes, "corrupt": r.Corrupt, "repaired": r.Repaired,
			"unrepairable": r.Unrepairable, "unreadable": r.Unreadable,
		}
		if err == nil && b.store.Engine() != nil {
			counts["shardsDiffering"], err = (*Server)(b).compareReplicas(ctx)
		}
		return counts, err
	case "compact":
		before := b.repairer.Counters().CompactReclaimed.Load()
		err := b.repairer.CompactOnce(ctx)
		return map[string]int64{"reclaimedBytes": b.repairer.Counters().CompactReclaimed.Load() - before}, err
	case "gc":
		c, err := b.repairer.CollectOnce(ctx, time.Now())
		if err != nil {
			return nil, err
		}
		o, err := b.repairer.CollectOrphansOnce(ctx, time.Now())
		return map[string]int64{
			"entries": int64(c.Entries), "blobs": int64(c.Blobs), "postponed": int64(c.Postponed),
			"orphansChecked": o.Checked, "orphansRemoved": o.Removed, "orphansUnknown": o.Unknown,
		}, err
	case "lifecycle":
		r, err := b.objects.Lifecycle.RunOnce(ctx)
		return map[string]int64{
			"buckets": r.Buckets, "versions": r.Versions, "expired": r.Expired, "noncurrent": r.Noncurrent,
			"transitioned": r.Transitioned, "aborted": r.Aborted, "kept": r.Kept,
		}, err
	}
	return nil, errs.New(errs.NotFound, "", "there is no task %q: scrub, compact, gc and lifecycle are", name)
}

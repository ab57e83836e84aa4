package adminapi

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// TaskResult is the result of a task.
type TaskResult struct {
	Task    string           `json:"task"`
	Seconds float64          `json:"seconds"`
	Counts  map[string]int64 `json:"counts,omitempty"`
	// Missing lists the first objects whose data a scrub did not find. The server's log lists all.
	Missing []object.Loss `json:"missing,omitempty"`
	// SkippedNodes says, by node name, why a scrub has not verified the disks of a storage node.
	SkippedNodes map[string]string `json:"skippedNodes,omitempty"`
}

// runTask responds with the result of a task or, with the parameter wait=false, as soon as the task has begun.
func (h *handler) runTask(r *http.Request) (any, error) {
	name, wait := r.PathValue("name"), r.URL.Query().Get("wait")
	if wait != "" && wait != "true" && wait != "false" {
		return nil, errs.New(errs.Invalid, "", "the parameter wait must be true or false")
	}
	// A background run is refused if the task is already running.
	end, err := h.Tasks.begin(name, wait == "false")
	if err != nil {
		return nil, err
	}
	if wait != "false" {
		result, err := h.performTask(r.Context(), name)
		end(result, err)
		return result, err
	}
	select {
	case h.Tasks.start <- func(ctx context.Context) { end(h.performTask(ctx, name)) }:
		return nil, nil
	case <-r.Context().Done():
		err := errs.Wrap("admin."+name, errs.Canceled, r.Context().Err())
		end(TaskResult{}, err)
		return nil, err
	}
}

func (h *handler) performTask(ctx context.Context, name string) (_ TaskResult, err error) {
	start, res := time.Now(), TaskResult{Task: name}
	if name == "scrub" {
		err = h.scrub(ctx, &res)
	} else {
		res.Counts, err = h.countTask(ctx, name)
	}
	if err != nil {
		var known *errs.E
		if errors.As(err, &known) {
			return TaskResult{}, err
		}
		return TaskResult{}, &errs.E{Op: "admin." + name, Kind: errs.Internal, Msg: name + " failed", Err: err}
	}
	res.Seconds = time.Since(start).Seconds()
	return res, nil
}

// scrub verifies the disks first, so that the check of the objects sees the corruption that all nodes have found.
func (h *handler) scrub(ctx context.Context, res *TaskResult) (err error) {
	if res.Counts, res.SkippedNodes, err = h.Cluster.ScrubDisks(ctx); err != nil || h.Node.ComputeOnly() {
		return err
	}
	if h.Store.Engine() != nil {
		if res.Counts["shardsDiffering"], err = h.Cluster.CompareReplicas(ctx); err != nil {
			return err
		}
	}
	if res.Missing, err = h.findMissing(ctx, res.Counts); err != nil {
		return err
	}
	return h.scrubVolumes(ctx, res.Counts)
}

// scrubVolumes scrubs the mirrored volumes of all hosts, and adds their counts if there are any.
func (h *handler) scrubVolumes(ctx context.Context, counts map[string]int64) error {
	c, err := h.Hosting.ScrubMirrors(ctx)
	if c.Scrubbed+c.Skipped > 0 {
		counts["volumes"], counts["volumesDiverged"], counts["volumesSkipped"] = c.Scrubbed, c.Diverged, c.Skipped
	}
	return err
}

// countTask runs one of the other tasks of NewTasks, and returns the counts of what it did.
func (h *handler) countTask(ctx context.Context, name string) (map[string]int64, error) {
	switch name {
	case "compact":
		before := h.Repairer.Counters().CompactReclaimed.Load()
		err := h.Repairer.CompactOnce(ctx)
		freed, serr := h.Store.Compact(ctx)
		return map[string]int64{
			"reclaimedBytes":      h.Repairer.Counters().CompactReclaimed.Load() - before,
			"storeReclaimedBytes": int64(freed),
		}, errors.Join(err, serr)
	case "gc":
		c, err := h.Repairer.CollectOnce(ctx, time.Now())
		if err != nil {
			return nil, err
		}
		o, err := h.Repairer.CollectOrphansOnce(ctx, time.Now())
		return map[string]int64{
			"entries": int64(c.Entries), "blobs": int64(c.Blobs), "postponed": int64(c.Postponed),
			"orphansChecked": o.Checked, "orphansRemoved": o.Removed, "orphansUnknown": o.Unknown,
			"orphansHeld": o.Held,
		}, explainPausedDeletion(err)
	}
	// The remaining task is "lifecycle". With a wrong clock, it could expire objects early.
	if err := incarnation.Paused(h.Store); err != nil {
		return nil, errs.New(errs.Conflict, "", "lifecycle rules are paused: %v", err)
	}
	if doubt := h.Store.Time().Untrusted; doubt != nil {
		return nil, errs.New(errs.Conflict, "", "lifecycle rules are paused: the clock %v; see aureole status", doubt)
	}
	r, err := h.Objects.Lifecycle.RunOnce(ctx)
	return map[string]int64{
		"buckets": r.Buckets, "versions": r.Versions, "expired": r.Expired, "noncurrent": r.Noncurrent,
		"transitioned": r.Transitioned, "aborted": r.Aborted, "kept": r.Kept,
	}, err
}

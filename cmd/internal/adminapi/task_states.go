package adminapi

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// maxKeptMissing is how many objects with missing data a scrub's TaskState lists.
const maxKeptMissing = 100

// TaskState indicates whether a task runs on a node, and how its last run has ended. It knows only the runs that the
// admin API has started since the start of the node.
type TaskState struct {
	Task    string `json:"task"`
	Running bool   `json:"running"`
	// Progress is the fraction of the partitions, from 0 to 1, that a running scrub has verified.
	Progress *float64    `json:"progress,omitempty"`
	Ended    time.Time   `json:"ended,omitzero"`
	Result   *TaskResult `json:"result,omitempty"`
	Error    string      `json:"error,omitempty"`

	runs int // number of runs in progress
}

// Tasks keeps the states of the tasks, and owns the runs that no request waits for.
type Tasks struct {
	start chan func(context.Context)

	mu     sync.Mutex
	states []TaskState
}

// NewTasks returns a Tasks. The caller must call Run.
func NewTasks() *Tasks {
	t := &Tasks{start: make(chan func(context.Context))}
	for _, name := range []string{"scrub", "compact", "gc", "lifecycle"} {
		t.states = append(t.states, TaskState{Task: name})
	}
	return t
}

// Run runs the tasks that are started in the background, until ctx is done and they have ended.
func (t *Tasks) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case run := <-t.start:
			running.Go(func() { run(ctx) })
		case <-ctx.Done():
			return
		}
	}
}

// begin records that a run of a task begins. The caller must call end with its outcome. If exclusive is set, begin
// refuses a task that is running.
func (t *Tasks) begin(name string, exclusive bool) (end func(TaskResult, error), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.states {
		switch s := &t.states[i]; {
		case s.Task != name:
		case exclusive && s.runs > 0:
			return nil, errs.New(errs.Conflict, "", "the task %s is already running", name)
		default:
			s.runs++
			return func(r TaskResult, err error) { t.end(s, r, err) }, nil
		}
	}
	return nil, errs.New(errs.NotFound, "", "there is no task %q: use scrub, compact, gc or lifecycle",
		errs.Clip(name))
}

func (t *Tasks) end(s *TaskState, r TaskResult, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*s = TaskState{Task: s.Task, Ended: time.Now().UTC(), runs: s.runs - 1}
	if err != nil {
		s.Error = message(err)
		return
	}
	// Copy the list, so that the full one is not kept in memory.
	r.Missing = append([]object.Loss(nil), r.Missing[:min(len(r.Missing), maxKeptMissing)]...)
	s.Result = &r
}

func (h *handler) listTasks(*http.Request) (any, error) {
	h.Tasks.mu.Lock()
	all := append([]TaskState(nil), h.Tasks.states...)
	h.Tasks.mu.Unlock()
	for i := range all {
		s := &all[i]
		if s.Running = s.runs > 0; s.Running && s.Task == "scrub" {
			s.Progress = new(h.Repairer.AuditProgress())
		}
	}
	return all, nil
}

// ListTasks returns the states of the tasks on the node that gets the call.
func (c *Client) ListTasks(ctx context.Context) (all []TaskState, err error) {
	return all, c.call(ctx, http.MethodGet, "tasks", nil, &all)
}

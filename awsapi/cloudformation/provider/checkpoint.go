package provider

import (
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack"
)

// memoStable is the checkpoint of the state that the resource had in the stack's stable version. It covers values that
// the template does not determine, such as a generated password.
const memoStable = "stable"

// checkpoint saves words that describe the actual state for a rollback, and waits until they are committed. Each key of
// the memo keeps its first value for as long as the stack can roll back to the same version.
func (j *job) checkpoint(state []string, keys ...string) {
	if j.err != nil || j.RollingBack {
		return
	}
	for _, key := range keys {
		if _, saved := j.checkpointed(key); !saved {
			j.Memo[key] = fmt.Sprint(j.Stack.Epoch, ":", strings.Join(state, " "))
			j.wait("the commit")
		}
	}
}

func (j *job) checkpointed(key string) (state []string, ok bool) {
	rest, ok := strings.CutPrefix(j.Memo[key], fmt.Sprint(j.Stack.Epoch, ":"))
	if !ok {
		return nil, false
	}
	return words(rest), true
}

// stableState returns the checkpoint memoStable if the step rolls back to the stable version.
func (j *job) stableState() []string {
	if !j.restoring() {
		return nil
	}
	state, _ := j.checkpointed(memoStable)
	return state
}

func (j *job) restoring() bool { return j.RollingBack && j.Stable != nil }

// diverged implements stack.Type.Diverged. The step that restores the checkpoint also deletes it.
func diverged(r *stack.Request) bool {
	_, saved := (&job{Request: r}).checkpointed(memoStable)
	return saved
}

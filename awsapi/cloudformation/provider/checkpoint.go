package provider

import (
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack"
)

// memoStable is the key in Memo, a resource's persistent state, for the checkpoint of the stack's last stable version.
// The checkpoint holds state that the template does not determine, such as a generated password.
const memoStable = "stable"

// checkpoint saves the resource's actual state under the given Memo keys for a later rollback, and suspends the step
// until it is committed. A key is not overwritten while the stack's rollback target stays the same.
func (j *job) checkpoint(state []string, keys ...string) {
	if j.err != nil || j.RollingBack {
		return
	}
	for _, key := range keys {
		if _, saved := j.checkpointed(key); !saved {
			// Epoch identifies the rollback target, so checkpoints for earlier targets are ignored.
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

// stableState returns the state saved under memoStable if the step is rolling back to the stable version, and nil
// otherwise.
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

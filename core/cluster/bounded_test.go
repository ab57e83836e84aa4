package cluster_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/health"
)

func TestVerdictComesWhileAPartHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		disk := make(chan struct{})
		m := cluster.Monitor{
			Process:  func() health.Process { calls.Add(1); <-disk; return health.Process{} },
			Symptoms: func() []health.Symptom { return []health.Symptom{{Sign: health.RequestsHang, Count: 1}} },
		}
		for range 3 {
			if got := fmt.Sprint(m.Explain(t.Context())); !strings.Contains(got, "timed out checking") ||
				!strings.Contains(got, "requests hang") || calls.Load() != 1 {
				t.Errorf("got %s with %d calls that hang, want the hang, the symptom and one call", got, calls.Load())
			}
		}
		close(disk)
		synctest.Wait()
		if v := m.Readiness(t.Context()); !v.Ready() {
			t.Errorf("after the hang the verdict is %+v, want readiness", v)
		}
	})
}

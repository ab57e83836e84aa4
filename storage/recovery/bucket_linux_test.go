package recovery

import (
	"math"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOnlyAProcessOfThisNamespaceCountsAsEnded(t *testing.T) {
	h := thisProcess()
	if h.gone() {
		t.Error("this process counts as ended")
	}
	h.PID = math.MaxInt32
	if !h.gone() {
		t.Error("a process that does not exist counts as running")
	}
	h.Boot = strings.TrimSpace(string(testutil.MustGet(os.ReadFile("/proc/sys/kernel/random/boot_id"))(t)))
	if h.gone() {
		t.Error("a process that may run in another container counts as ended")
	}
}

// silentService responds to no request.
type silentService struct{ deletes atomic.Int32 }

func (s *silentService) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodDelete {
		s.deletes.Add(1)
	}
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestWorkEndsBeforeAnotherMayTakeItsLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := new(silentService)
		client := testutil.MustGet(minio.New("s3.test", &minio.Options{Region: "r", Transport: service}))(t)
		held, unlock := (&bucket{client: client, name: "backups"}).hold(t.Context(), holder{})
		time.Sleep(lockStale)
		if held.Err() == nil {
			t.Error("the lock counts as held, although its renewal hangs")
		}
		if err := unlock(); err == nil || service.deletes.Load() != 0 {
			t.Errorf("unlock returned %v after %d deletions, want an error and none", err, service.deletes.Load())
		}
	})
}

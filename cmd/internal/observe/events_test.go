package observe

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

func TestEventsOfManySnapshotsTakeLimitedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		now := records.Millis(time.Now())
		e := &events{log: slog.New(slog.NewTextHandler(&out, nil)), since: now, states: map[string]string{}}
		put := func(id string, completed int64, listed bool) {
			p := &records.Snapshot{ID: id, State: records.SnapshotCompleted, Completed: completed}
			e.put(records.SnapshotRow(id), records.Schema.Encode(p), listed)
		}
		for n := range maxRemembered + 10 {
			put(fmt.Sprint("snap-", n), 1, true)
		}
		put("snap-modified", 1, false)
		put("snap-new", now, false)
		e.deleted(records.SnapshotPrefix + "snap-gone")
		got := out.String()
		if len(e.states) > maxRemembered || strings.Count(got, "\n") != 2 || !strings.Contains(got, "snap-new") ||
			!strings.Contains(got, "snap-gone") {
			t.Errorf("%d states are kept, and the log is %.500q; want only snap-new and snap-gone", len(e.states), got)
		}
	})
}

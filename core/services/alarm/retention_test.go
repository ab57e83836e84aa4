//go:build long

package alarm

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestAlarmsAndTheirHistoryAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var names []string
		for n := range 50 {
			names = append(names, fmt.Sprint(n))
			testutil.Must(t, f.put(above5(names[n], 60)))
		}
		testutil.Must(t, f.put(above5("0", 120)))
		if err := f.put(above5("more", 60)); errs.KindOf(err) != errs.Limit {
			t.Errorf("an alarm beyond the quota: got %v, want a refusal", err)
		}
		for n := range maxEvents / 50 {
			time.Sleep(time.Millisecond)
			f.change(func(a *Alarm, tx table.Tx) error { return a.EnableActions(tx, n%2 == 1) }, names...)
		}
		f.change((*Alarm).Delete, names...)
		time.Sleep(3 * time.Minute)
		if all := f.history(HistoryFilter{OldestFirst: true}); len(all) != maxEvents ||
			strings.Contains(all[0].Summary, "created") {
			t.Errorf("the history has %d events from %v on, want the newest %d", len(all), all[0], maxEvents)
		}
		time.Sleep(historyRetention + 25*time.Hour)
		if len(f.history(HistoryFilter{})) > 0 {
			t.Error("the history has events after their retention")
		}
		testutil.Must(t, f.put(above5("more", 60)))
	})
}

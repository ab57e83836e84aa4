//go:build long

package metric

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestRetentionFreesRowsAndTheQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, app := openStore(t, vfs.NewMem(), 2), Source{account, "App", nil}
		go s.RunSweeper(t.Context(), nil, nil)
		a, b := datum("a", 1, 15*time.Second), datum("a", 2, 5*time.Second)
		a.HighResolution, b.HighResolution = true, true
		testutil.Must(t, s.Put(t.Context(), account, "App", []Datum{a, b, datum("a", 7, 13*day)}))
		r := s.recorder("node", s.Accept)
		r.Record(SourceOf(account, "AWS/EC2", "InstanceId", "i-1"), time.Now(), One("m", "None", 1))
		testutil.Must(t, r.Flush(t.Context()))
		err := s.Put(t.Context(), account, "App", []Datum{a, datum("b", 1, 0), datum("c", 1, 0)})
		want(t, "a third series", errs.KindOf(err), errs.Limit.String())
		want(t, "periods of 10 s", s.sums(t, app, "a", 10), "[7 1 2]")
		time.Sleep(5 * time.Hour)
		want(t, "the same after five hours", s.sums(t, app, "a", 10), "[7 3]")
		want(t, "rows of seconds", s.rows(t, string(secondRows)), "0")
		time.Sleep(14 * day)
		want(t, "after two weeks", s.sums(t, app, "a", 60), "[3]")
		time.Sleep(2 * day)
		want(t, "rows after 16 days", s.rows(t, "m")-s.rows(t, counterPrefix), "0")
		testutil.Must(t, s.Put(t.Context(), account, "App", []Datum{datum("b", 1, 0), datum("c", 1, 0)}))
	})
}

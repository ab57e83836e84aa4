package metric

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestResultsHaveALimitedNumberOfSeries(t *testing.T) {
	times50 := func(id string) string { return "[" + strings.Repeat(id+",", 49) + id + "]" }
	_, err := CheckQueries([]Query{
		{ID: "a", Expression: "TIME_SERIES(1)"}, {ID: "b", Expression: times50("a")},
		{ID: "c", Expression: times50("b")},
	})
	want(t, "2,551 series", errs.ReasonOf(err), string(ValidationError))
}

// wide returns a datum with as many different values as a row keeps.
func wide() Datum {
	d := datum("m", 0, 0)
	for x := 1.0; x < maxBins; x++ {
		d.Data.Add(x, 1)
	}
	return d
}

func TestReadHoldsALimitedNumberOfValues(t *testing.T) {
	s, d := openStore(t, vfs.NewMem(), 1), wide()
	for range 42 {
		var data []Datum
		for range 100 {
			d.Time = d.Time.Add(-time.Minute)
			data = append(data, d)
		}
		testutil.Must(t, s.Put(t.Context(), account, "App", data))
	}
	read := func(statistic string, period int) errs.Reason {
		q := Stat{Namespace: "App", Name: "m", Statistic: statistic, Period: period}
		_, err := s.Read(t.Context(), account, &q, 0, math.MaxInt32)
		return errs.ReasonOf(err)
	}
	want(t, "percentiles of each minute", read("p50", 60), string(ValidationError))
	want(t, "percentiles of each second", read("p50", 1), string(ValidationError))
	want(t, "percentiles of two minutes", read("p50", 120), "")
	want(t, "sums of each second", read("Sum", 1), "")
}

func TestBytesCountForAQuotaUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openWithLimits(t, vfs.NewMem(), quota.Limits{quota.MetricBytes: 4000})
		go s.RunSweeper(t.Context(), nil, nil)
		put := func(account string, data ...Datum) errs.Reason {
			return errs.ReasonOf(s.Put(t.Context(), account, "App", data))
		}
		second := datum("s", 1, 0)
		second.HighResolution = true
		want(t, "the first rows", put(account, wide(), second), "")
		want(t, "the same values again", put(account, wide()), "")
		time.Sleep(day)
		want(t, "a second large row", put(account, wide(), datum("s", 2, 0)), "LimitExceeded")
		want(t, "the data after the refusal", s.sums(t, Source{account, "App", nil}, "s", 60), "[1]")
		want(t, "another account", put(other, wide()), "")
		time.Sleep(Retention + day)
		used := testutil.MustGet(s.cfg.Quotas.Used(t.Context(), account, quota.MetricBytes))(t)
		want(t, "bytes after the retention", used, "0")
	})
}

package usage

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
	"github.com/aureole-cloud/aureole/core/services/usage/price"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// world is a Service on a store whose clock the test sets.
type world struct {
	kv.Store
	*Service
	t   testing.TB
	now time.Time
}

func (w *world) Time() kv.Time { return kv.TrustedTime(w.now) }

func accountOf(instance int) string { return fmt.Sprint(100_000_000_000 + instance/1000) }

// newWorld has instances that run from the beginning of March 2026 on, each with a tag and a volume of 1 GiB.
func newWorld(t testing.TB, instances int) *world {
	store := testutil.MustGet(local.Open(local.Default(t.TempDir())))(t)
	t.Cleanup(func() { testutil.Must(t, store.Close()) })
	w := &world{Store: store, t: t, now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
	declared := table.Join(table.Common(), records.Declaration())
	w.Service = NewService(Config{
		Catalog: price.Catalog{Products: declared.Products, InstanceTypes: []string{"t3.nano"}},
		Ledger: &ledger.Ledger{
			Store: w, Meters: declared.Meters, Limit: func(string) int64 {
				return math.MaxInt64
			}, Logger: slog.Default(),
		},
	})
	var b kv.Batch
	for n := range instances {
		i := records.Instance{ID: fmt.Sprintf("i-%017x", n), Account: accountOf(n), Type: "t3.nano",
			State: records.Running}
		v := records.Volume{ID: fmt.Sprintf("vol-%017x", n), Account: i.Account, SizeGiB: 1, Type: "gp2"}
		b.Put(records.InstanceRow(i.Account, i.ID), records.Schema.Encode(&i))
		b.Put(records.VolumeRow(v.Account, v.ID), records.Schema.Encode(&v))
		tags.Put(&b, i.Account, i.ID, tags.Set{{Key: "Name", Value: i.ID}})
		if n%1000 == 0 || n == instances-1 {
			testutil.MustGet(w.Commit(t.Context(), kv.Control,
				meter.Journal{Store: w, Meters: declared.Meters}.Extend(&b)))(t)
			b = kv.Batch{}
		}
	}
	w.pass(0)
	return w
}

func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	testutil.Must(w.t, w.Maintain(w.t.Context(), w.now))
}

func (w *world) setPrice(from, currency, amount string) error {
	return w.PutPrices(w.t.Context(), fmt.Sprintf(`{from: %s, currency: %s, prices: {AmazonEC2: {"EBS:VolumeUsage*": %s}}}`,
		from, currency, amount))
}

const day = 24 * time.Hour

func TestPartsOfAMonthAddUpToTheWhole(t *testing.T) {
	w := newWorld(t, 3)
	march := wholeMonth(w.now.Unix())
	wantCost := func(want string) {
		t.Helper()
		for _, step := range []int64{ledger.Hour, ledger.Day, Month} {
			var sum decimal.Decimal
			testutil.Must(t, testutil.MustGet(w.Open(t.Context()))(t).ChargesOf(t.Context(), accountOf(0), march, step,
				func(c *Charge) error { sum = sum.Add(c.Cost()); return nil }))
			if sum.String() != want {
				t.Errorf("in steps of %d s, three volumes cost %s, want %s", step, sum, want)
			}
		}
	}
	w.pass(31 * day)
	wantCost("0")
	testutil.Must(t, w.setPrice("2026-03-01", "EUR", "0.1"))
	wantCost("0.3")
	testutil.Must(t, w.setPrice("2026-03-31", "EUR", "1.1"))
	wantCost("0.3967741935") // a day is 0.0322580645 months
	w.pass(time.Hour)
	wantCost("0.3967741935")
}

func TestPricesOfClosedMonthsAndTheCurrencyOfAMonthStay(t *testing.T) {
	w := newWorld(t, 1)
	testutil.Must(t, w.setPrice("2020-01-01", "EUR", "1")) // no month with usage is closed yet
	w.pass(32 * day)
	testutil.Must(t, w.setPrice("2026-05-01", "USD", "1"))
	testutil.Must(t, w.setPrice("2026-05-02", "USD", "1"))
	for want, err := range map[string]error{
		"line 1: 2026-03-31 is in a closed month": w.setPrice("2026-03-31", "EUR", "2"),
		"2020-01-01 is in a closed month":         w.DeletePrices(t.Context(), "2020-01-01"),
		"from EUR to USD on 2026-04-02":           w.setPrice("2026-04-02", "USD", "2"),
		"from EUR to USD on 2026-05-02":           w.DeletePrices(t.Context(), "2026-05-01"),
		"no price list has":                       w.DeletePrices(t.Context(), "2026-06-01"),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
	if lists := testutil.MustGet(w.Open(t.Context()))(t).Lists; len(lists) != 3 {
		t.Errorf("there are %d lists after the refusals, want 3", len(lists))
	}
}

func TestEstimatedChargesHaveTheTotalAndEachService(t *testing.T) {
	w := newWorld(t, 1)
	var sources []string
	deliver := func(_ context.Context, _ string, r *metric.Report) error {
		for _, l := range r.Listings {
			sources = append(sources, fmt.Sprint(l.Namespace, l.Dimensions, l.Names))
		}
		return nil
	}
	w.Recorder = metric.NewRecorder(metric.RecorderConfig{Deliver: deliver})
	w.pass(day)
	testutil.Must(t, w.Estimate(t.Context(), w.now)) // nothing without prices
	testutil.Must(t, w.setPrice("2026-03-01", "EUR", "1"))
	testutil.Must(t, w.Estimate(t.Context(), w.now))
	testutil.Must(t, w.Recorder.Flush(t.Context()))
	want := "[AWS/Billing[{Currency EUR} {ServiceName AmazonEC2}] [EstimatedCharges] AWS/Billing[{Currency EUR}] [EstimatedCharges]]"
	slices.Sort(sources)
	if fmt.Sprint(sources) != want {
		t.Errorf("the metrics are %s, want %s", sources, want)
	}
}

func cpuSeconds(run func()) float64 {
	var before, after syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
	run()
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
	return time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()).Seconds()
}

// BenchmarkUnchangedInstances reports the CPU time of each job for 100,000 instances, on the last day of a month.
func BenchmarkUnchangedInstances(b *testing.B) {
	const instances = 100_000
	var w *world
	b.ReportMetric(cpuSeconds(func() { w = newWorld(b, instances) }), "s/launch")
	testutil.Must(b, w.setPrice("2026-03-01", "EUR", "0.1"))
	b.ReportMetric(cpuSeconds(func() { w.pass(30*day + time.Hour) }), "s/daily-work")
	b.ReportMetric(cpuSeconds(func() {
		for range 60 {
			w.pass(time.Minute)
		}
	}), "s/hour")
	b.ReportMetric(cpuSeconds(func() { testutil.Must(b, w.Estimate(b.Context(), w.now)) }), "s/estimate")
	for n := 0; n < instances; n += 1000 { // gives the accounts their names
		testutil.Must(b, w.put(b.Context(), deletedPrefix+accountOf(n), deletedAccount{"name", w.now.Unix()}))
	}
	book := testutil.MustGet(w.Open(b.Context()))(b)
	b.ReportMetric(cpuSeconds(func() {
		testutil.Must(b, book.writeFOCUS(b.Context(), io.Discard, w.now.Unix()))
	}), "s/export")
	b.ReportMetric(cpuSeconds(func() { w.pass(day) }), "s/closing")
}

package metric

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const account, other = "111111111111", "222222222222"

func openStore(t testing.TB, fs vfs.FS, series int64) *Store {
	return openWithLimits(t, fs, quota.Limits{quota.MetricSeries: series})
}

func openWithLimits(t testing.TB, fs vfs.FS, limits quota.Limits) *Store {
	store := localtest.OpenShards(t, fs, 3)
	c := quota.Config{Store: store, Defaults: limits}
	quotas := testutil.MustGet(quota.Open(t.Context(), c))(t)
	t.Cleanup(func() { quotas.Close() })
	return NewStore(Config{Store: store, Shards: 3, Quotas: quotas})
}

func datum(name string, x float64, ago time.Duration) Datum {
	return Datum{Value: One(name, "None", x), Time: time.Now().Add(-ago)}
}

// sums returns the sums of a metric's periods in the last 20 days.
func (s *Store) sums(t testing.TB, source Source, name string, period int) (all []float64) {
	t.Helper()
	q := Stat{Namespace: source.Namespace, Name: name, Dimensions: source.Dimensions, Statistic: "Sum", Period: period}
	start := time.Now().Add(-20 * day).Truncate(day).Unix()
	for _, p := range testutil.MustGet(s.Read(t.Context(), source.Account, &q, start, math.MaxInt32))(t) {
		all = append(all, p.Data.Sum)
	}
	return all
}

func (s *Store) rows(t testing.TB, prefix string) int64 {
	return testutil.MustGet(kv.CountRows(t.Context(), s.cfg.Store, below([]byte(prefix))))(t)
}

func (s *Store) recorder(node string, deliver Deliver) *Recorder {
	return NewRecorder(RecorderConfig{Node: node, Store: s.cfg.Store, Deliver: deliver,
		Logger: slog.New(slog.DiscardHandler)})
}

func want(t testing.TB, what string, got any, wanted string) {
	t.Helper()
	if fmt.Sprint(got) != wanted {
		t.Errorf("%s: got %v, want %s", what, got, wanted)
	}
}

func TestConcurrentPutsAddUpAndSurviveAPowerCut(t *testing.T) {
	fs, one := vfs.NewCrashableMem(), datum("m", 1, 0)
	s := openStore(t, fs, 1)
	var writers sync.WaitGroup
	for range 16 {
		writers.Go(func() {
			for range 20 {
				if err := s.Put(t.Context(), account, "App", []Datum{one, one}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	s = openStore(t, fs.CrashClone(vfs.CrashCloneCfg{}), 1)
	want(t, "the sum", s.sums(t, Source{account, "App", nil}, "m", 60), "[640]")
	want(t, "the sum of another account", s.sums(t, Source{other, "App", nil}, "m", 60), "[]")
}

func TestRecordsOfSeveralNodesCountOnceDespiteFailedDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, calls := openStore(t, vfs.NewMem(), 0), 0
		flaky := func(ctx context.Context, node string, r *Report) error {
			switch calls++; calls {
			case 1:
				return kv.ErrUnavailable
			case 2:
				return errors.Join(s.Accept(ctx, node, r), kv.ErrUnknownOutcome)
			}
			return s.Accept(ctx, node, r)
		}
		source := SourceOf(account, "AWS/EC2", "InstanceId", "i-1")
		for x, r := range map[float64]*Recorder{1: s.recorder("a", flaky), 10: s.recorder("b", s.Accept)} {
			r.Collect(func(_ context.Context, minute time.Time) { r.Record(source, minute, One("m", "None", x)) })
			go r.Run(t.Context())
		}
		time.Sleep(day + time.Hour + Delay) // listings last for a day at most
		want(t, "sums by day", s.sums(t, source, "m", 86400), fmt.Sprint([]int{11 * 1440, 11 * 60}))
	})
}

func TestRowsOfAMinuteDoNotGrowWithItsSources(t *testing.T) {
	s := openStore(t, vfs.NewMem(), 0)
	source := func(n int) Source { return SourceOf(account, "AWS/EC2", "InstanceId", fmt.Sprint("i-", n)) }
	for _, node := range []string{"a", "b"} {
		r, now := s.recorder(node, s.Accept), time.Now()
		for n := range 700 {
			r.Record(source(n), now, One("x", "None", 1), One(node, "None", float64(n)))
		}
		testutil.Must(t, r.Flush(t.Context()))
	}
	want(t, "blocks", s.rows(t, string(blockRows)), fmt.Sprint(2*lanes))
	want(t, "one source", s.sums(t, source(321), "b", 60), "[321]")
	count := func(account string, f Filter) int {
		seen := map[string]bool{}
		for token := ""; ; {
			page, next, err := s.List(t.Context(), account, f, token)
			testutil.Must(t, err)
			for _, m := range page {
				want(t, "listed before", seen[fmt.Sprint(m)], "false")
				seen[fmt.Sprint(m)] = true
			}
			token = next
			if next == "" {
				return len(seen)
			}
		}
	}
	want(t, "all metrics", count(account, Filter{}), "2100")
	want(t, "by name", count(account, Filter{Namespace: "AWS/EC2", Name: "x"}), "700")
	want(t, "by dimension", count(account, Filter{Dimensions: source(5).Dimensions, Recent: true}), "3")
	want(t, "of another account", count(other, Filter{}), "0")
	_, token, _ := s.List(t.Context(), account, Filter{}, "")
	_, _, err := s.List(t.Context(), other, Filter{}, token)
	want(t, "the token of another account", errs.ReasonOf(err), string(InvalidValue))
}

func TestPercentilesOfMergedDistributionsAreClose(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	var all Distribution
	var samples []float64
	for range 20 {
		var part Distribution
		for range 1000 {
			samples = append(samples, math.Pow(30_000, random.Float64())/1000)
			part.Add(samples[len(samples)-1], 1)
		}
		all.Merge((&decoder{rest: part.appendTo(nil)}).distribution())
	}
	slices.Sort(samples)
	for percent := 1; percent <= 100; percent++ {
		got, _ := all.Statistic(fmt.Sprint("p", percent))
		if exact := samples[percent*200-1]; math.Abs(got/exact-1) > 0.016 {
			t.Errorf("p%d is %v, want %v within 1.6 %%", percent, got, exact)
		}
	}
	all.Merge(Distribution{Count: 2, Sum: 3, Min: 1, Max: 2})
	_, ok := all.Statistic("p50")
	want(t, "a percentile of a set of statistics", ok, "false")
}

func FuzzBlock(f *testing.F) {
	var b blockBuilder
	v := One("m", "None", 1)
	v.Data.Add(2, 3)
	b.add(hash{}, []Value{v, v})
	f.Add(b.encode())
	f.Fuzz(func(_ *testing.T, data []byte) {
		var sum Distribution
		_ = searchBlock(data, hash{}, "m", func(_ string, d Distribution) { sum.Merge(d) })
	})
}

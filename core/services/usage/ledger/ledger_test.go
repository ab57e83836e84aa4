package ledger_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

type (
	rows = map[string]*meter.Reading
	cell struct {
		meter.Resource
		usageType string
		start     int64
	}
)

// model adds up what is in use whenever time passes.
type model struct {
	rows   rows
	stored map[meter.Resource]int64
	tags   map[meter.Resource]string
	hours  map[cell]int64
	tagsOn map[cell]string // by day, without a usage type
}

func (m *model) pass(from, to int64) {
	for from < to {
		start := from - from%hour
		seconds := min(to, start+hour) - from
		for _, r := range m.rows {
			if r != nil && r.Levels != nil && m.rows["row."+r.Host] == nil {
				m.hours[cell{r.Resource, r.Levels[0].Type, start}] += seconds * r.Levels[0].N
			}
		}
		for r, n := range m.stored {
			m.hours[cell{r, "bytes", start}] += seconds * n
		}
		for r, set := range m.tags {
			m.tagsOn[cell{r, "", ledger.DayOf(from)}] = set
		}
		from += seconds
	}
}

// compare checks the periods of one length between two times of a month.
func (m *model) compare(w *world, account string, from, to, step int64) {
	want := map[cell]int64{}
	for c, n := range m.hours {
		if from <= c.start && c.start < to && n != 0 && (account == "" || c.Account == account) {
			c.start -= c.start % step
			want[c] += n
		}
	}
	var cuts []int64
	for at := from; at <= to; at += step {
		cuts = append(cuts, at)
	}
	w.read(account, cuts, func(u *ledger.Usage, n *big.Int) {
		c, set := cell{u.Resource, u.Type, u.Start}, m.tagsOn[cell{u.Resource, "", ledger.DayOf(u.Start)}]
		if n.Int64() != want[c] || u.Tags != set {
			w.t.Fatalf("%v has %d with the tags %s, want %d with %s", c, n, u.Tags, want[c], set)
		}
		delete(want, c)
	})
	if len(want) > 0 {
		w.t.Fatalf("the ledger lacks %v", want)
	}
}

func TestUsageEqualsAModelWhateverCommitsFailOrOverlap(t *testing.T) {
	for round := range uint64(testutil.Size(4, 100)) {
		random, w := rand.New(rand.NewPCG(testutil.Seed(t, 1), round)), newWorld(t)
		m := model{rows{}, map[meter.Resource]int64{}, map[meter.Resource]string{}, map[cell]int64{}, map[cell]string{}}
		tally := meter.Tally{Store: w}
		deliver := func(ctx context.Context, all []meter.Record) error { return w.ledger.Accept(ctx, "node", all) }
		for w.faults = random; w.now < april+20*day; {
			account, n := []string{alice, bob}[random.IntN(2)], random.IntN(3)
			r, host := meter.EC2(account, fmt.Sprint("i-", n)), fmt.Sprint("host", random.IntN(2))
			key, change := "row."+account+r.ID, rows{}
			switch random.IntN(9) {
			case 0, 1:
				change[key] = &meter.Reading{Resource: r, Host: host, Tags: fmt.Sprintf(`{"k":"%d"}`, random.IntN(2))}
				change[key].Add(fmt.Sprint("box", random.IntN(2)), 1+random.Int64N(3))
				m.tags[r] = change[key].Tags
			case 2:
				change[key] = nil
			case 3:
				change["row."+host] = nil
				if m.rows["row."+host] == nil {
					change["row."+host] = &meter.Reading{Host: host}
				}
			case 4, 5:
				r.Service = "s3"
				delta := random.Int64N(1<<30) - m.stored[r]
				m.stored[r] += delta
				w.addDelta(kv.Shard(1+random.IntN(3)), r, delta)
			case 6:
				r.ID = ""
				tally.Add(r, "calls", 7)
				m.hours[cell{r, "calls", w.now - w.now%hour}] += 7
				for tally.Flush(t.Context(), deliver) != nil {
					_ = w.ledger.Collect(t.Context()) // between a delivery and its repetition
				}
			default:
				_ = w.ledger.Maintain(t.Context(), w.now, 2)
			}
			maps.Copy(m.rows, change)
			if len(change) > 0 {
				w.set(change)
			}
			next := w.now + 1 + random.Int64N([]int64{2, 100, hour, 3 * hour}[random.IntN(4)])
			if random.IntN(80) == 0 {
				next = ledger.DayOf(next) + (1+random.Int64N(3))*day
			}
			m.pass(w.now, next)
			w.now = next
		}
		w.faults = nil
		w.maintainAt(w.now)
		m.compare(w, "", march, april, day)
		m.compare(w, alice, april, april+30*day, day)
		m.compare(w, bob, ledger.DayOf(w.now)-ledger.HourlyFor, april+30*day, hour)
	}
}

func TestChangesApplyInTheOrderOfTheirCommitsAndNotOfTheirClocks(t *testing.T) {
	w := newWorld(t)
	w.set(rows{"row.a": running("a")})
	w.now -= 30
	w.set(rows{"row.a": nil})
	w.now += hour
	testutil.Must(t, w.ledger.Collect(t.Context()))
	w.wantMonth(march)
}

func TestClosedMonthNeverChangesUntilItExpires(t *testing.T) {
	w, bucket := newWorld(t), meter.Resource{Account: alice, Service: "s3", ID: "b"}
	w.now = april - 100
	w.set(rows{"row.a": running("a")})
	w.maintainAt(april + hour)
	w.now = april - 50 // a node with a wrong clock
	w.set(rows{"row.a": nil})
	w.addDelta(2, bucket, 1)
	late := []meter.Amount{{Resource: meter.EC2(alice, "a"), Type: "calls", N: 5, At: w.now}}
	testutil.Must(t, w.ledger.Accept(t.Context(), "node", []meter.Record{{Counts: late}}))
	w.maintainAt(april + 2*hour)
	w.wantMonth(april, "a calls 5", "b bytes 7200")
	w.maintainAt(ledger.MonthOf(april, 2))
	w.wantMonth(march, "a box 100")
	w.maintainAt(w.now + hour)
	w.wantMonth(march)
	testutil.Must(t, w.ledger.Read(t.Context(), ledger.Head{Through: april, Closed: april}, "", []int64{march, april},
		func(u *ledger.Usage) error { return fmt.Errorf("the expired month still has %+v", u) }))
}

func TestOldHoursAreFoldedIntoTheirDay(t *testing.T) {
	w, bucket := newWorld(t), meter.Resource{Account: alice, Service: "s3", ID: "b"}
	for _, delta := range []int64{1, 1, -2} {
		w.addDelta(1, bucket, delta)
		w.now += hour
	}
	for days, want := range []string{14: "[3600 7200]", 15: "[10800]"} {
		w.maintainAt(march + int64(days)*day + 9*hour)
		var got []*big.Int
		w.read("", []int64{march, march + 3*hour, april}, func(_ *ledger.Usage, n *big.Int) { got = append(got, n) })
		if want != "" && fmt.Sprint(got) != want {
			t.Errorf("after %d days the hours have %v, want %s", days, got, want)
		}
	}
}

func TestAnExabyteDoesNotOverflow(t *testing.T) {
	w := newWorld(t)
	w.addDelta(1, meter.Resource{Account: alice, Service: "s3", ID: "b"}, 1e18)
	w.maintainAt(april + 20*day)
	w.wantMonth(march, "b bytes 2671200000000000000000000")
}

func TestTagsInTheirOwnRowOutlastTheResourceButNotTheirRemoval(t *testing.T) {
	w := newWorld(t)
	for _, id := range []string{"a", "b"} {
		w.set(rows{"row." + id: running(id), tags.RowPrefix + id: {Resource: meter.EC2(alice, id), Tags: `{"k":""}`}})
	}
	w.now = march + day + 10
	w.set(rows{"row.a": nil, tags.RowPrefix + "a": nil, tags.RowPrefix + "b": nil})
	w.maintainAt(w.now + 5)
	w.wantMonth(march, `a{"k":""} box 79210`, `b{"k":""} box 79200`, "b box 15")
}

func TestUsageBeyondTheQuotaCountsForTheAccountAsAWhole(t *testing.T) {
	w := newWorld(t)
	w.limit = 300
	for _, id := range []string{"a", "b", "c"} {
		w.set(rows{"row." + id: running(id)})
		w.now += 10
		w.set(rows{"row." + id: nil})
	}
	w.maintainAt(w.now)
	w.wantMonth(march, " box 20", "a box 10")
}

func TestSurveyFindsWhatNoJournalHasSeen(t *testing.T) {
	w, bucket := newWorld(t), meter.Resource{Account: alice, Service: "s3", ID: "b"}
	total, counted := int64(10), 0
	w.ledger.Stocks = map[string]meter.Locate{"s3": func(_ context.Context, r meter.Resource) (*meter.Stock, error) {
		if r != bucket || total == 0 {
			return nil, nil
		}
		return &meter.Stock{
			Shard: 2, Type: "bytes", Total: func(kv.View) (int64, error) { return total, nil },
			Count: func(_ context.Context, _ kv.View, _ []byte, _ time.Time, to map[string]int64) ([]byte, error) {
				to["cold"], counted = 3, counted+1
				return nil, nil
			},
		}, nil
	}}
	w.commit(kv.Control, batchOf(rows{"row.a": running("a"), "row.b": {Resource: bucket}}))
	w.addDelta(2, bucket, 2) // part of the total, and still waiting
	w.maintainAt(w.now)
	w.now, total = w.now+day, 11
	w.addDelta(2, bucket, 1)
	w.maintainAt(w.now)
	w.commit(kv.Control, batchOf(rows{"row.a": nil, "row.b": nil}))
	total = 0
	w.maintainAt(w.now + day)
	w.maintainAt(w.now + day)
	w.wantMonth(march, fmt.Sprint("a box ", 2*day), fmt.Sprint("b bytes ", 7*day+8*day), fmt.Sprint("b cold ", 6*day))
	if counted != 1 {
		t.Errorf("the rows of the bucket were counted %d times, want once", counted)
	}
}

func TestReadSpansPages(t *testing.T) {
	w, all := newWorld(t), rows{}
	for n := range 4500 {
		all[fmt.Sprint("row.", n)] = running(fmt.Sprint(n))
	}
	w.commit(kv.Control, batchOf(all))
	w.maintainAt(april - 1)
	for _, now := range []int64{april, april + hour} { // from states, then from sheets
		w.maintainAt(now)
		var seconds int64
		w.read(alice, []int64{march, april}, func(_ *ledger.Usage, n *big.Int) { seconds += n.Int64() })
		if seconds != 4500 {
			t.Errorf("4,500 resources have %d seconds, want one each", seconds)
		}
	}
}

func TestUsageOfTheFutureStopsTheLedgerUntilItIsRewound(t *testing.T) {
	w := newWorld(t)
	w.set(rows{"row.a": running("a")})
	w.maintainAt(april + 5*day)
	if testutil.MustGet(w.ledger.Rewind(t.Context()))(t) {
		t.Error("a ledger that is not ahead was rewound")
	}
	w.now = march + 3*day
	if err := w.ledger.Collect(t.Context()); !errors.Is(err, ledger.ErrAhead) {
		t.Fatalf("Collect after the clock went back = %v, want ErrAhead", err)
	}
	testutil.MustGet(w.ledger.Rewind(t.Context()))(t)
	w.maintainAt(w.now + 2*hour)
	w.wantMonth(march, fmt.Sprint("a box ", 3*day))
}

func TestNewResourceDoesNotPayForAStopOfUnknownLength(t *testing.T) {
	w := newWorld(t)
	w.now, w.lag = march+10*day, 9*24*time.Hour
	w.set(rows{"row.a": running("a")})
	w.addDelta(1, meter.EC2(alice, "b"), 2)
	w.lag = 0
	w.maintainAt(w.now + 5)
	w.wantMonth(march, "a box 5", "b bytes 10")
}

func TestOldBucketThatIsDeletedDuringTheFirstSurveyGetsNoCredit(t *testing.T) {
	w, bucket, deleted := newWorld(t), meter.Resource{Account: alice, Service: "s3", ID: "b"}, false
	w.ledger.Stocks = map[string]meter.Locate{"s3": func(context.Context, meter.Resource) (*meter.Stock, error) {
		if !deleted {
			w.now, deleted = w.now+3, true
			w.addDelta(2, bucket, -100)
		}
		return nil, nil
	}}
	w.commit(kv.Control, batchOf(rows{"row.b": {Resource: bucket}}))
	w.maintainAt(w.now)
	w.maintainAt(w.now + hour)
	w.wantMonth(march, "b bytes 300")
}

func TestDamagedRowDoesNotStopTheDailyWork(t *testing.T) {
	w, b := newWorld(t), batchOf(rows{"row.b": running("b")})
	b.Put([]byte("row.a"), []byte("damaged"))
	w.commit(kv.Control, b)
	w.maintainAt(april - 7)
	w.maintainAt(april + hour)
	w.wantMonth(march, "b box 7")
}

package logstore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

var (
	group  = GroupID{"111122223333", 1}
	plain  = Cipher{Seal: same, Open: same}
	always = Range{To: Position{Time: EndOfTime}}
)

func same(b []byte) ([]byte, error) { return b, nil }

func newStore(t *testing.T, streams ...string) *Store {
	index := localtest.OpenShards(t, vfs.NewMem(), 2)
	s := New(index, index.Shards(), nil)
	for _, name := range streams {
		testutil.Must(t, s.CreateStream(t.Context(), group, name))
	}
	return s
}

func (s *Store) put(t *testing.T, stream string, at int64, text string) {
	_, err := s.Append(t.Context(), group, plain, stream, []Event{{Position: Position{Time: at}, Message: text}})
	if err != nil {
		t.Error(err)
	}
}

func (s *Store) rows(t *testing.T, kind string) (n int) {
	testutil.Must(t, s.view(t.Context(), group.Account, func(v kv.View) error {
		return scan(v, below(group.key(kind)), false, func(kv.Iterator) (bool, error) { n++; return true, nil })
	}))
	return n
}

func (s *Store) times(t *testing.T, q Query) (all []int64) {
	for {
		page := testutil.MustGet(s.Read(t.Context(), group, plain, q))(t)
		all = append(all, opt.Map(page.Events, func(e Event) int64 { return e.Time })...)
		switch {
		case page.Rest == nil:
			return all
		case q.Backward:
			q.To = *page.Rest
		default:
			q.From = *page.Rest
		}
	}
}

func TestSmallBatchesAreMergedAndCompressed(t *testing.T) {
	s, sent := newStore(t, "a"), 0
	for at := hour; at < 4*hour; at += 5000 {
		text := fmt.Sprintf(`10.0.0.%d "GET /items/%d HTTP/1.1" 200 "Mozilla/5.0 (X11; Linux x86_64)"`, at%251, at%997)
		s.put(t, "a", at, text)
		sent += len(text)
	}
	chunks, stored := s.rows(t, dataRows), testutil.MustGet(s.Stored(t.Context(), group))(t)
	t.Logf("2,160 batches with %d bytes take %d chunks with %d bytes", sent, chunks, stored)
	if chunks > 2+maxTail || int(stored) > sent/4 || len(s.times(t, Query{Range: always, Limit: 999})) != 2160 {
		t.Error("want all events in a chunk for each hour and a tail, in a quarter of the bytes")
	}
}

func TestPagesAreSortedAndCompleteAfterConcurrentWrites(t *testing.T) {
	ctx, s, random := t.Context(), newStore(t, "a", "b", "gone"), rand.New(rand.NewPCG(1, 2))
	var writers sync.WaitGroup
	var all []int64
	moment := func() int64 { return hour + random.Int64N(40)*hour/8 }
	for _, name := range []string{"a", "a", "b", "gone"} {
		times := opt.Map(make([]int, 100), func(int) int64 { return moment() })
		if name != "gone" {
			all = append(all, times...)
		}
		writers.Go(func() {
			for i, at := range times {
				s.put(t, name, at, strings.Repeat("x", i*i*3))
			}
		})
	}
	writers.Wait()
	testutil.MustGet(s.DeleteStream(ctx, group, "gone", testutil.MustGet(s.Stream(ctx, group, "gone"))(t).Number))(t)
	testutil.MustGet(s.Expire(ctx, group, 2*hour))(t)
	slices.Sort(all)
	for i := range 60 {
		q := Query{Range: Range{Position{Time: moment()}, Position{Time: moment()}}, Limit: 3 + i*i, Backward: i%2 == 0}
		want := slices.DeleteFunc(slices.Clone(all),
			func(at int64) bool { return at < max(q.From.Time, 2*hour) || at >= q.To.Time })
		if q.Backward {
			slices.Reverse(want)
		}
		if got := s.times(t, q); !slices.Equal(got, want) {
			t.Fatalf("%+v gives the times %v, want %v", q, got, want)
		}
	}
	for done := false; !done; {
		done = testutil.MustGet(s.DeleteGroup(ctx, group))(t)
	}
	if rows, used := s.rows(t, ""), testutil.MustGet(s.Used(ctx, group.Account))(t); rows != 0 || used != 0 {
		t.Errorf("the deleted group has %d rows and counts %d bytes", rows, used)
	}
}

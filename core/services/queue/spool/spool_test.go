package spool

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
	"github.com/aureole-cloud/aureole/storage/kv/mysql/indextest"
)

var suite indextest.Suite

func TestMain(m *testing.M) {
	suite.M = m
	os.Exit(suite.Run())
}

type fixture struct {
	*Store
	t    *testing.T
	spec Spec
}

func newFixture(t *testing.T, fifo bool) fixture {
	db := suite.Store(t, localtest.OpenShards(t, vfs.NewMem(), 2))
	return fixture{&Store{KV: db, Shards: 2}, t, Spec{ID: NewID(Queues, "111111111111"), ARN: "a", FIFO: fifo}}
}

func (f fixture) do(r Request) *Response {
	f.t.Helper()
	r.Spec = f.spec
	return testutil.MustGet(f.Do(f.t.Context(), &r))(f.t)
}

// send sends words. The first letter of each is its group.
func (f fixture) send(words string) {
	for word := range strings.FieldsSeq(words) {
		m := Outgoing{Body: []byte(word), Group: word[:1], Key: word}
		f.do(Request{Send: &Send{Limit: 1 << 30, Messages: []Outgoing{m}}})
	}
}

func (f fixture) expect(r Receive, want string) []Message {
	f.t.Helper()
	var words []string
	got := f.do(Request{Receive: &r}).Messages
	for _, m := range got {
		words = append(words, string(m.Body))
	}
	if strings.Join(words, " ") != want {
		f.t.Fatalf("received %q, want %q", words, want)
	}
	return got
}

func TestGroupWaitsForItsMessageInFlight(t *testing.T) {
	f, ten := newFixture(t, true), Receive{Max: 10, Hide: time.Hour}
	f.send("a1 a2 a1 b1 a3")
	first := f.expect(Receive{Max: 1, Hide: time.Hour, Attempt: "x"}, "a1")
	f.expect(Receive{Max: 1, Hide: time.Hour, Attempt: "x"}, "a1")
	f.expect(ten, "b1")
	f.expect(ten, "")
	f.do(Request{Change: []Change{{Receipt: first[0].Receipt, Delete: true}}})
	f.expect(ten, "a2 a3")
}

func TestDeadLettersGoAndReturn(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		f := newFixture(t, fifo)
		dead := f
		dead.spec.ID, dead.spec.ARN = NewID(Queues, "111111111111"), "dead"
		f.send("a1")
		for _, want := range []string{"a1", "a1", ""} {
			f.expect(Receive{Max: 1, DeadLetters: &dead.spec, MaxReceives: 2}, want)
		}
		dead.do(Request{Move: &Move{Max: 10, To: map[string]Spec{"a": f.spec}}})
		dead.expect(Receive{Max: 1}, "")
		f.expect(Receive{Max: 1}, "a1")
	}
}

func TestExpiryGivesBytesBack(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		f := newFixture(t, fifo)
		send := Request{Send: &Send{Limit: 1000, Messages: []Outgoing{{Body: []byte("x"), Group: "a"}}}}
		if first, second := f.do(send).Full, f.do(send).Full; first || !second {
			t.Fatalf("full: %v and %v, want only the second", first, second)
		}
		f.expect(Receive{Max: 1, Hide: time.Hour}, "x")
		f.spec.Retention = time.Millisecond
		time.Sleep(5 * time.Millisecond)
		if depth := f.do(Request{Sweep: true}).Depth; depth.Total() != 0 || f.do(send).Full {
			t.Errorf("after the retention, the depth is %+v or the account is full", depth)
		}
	}
}

// Two nodes can both take themselves for the worker of a shard.
func TestTwoStoresDeliverEachMessageOnce(t *testing.T) {
	f := newFixture(t, false)
	stores := []*Store{f.Store, {KV: f.KV, Shards: 2}}
	var clients errgroup.Group
	var seen sync.Map
	for i := range 200 {
		clients.Go(func() error {
			send := &Send{Limit: 1 << 30, Messages: []Outgoing{{Body: fmt.Append(nil, i)}}}
			if _, err := stores[i%2].Do(t.Context(), &Request{Spec: f.spec, Send: send}); err != nil {
				return err
			}
			out, err := stores[i/2%2].Do(t.Context(),
				&Request{Spec: f.spec, Receive: &Receive{Max: 1, Hide: time.Hour}})
			if err != nil || len(out.Messages) != 1 {
				return cmp.Or(err, errors.New("a receive found nothing"))
			}
			if _, again := seen.LoadOrStore(string(out.Messages[0].Body), true); again {
				return fmt.Errorf("%s came twice", out.Messages[0].Body)
			}
			return nil
		})
	}
	testutil.Must(t, clients.Wait())
}

func TestSpoolIsDroppedOnAFullDisk(t *testing.T) {
	f := newFixture(t, false)
	f.send("a1")
	tight := localtest.NewLowSpace(t, f.KV)
	tight.Short.Store(true)
	f.KV = tight
	f.do(Request{Drop: true})
}

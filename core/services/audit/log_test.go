package audit_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/services/audit"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// all returns the records that a query finds, page by page.
func all(t *testing.T, lookup func(context.Context, audit.Query) (audit.Page, error), q audit.Query) []*audit.Record {
	t.Helper()
	var records []*audit.Record
	for q.Limit = cmp.Or(q.Limit, 50); ; {
		page := testutil.MustGet(lookup(t.Context(), q))(t)
		for _, e := range page.Entries {
			r, _ := e.Record()
			records = append(records, r)
		}
		q.Before = page.Next
		if page.Next == "" {
			return records
		}
	}
}

// store is a bucket that keeps the names of the delivered calls by their request IDs.
type store struct {
	err   error
	mu    sync.Mutex
	names map[string]string
}

func (s *store) put(_ context.Context, _ string, body []byte) error {
	if s.err != nil {
		return s.err
	}
	var object struct{ Records []audit.Record }
	r, err := gzip.NewReader(bytes.NewReader(body))
	if err == nil {
		err = json.NewDecoder(r).Decode(&object)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range object.Records {
		s.names[r.RequestID] = r.Name
	}
	return err
}

func TestLogKeepsTheNewestRecordsWithinItsSize(t *testing.T) {
	const size, count = 32 << 10, 300
	dir := t.TempDir()
	l := testutil.MustGet(audit.Open(dir, size, nil))(t)
	for i := range count {
		testutil.Must(t, l.Append(t.Context(), &audit.Record{Account: "1", RequestID: strconv.Itoa(i)}))
	}
	testutil.Must(t, l.Close())
	files := testutil.MustGet(filepath.Glob(filepath.Join(dir, "1", "*")))(t)
	total := 0
	for _, name := range files { // as if a power cut had torn the last line of each
		data := testutil.MustGet(os.ReadFile(name))(t)
		testutil.Must(t, os.WriteFile(name, append(data, `{"recipientAccountId":"1","eve`...), 0o600))
		total += len(data)
	}
	if total > size+500 || total < size/2 {
		t.Errorf("%d bytes in files", total)
	}
	l = testutil.MustGet(audit.Open(dir, size, nil))(t)
	defer l.Close()
	testutil.Must(t, l.Append(t.Context(), &audit.Record{Account: "1", RequestID: strconv.Itoa(count)}))
	testutil.Must(t,
		l.Append(t.Context(), &audit.Record{Account: "2", Request: map[string]string{"recipientAccountId": "1"}}))
	want := count
	for _, r := range all(t, l.Lookup, audit.Query{Account: "1", Limit: 7}) {
		if r.RequestID != strconv.Itoa(want) {
			t.Fatalf("record %q, want %d", r.RequestID, want)
		}
		want--
	}
	if count-want < 50 {
		t.Errorf("only %d records are left", count-want)
	}
}

func TestDeliveryResumesWhereItFailed(t *testing.T) {
	dir := t.TempDir()
	var keys, deliveries []string
	for i, result := range []error{nil, io.ErrClosedPipe, nil} {
		bucket := store{names: map[string]string{}}
		l := testutil.MustGet(audit.Open(dir, 1<<20, func(ctx context.Context, key string, body []byte) error {
			keys = append(keys, key)
			return cmp.Or(bucket.put(ctx, key, body), result)
		}))(t)
		testutil.Must(t, l.Append(t.Context(), &audit.Record{Account: "1", RequestID: strconv.Itoa(i)}))
		if err := l.Deliver(t.Context()); !errors.Is(err, result) {
			t.Errorf("delivery %d returned %v, want %v", i, err, result)
		}
		deliveries = append(deliveries, strings.Join(slices.Sorted(maps.Keys(bucket.names)), "+"))
		testutil.Must(t, l.Close())
	}
	if got := strings.Join(deliveries, " "); got != "0 1 1+2" || keys[0] == keys[1] || keys[1] != keys[2] {
		t.Errorf("delivered the records %s as %q, want 0, then 1, and then 1 and 2 under the same key", got, keys)
	}
}

func TestFilesOfEarlierVersionsAreSearchedAndDeliveredOnce(t *testing.T) {
	dir := t.TempDir()
	line := func(n int) string {
		return fmt.Sprintf(`{"eventTime":"2026-01-02T03:04:0%dZ","requestID":"%d","eventID":"%s",`+
			`"recipientAccountId":"1"}`+"\n", n, n, uuid.NewString())
	}
	testutil.Must(t, os.Mkdir(filepath.Join(dir, "1"), 0o700))
	for name, text := range map[string]string{
		"0000000000007.jsonl": line(1), "0000000000008.jsonl": line(2) + line(3),
		"delivered": fmt.Sprintf(`{"File":8,"Offset":%d}`, len(line(2))),
	} {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, "1", name), []byte(text), 0o600))
	}
	for run, want := range []string{"3", ""} {
		bucket := store{names: map[string]string{}}
		l := testutil.MustGet(audit.Open(dir, 1<<20, bucket.put))(t)
		testutil.Must(t, l.Deliver(t.Context()))
		if got := strings.Join(slices.Sorted(maps.Keys(bucket.names)), " "); got != want {
			t.Errorf("run %d delivered the records %q, want %q", run, got, want)
		}
		found := all(t, l.Lookup, audit.Query{Account: "1", Limit: 1})
		if len(found) != 3 || found[0].RequestID != "3" || found[2].RequestID != "1" {
			t.Errorf("run %d found %v, want the records 3, 2 and 1", run, found)
		}
		testutil.Must(t, l.Close())
	}
}

// flood appends n records like r from several goroutines.
func flood(t *testing.T, l *audit.Log, r audit.Record, n int) {
	var callers sync.WaitGroup
	for caller := range 4 {
		callers.Go(func() {
			for i := caller; i < n; i += 4 {
				r := r
				r.RequestID, r.Request = fmt.Sprint(r.Name, i), strings.Repeat("<", 1000)
				if err := l.Append(t.Context(), &r); err != nil {
					t.Error(err)
				}
			}
		})
	}
	callers.Wait()
}

func TestFloodDoesNotPushOutTheRecordsOfOthers(t *testing.T) {
	for name, r := range map[string]audit.Record{
		"changes by another caller":        {Caller: "eve"},
		"refused calls by the same caller": {Caller: "ann", ErrorCode: "AccessDenied"},
		"reads by the same caller":         {Caller: "ann", ReadOnly: true},
	} {
		l := testutil.MustGet(audit.Open(t.TempDir(), 64<<10, nil))(t)
		flood(t, l, audit.Record{Account: "1", Caller: "ann", Name: "Evidence"}, 12)
		r.Account, r.Name = "1", "Flood"
		flood(t, l, r, 200)
		evidence := all(t, l.Lookup, audit.Query{Account: "1", Key: "EventName", Value: "Evidence"})
		left := len(all(t, l.Lookup, audit.Query{Account: "1"}))
		if s := l.Stats(); len(evidence) != 12 || s.Removed != int64(212-left) || s.Used > 66<<10 {
			t.Errorf("after %s, %d of 12 earlier records and %d of all 212 are left, with %+v; "+
				"want all 12, and every removed record counted", name, len(evidence), left, s)
		}
		testutil.Must(t, l.Close())
	}
}

func TestRecordsAreDeliveredBeforeTheyAreRemoved(t *testing.T) {
	const size = 64 << 10
	bucket := store{names: map[string]string{}}
	l := testutil.MustGet(audit.Open(t.TempDir(), size, bucket.put))(t)
	defer l.Close()
	flood(t, l, audit.Record{Account: "1", Name: "A"}, 400)
	testutil.Must(t, l.Deliver(t.Context()))
	if s := l.Stats(); len(bucket.names) != 400 || s.Removed != 0 || s.Undelivered != 0 {
		t.Errorf("%d of 400 records were delivered, with %+v; want all, and no losses", len(bucket.names), s)
	}

	bucket.err = io.ErrClosedPipe
	flood(t, l, audit.Record{Account: "1", Name: "B"}, 400)
	full := l.Stats()
	bucket.err = nil
	testutil.Must(t, l.Deliver(t.Context()))
	if lost := 800 - len(bucket.names); full.Removed != int64(lost) || full.Used > 2*size+2000 ||
		full.Undelivered < size {
		t.Errorf("without a bucket %d records were lost, with %+v; want them counted, and a log of twice its size",
			lost, full)
	}
}

// nodes are the nodes of a cluster. The first asks the others.
type nodes []func(context.Context, []byte) ([]byte, error)

func (n *nodes) ServeAudit(serve func(context.Context, []byte) ([]byte, error)) {
	*n = append(*n, serve)
}

func (n *nodes) QueryAuditLogs(ctx context.Context, request []byte, accept func([]byte) error) (missing int) {
	for _, serve := range (*n)[1:] {
		if response, err := serve(ctx, request); err != nil || accept(response) != nil {
			missing++
		}
	}
	return missing
}

func TestSearchMergesTheLogsOfAllNodesInOrder(t *testing.T) {
	var cluster nodes
	var logs []*audit.Log
	var searches []*audit.Search
	for range 3 {
		l := testutil.MustGet(audit.Open(t.TempDir(), 64<<20, nil))(t)
		defer l.Close()
		logs, searches = append(logs, l), append(searches, audit.NewSearch(l, &cluster))
	}
	const count = 60
	for i := range count {
		r := audit.Record{Account: "1", RequestID: strconv.Itoa(i), Caller: strconv.Itoa(i % 4)}
		if i%7 == 0 { // ends some pages early
			r.Request = strings.Repeat("x", 400<<10)
		}
		testutil.Must(t, logs[i*i%7%3].Append(t.Context(), &r))
	}
	found := all(t, func(ctx context.Context, q audit.Query) (audit.Page, error) {
		page, _, err := searches[0].Lookup(ctx, q)
		return page, err
	}, audit.Query{Account: "1", Limit: 16})
	for i := range count {
		if i >= len(found) || len(found) > count || found[i].RequestID != strconv.Itoa(count-1-i) {
			t.Fatalf("found %d records, which differ at %d; want all %d, newest first", len(found), i, count)
		}
	}
}

// Account 1 also has a record in a file for all accounts, as earlier versions wrote them.
func TestBusyAccountPushesOutOnlyItsOwnRecords(t *testing.T) {
	const quiet, many = 20, 1000
	dir := t.TempDir()
	testutil.Must(t,
		os.WriteFile(filepath.Join(dir, "0000000000007.jsonl"), []byte(`{"recipientAccountId":"1"}`+"\n"), 0o600))
	for run := 1; run <= 2; run++ {
		l := testutil.MustGet(audit.Open(dir, 64<<10, nil))(t)
		for i := range 2 * quiet {
			testutil.Must(t, l.Append(t.Context(), &audit.Record{Account: strconv.Itoa(1 + i%quiet)}))
		}
		for range many {
			testutil.Must(t, l.Append(t.Context(), &audit.Record{Account: "0"}))
		}
		left := make([]int, 1+quiet)
		for i := range left {
			left[i] = len(all(t, l.Lookup, audit.Query{Account: strconv.Itoa(i)}))
		}
		if left[0] < 50 || left[0] > many/2 || left[1] != 2*run+1 || slices.Min(left[2:]) != 2*run ||
			slices.Max(left[2:]) != 2*run {
			t.Errorf("run %d: records by account: %v", run, left)
		}
		testutil.Must(t, l.Close())
	}
}

func TestLargeRecordsDoNotPushOutSmallerOnesOfTheSameCaller(t *testing.T) {
	for _, sizes := range [][2]int{{100, 10 << 10}, {100, 100 << 10}, {10 << 10, 100 << 10}} {
		l := testutil.MustGet(audit.Open(t.TempDir(), 256<<10, nil))(t)
		add := func(name string, size int) {
			r := &audit.Record{Account: "1", Name: name, Request: strings.Repeat("x", size)}
			testutil.Must(t, l.Append(t.Context(), r))
		}
		add("Evidence", sizes[0])
		for range 512 << 10 / sizes[1] {
			add("Flood", sizes[1])
		}
		if len(all(t, l.Lookup, audit.Query{Account: "1", Key: "EventName", Value: "Evidence"})) != 1 {
			t.Errorf("records of %d bytes have pushed out one of %d, want it kept", sizes[1], sizes[0])
		}
		testutil.Must(t, l.Close())
	}
}

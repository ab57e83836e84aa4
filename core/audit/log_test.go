package audit_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/audit"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestLogKeepsTheNewestRecordsWithinItsSize(t *testing.T) {
	const size, count = 32 << 10, 300
	dir := t.TempDir()
	l, err := audit.Open(dir, size)
	testutil.Must(t, err)
	for i := range count {
		testutil.Must(t, l.Append(&audit.Record{Account: "1", ID: strconv.Itoa(i)}))
	}
	testutil.Must(t, l.Close())
	files, err := filepath.Glob(filepath.Join(dir, "1", "*"))
	testutil.Must(t, err)
	total := 0
	for _, name := range files { // as if a power cut had torn the last line of each
		data, err := os.ReadFile(name)
		testutil.Must(t, err)
		testutil.Must(t, os.WriteFile(name, append(data, `{"recipientAccountId":"1","eve`...), 0o600))
		total += len(data)
	}
	if total > size+500 || total < size/2 {
		t.Errorf("%d bytes in files", total)
	}
	l, err = audit.Open(dir, size)
	testutil.Must(t, err)
	defer l.Close()
	testutil.Must(t, l.Append(&audit.Record{Account: "1", ID: strconv.Itoa(count)}))
	testutil.Must(t, l.Append(&audit.Record{Account: "2", Request: map[string]string{"recipientAccountId": "1"}}))
	want := count
	testutil.Must(t, l.Backward("1", audit.Position{}, func(r *audit.Record, _ []byte, _ audit.Position) bool {
		if r.ID != strconv.Itoa(want) {
			t.Fatalf("record %q, want %d", r.ID, want)
		}
		want--
		return true
	}))
	if count-want < 50 {
		t.Errorf("only %d records are left", count-want)
	}
}

func TestDeliveryResumesWhereItFailed(t *testing.T) {
	dir := t.TempDir()
	var names []string
	for i, result := range []error{nil, io.ErrClosedPipe, nil} {
		l, err := audit.Open(dir, 1<<20)
		testutil.Must(t, err)
		testutil.Must(t, l.Append(&audit.Record{Account: "1", ID: strconv.Itoa(i)}))
		err = l.Deliver(t.Context(), func(_ context.Context, key string, _ []byte) error {
			names = append(names, key[strings.LastIndexByte(key, '_')+1:])
			return result
		})
		if !errors.Is(err, result) {
			t.Errorf("delivery %d returned %v, want %v", i, err, result)
		}
		testutil.Must(t, l.Close())
	}
	if got := strings.Join(names, " "); got != "0.json.gz 1.json.gz 1.json.gz 2.json.gz" {
		t.Errorf("delivered the objects %s, want 0, 1, 1 again and 2", got)
	}
}

// Account 1 also has a record in a file for all accounts, as earlier versions wrote them.
func TestBusyAccountPushesOutOnlyItsOwnRecords(t *testing.T) {
	const quiet, many = 20, 1000
	dir := t.TempDir()
	testutil.Must(t,
		os.WriteFile(filepath.Join(dir, "0000000000007.jsonl"), []byte(`{"recipientAccountId":"1"}`+"\n"), 0o600))
	for run := 1; run <= 2; run++ {
		l, err := audit.Open(dir, 64<<10)
		testutil.Must(t, err)
		for i := range 2 * quiet {
			testutil.Must(t, l.Append(&audit.Record{Account: strconv.Itoa(1 + i%quiet)}))
		}
		for range many {
			testutil.Must(t, l.Append(&audit.Record{Account: "0"}))
		}
		left := make([]int, 1+quiet)
		for i := range left {
			testutil.Must(t,
				l.Backward(strconv.Itoa(i), audit.Position{}, func(*audit.Record, []byte, audit.Position) bool {
					left[i]++
					return true
				}))
		}
		if left[0] < 50 || left[0] > many/2 || left[1] != 2*run+1 || slices.Min(left[2:]) != 2*run ||
			slices.Max(left[2:]) != 2*run {
			t.Errorf("run %d: records by account: %v", run, left)
		}
		testutil.Must(t, l.Close())
	}
}

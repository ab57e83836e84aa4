package migrate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// A version that the client accepts must reach the server, or it would fail its whole batch.
func FuzzHeaders(f *testing.F) {
	f.Add("X-Amz-Meta-A: =?UTF-8?B?w7w=?=\nX-Amz-Checksum-Crc32: AAAAAA==-2\nContent-Type: \xff", "abc-2", int64(3))
	f.Add("X-Amz-Object-Lock-Mode: COMPLIANCE\nX-Amz-Object-Lock-Retain-Until-Date: 9999-12-31T23:00:00-05:00", "",
		int64(0))
	f.Fuzz(func(t *testing.T, headers, etag string, size int64) {
		o := &Object{Size: size, ETag: etag, Header: http.Header{}, Tags: map[string]string{etag: headers}}
		for line := range strings.SplitSeq(headers, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			o.Header.Add(name, value)
		}
		var ch change
		ch.Key, ch.ID, ch.Action, ch.Source, ch.Order, ch.Modified = "k", "v", object.ImportPut, 1, 1, time.Unix(1, 0)
		if ch.describe(o) == nil {
			var sent object.ImportInput
			testutil.Must(t, json.Unmarshal(testutil.MustGet(json.Marshal(ch.ImportInput))(t), &sent))
			testutil.Must(t, sent.Validate())
		}
	})
}

func TestRateLimitShowsInTheTimeLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := NewRun(Options{Rate: 1000})
		run.Expect(0, 100_000)
		start := run.Progress().Updated
		testutil.MustGet(io.ReadAll(run.Reader(t.Context(), bytes.NewReader(make([]byte, 20_000)))))(t)
		took, p := time.Since(start).Round(time.Second), run.Progress().Progress
		if took != 20*time.Second || p.Fraction != 0.2 || p.SecondsLeft < 79 || p.SecondsLeft > 80 {
			t.Errorf("a fifth took %v and shows as %+v, want 20 s, and 80 s left", took, p)
		}
	})
}

func TestEveryFindingIsKeptAndPrintable(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	run := NewRun(Options{})
	for range maxFindings + 3 {
		run.Skip("object", "\x1b[2J", "damaged")
	}
	r := run.End(nil)
	more := bytes.Count(testutil.MustGet(os.ReadFile(r.MoreFindings))(t), []byte("\n"))
	if len(r.Findings) != maxFindings || more != 3 || strings.Contains(FormatReport(r), "\x1b") {
		t.Errorf("got %d and %d findings like %q, want all, escaped", len(r.Findings), more, r.Findings[0].Name)
	}
}

func FuzzBucketPolicyAllowsNoOtherAccount(f *testing.F) {
	const grant = `{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::b","Principal":`
	f.Add(`{"Statement":` + grant + `{"AWS":"222222222222"}}}`)
	f.Add(`{"Statement":[` + grant + `{"AWS":"111111111111"}},` + grant + `{"CanonicalUser":"abc"}},` + grant +
		`"*","Condition":{"StringEquals":{"aws:PrincipalAccount":"222222222222"}}}]}`)
	f.Fuzz(func(t *testing.T, original string) {
		document, public, _ := confinePolicy(NewRun(Options{}), "b", "111111111111", []byte(original))
		got, err := policy.Parse(document, policy.Resource)
		if err != nil { // the target refuses the document too
			return
		}
		if got.Public() != public || slices.ContainsFunc(got.Statements, func(s policy.Statement) bool {
			return s.Effect == policy.Allow && strings.Contains(fmt.Sprint(s.Principal.AWS), "[222222222222]")
		}) {
			t.Errorf("%s allows another account, or public is not %t", document, public)
		}
	})
}

// A batch beyond the limit of the target would end the copy of its bucket.
func TestWeightCoversTheMetadata(t *testing.T) {
	o := &Object{Header: http.Header{"X-Amz-Meta-A": {strings.Repeat("<", 4000)}}}
	for i := range 1000 {
		o.Header.Set(fmt.Sprint("X-Amz-Meta-", i), "")
	}
	var ch change
	ch.Key, ch.ID, ch.Action, ch.Source, ch.Order, ch.Modified = "k", "v", object.ImportPut, 1, 1, time.Unix(1, 0)
	testutil.Must(t, ch.describe(o))
	if sent := len(testutil.MustGet(json.Marshal(ch.ImportInput))(t)); sent > ch.weight() {
		t.Errorf("a version of %d bytes has the weight %d", sent, ch.weight())
	}
}

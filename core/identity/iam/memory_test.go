package iam_test

import (
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the first collection only marks what pools hold
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// docs/reference/quotas.md promises this bound. The policies are those that take most memory for each stored byte.
func TestPoliciesTakeAtMostTwiceTheMemoryThatTheyCountFor(t *testing.T) {
	const account, allow = "111111111111", `"Effect":"Allow","Action":"*"`
	list := func(n int, item string) string {
		var items []string
		for i := range n {
			items = append(items, strings.ReplaceAll(item, "#", fmt.Sprint(i)))
		}
		return strings.Join(items, ",")
	}
	condition := func(c string) string { return `{` + allow + `,"Resource":"*","Condition":{` + c + `}}` }
	for name, statements := range map[string]string{
		"blanks":     `{` + allow + `,"Resource":"arn:aws:s3:::` + strings.Repeat(" ", 15_000) + `"}`,
		"resources":  `{` + allow + `,"Resource":[` + list(4000, `"*"`) + `]}`,
		"statements": list(350, `{`+allow+`,"Resource":"*"}`),
		"keys":       condition(`"StringEquals":{` + list(1500, `"a:#":1`) + `}`),
		"values":     condition(`"StringEquals":{"a:b":[` + list(4000, "1") + `]}`),
		"numbers":    condition(`"NumericEquals":{"a:b":[` + list(4000, "1") + `]}`),
	} {
		t.Run(name, func(t *testing.T) {
			c := newCloud()
			store := c.store(t)
			s := open(t, c.config(t, store))
			for n := range 6 {
				h := iam.Holder{Kind: iam.KindGroup, Account: account, Name: fmt.Sprint("g", n)}
				if n == 0 {
					_, _, err := s.CreateUser(t.Context(), "owner", iam.CreateUserOptions{AccountID: account})
					testutil.Must(t, err)
				}
				testutil.MustGet(s.CreateGroup(t.Context(), account, h.Name, "/"))(t)
				testutil.Must(t, s.PutPolicy(t.Context(), h, "p",
					[]byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`)))
			}
			ledger := testutil.MustGet(budget.Open(t.Context(), budget.Config{
				Store: store, Families: iam.Declaration().Families, Logger: slog.New(slog.DiscardHandler),
			}))(t)
			defer ledger.Close()
			counted := testutil.MustGet(ledger.Used(t.Context(), account))(t)
			before := liveHeap()
			restarted := open(t, c.config(t, store))
			testutil.MustGet(restarted.User(t.Context(), account, "owner"))(t) // loads the account
			taken := liveHeap() - before
			runtime.KeepAlive(restarted)
			t.Logf("%d bytes of memory, counted as %d", taken, counted)
			if taken > 2*counted {
				t.Errorf("after a restart the policies take %d bytes, want at most twice the %d that they count for",
					taken, counted)
			}
		})
	}
}

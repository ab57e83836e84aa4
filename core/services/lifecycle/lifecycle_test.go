package lifecycle

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

var monday = time.Date(2024, time.January, 1, 10, 30, 0, 0, time.UTC)

func TestSchedulesRunAtTheTimesOfAWS(t *testing.T) {
	for timing, want := range map[Timing]string{
		{Hours: 12}:                         "01-01 10:30, 01-01 22:30",
		{Hours: 8, At: "23:15"}:             "01-01 15:15, 01-01 23:15",
		{Cron: "cron(30 10 * * ? *)"}:       "01-02 10:30, 01-03 10:30",
		{Cron: "cron(0 1/12 ? * 2-6 *)"}:    "01-01 13:00, 01-02 01:00",
		{Cron: "cron(0 9 ? * 1,7 *)"}:       "01-06 09:00, 01-07 09:00",
		{Cron: "cron(0 9 L * ? *)"}:         "01-31 09:00, 02-29 09:00",
		{Cron: "cron(0 9 ? * 6L *)"}:        "01-26 09:00, 02-23 09:00",
		{Cron: "cron(0 9 ? FEB-4 SUN#1 *)"}: "02-04 09:00, 03-03 09:00",
		{Hours: 1, At: "24:00"}:             "",
		{Cron: "cron(* 9 * * ? *)"}:         "",
		{Cron: "cron(0 , * * ? *)"}:         "",
		{Cron: "cron(0 9 * * * *)"}:         "",
		{Cron: "cron(0 9 ? * 0 *)"}:         "",
		{Cron: "cron(0 9 30 2 ? *)"}:        "",
	} {
		got := ""
		if timing.Check(monday) == nil {
			p := timing.begin(monday)
			got = p.Next.Format("01-02 15:04, ") + timing.next(p.Anchor, p.Next).Format("01-02 15:04")
		}
		if got != want {
			t.Errorf("%+v runs at %q, want %q", timing, got, want)
		}
	}
}

func TestOneRunMakesUpForAnOutageAndAWrongClockStopsNothing(t *testing.T) {
	r := &pass{status: new(Status), policy: &Policy{Plan: Plan{Schedules: []Schedule{{Timing: Timing{Hours: 2}}}}}}
	for _, step := range [][2]int64{{0, 1}, {1, 1}, {2, 2}, {9001, 3}, {9001, 3}, {3, 3}, {4, 4}} {
		r.now = monday.Add(time.Duration(step[0]) * time.Hour)
		r.beginRuns()
		if r.status.Runs != step[1] {
			t.Errorf("at hour %d there were %d runs, want %d", step[0], r.status.Runs, step[1])
		}
	}
}

// history returns daily backups of one target, the last of which is a day old, from the states of their snapshots.
func history(states string, kept Period) []*backup {
	var parts []*part
	all := strings.Fields(states)
	for n, state := range all {
		l := label{Target: "vol", Run: int64(n + 1), Time: monday.AddDate(0, 0, n-len(all))}
		p := &part{pending: state == "pending"}
		switch state {
		case "failed":
			p.failure = state
		case "half":
			l.Snapshots = 2
		case "future":
			l.Time = l.Time.AddDate(1, 0, 0)
		}
		p.created = l.Time
		p.tags = tags.Set{{Key: copyTag, Value: state}}.WithReserved(l.tags(kept, kv.TrustedTime(l.Time)))
		parts = append(parts, p)
	}
	return group(parts, false)
}

func runsOf(all []*backup) string {
	return fmt.Sprint(opt.Map(all, func(b *backup) int64 { return b.run }))
}

func TestRetentionKeepsWhatCanBeRestored(t *testing.T) {
	for _, c := range []struct {
		states      string
		count, days int
		extend      bool
		want        string
	}{
		{"ok ok ok ok", 2, 0, false, "[2 1]"},
		{"ok half failed pending", 1, 0, false, "[3]"},
		{"ok failed", 1, 0, false, "[]"},
		{"future ok", 1, 0, false, "[1]"},
		{"started waiting ok ok ok waiting ok ok", 1, 0, false, "[7 5 4 3 2]"},
		{"ok ok ok ok", 0, 3, false, "[2 1]"},
		{"ok ok failed", 0, 1, false, "[1]"},
		{"ok ok", 0, 1, true, "[2 1]"},
	} {
		s := Schedule{Count: c.count, Age: Period{Days: c.days}, Copy: new(CopyRule)}
		p := Policy{Enabled: true, Plan: Plan{Schedules: []Schedule{s}, ExtendDeletion: c.extend}}
		if got := runsOf(p.expired(history(c.states, s.Age), nil, kv.TrustedTime(monday))); got != c.want {
			t.Errorf("%+v: the runs %s are deleted", c, got)
		}
		if got := p.expired(history(c.states, s.Age), nil, kv.Time{Untrusted: errors.New("jump")}); got != nil {
			t.Errorf("%+v: a clock in doubt deletes the runs %s", c, runsOf(got))
		}
	}
}

func TestNewestWholeCopyOutlastsItsRetention(t *testing.T) {
	for states, want := range map[string]string{
		"ok ok ok": "[2 1]", "ok ok half failed pending": "[4 1]", "half ok": "[1]", "future ok": "[]",
	} {
		if got := runsOf(expiredCopies(history(states, Period{Days: 1}), kv.TrustedTime(monday))); got != want {
			t.Errorf("of the copies %q, the runs %s are deleted, want %s", states, got, want)
		}
	}
}

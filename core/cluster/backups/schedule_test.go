package backups

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/storage/backup"
)

func TestBackupsAreDueAtTheirTimeOfDay(t *testing.T) {
	noon := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name         string
		made, failed time.Time
		wait         time.Duration
		overdue      bool
	}{
		{name: "made today", made: noon.Add(-time.Hour), wait: 15 * time.Hour},
		{name: "late", made: noon.Add(-day), wait: -9 * time.Hour},
		{name: "overdue", made: noon.Add(-2 * day), wait: -33 * time.Hour, overdue: true},
		{name: "just failed", made: noon.Add(-day), failed: noon, wait: retryAfter},
		{name: "the clock was ahead", made: noon.Add(100 * day), failed: noon.Add(100 * day)},
	} {
		s := &Schedule{Policy: Policy{Every: day, At: 3 * time.Hour}, LastSnapshot: c.made, Failed: c.failed}
		if wait, problems := s.wait(noon), (Status{Schedule: s}).problems(noon); wait != c.wait ||
			(problems != nil) != c.overdue {
			t.Errorf("%s: waits %v with the problems %q, want %v and overdue %v", c.name, wait, problems, c.wait,
				c.overdue)
		}
	}
}

func TestIncompleteBackupsDisplaceNoCompleteOne(t *testing.T) {
	var all []backup.Listed
	for i, missing := range [][]string{nil, nil, nil, {"a"}, {"a"}, {"a"}} {
		all = append(all, backup.Listed{ID: strconv.Itoa(i), Manifest: &backup.Manifest{Missing: missing}})
	}
	if got := slices.Sorted(maps.Keys(backupsToPrune(all, 2, time.Time{}))); !slices.Equal(got, []string{"0", "3"}) {
		t.Errorf("keeping 2 removes %q, want 0 and 3", got)
	}
}

func TestBackupFromAClockThatWasAheadDisplacesNoOther(t *testing.T) {
	var all []backup.Listed
	now := time.Now()
	for i, created := range []time.Time{now.Add(-day), now, now.Add(100 * day)} {
		all = append(all, backup.Listed{ID: strconv.Itoa(i), Manifest: &backup.Manifest{Created: created}})
	}
	if got := slices.Sorted(maps.Keys(backupsToPrune(all, 1, now))); !slices.Equal(got, []string{"0"}) {
		t.Errorf("keeping 1 removes %q, want only 0", got)
	}
}

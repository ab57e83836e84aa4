//go:build long

package object_test

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDailyComparisonReportsAPurgedReplicaAndLeavesItPurged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := comparingWorlds(t)
		version, written := a.put("src", "k", nil).VersionID, time.Now()
		time.Sleep(time.Minute)
		b.deleteAndSettle(version)
		time.Sleep(24 * time.Hour)
		if s := b.recoveryStatus(); s.Missing != 1 || s.RecoveryPoint.After(written) || s.Equal.After(written) {
			t.Errorf("a day after the replica of %v was purged, the status is %+v", written, s)
		}
		wantList(t, b.versionsOf("src"))
	})
}

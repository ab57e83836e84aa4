//go:build system

package harness

import (
	"os"
	"testing"
)

// The test of the sandbox kills the first server, so only the log tells of the race, and no exit status.
func TestDataRaceInAKilledServerFailsTheTest(t *testing.T) {
	s := newSandbox(t)
	s.goTest("with a server that has no race", "ok  \t", "AUREOLE_TEST_RACE=1")
	// Only the server reads PLANT_RACE, so go test would otherwise repeat the first result from its cache.
	s.goTest("with a race in the first server", `the server's log shows "WARNING: DATA RACE"`,
		"GOFLAGS=-count=1 "+os.Getenv("GOFLAGS"), "AUREOLE_TEST_RACE=1", "PLANT_RACE="+t.TempDir()+"/planted")
}

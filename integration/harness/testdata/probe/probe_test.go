package probe

import (
	"os"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
)

func TestServerStartsAgainAfterAKill(t *testing.T) {
	s := harness.Start(t, harness.Options{})
	s.Kill()
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	// Go caches no result of a test that has run a binary which is only seconds old. Real tests take longer than that.
	if err := os.Chtimes(s.Command().Path, time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
}

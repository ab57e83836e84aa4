package hostfs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestDirectoryServesOneHost(t *testing.T) {
	dir, hosts := hostfs.Dir(t.TempDir()), map[string]bool{"first": true, "b": true}
	isHost := func(id string) (bool, error) { return hosts[id], nil }
	claim := func(host string) func() error { return testutil.MustGet(dir.Claim(host, isHost))(t) }
	refused := func(host, why string) {
		t.Helper()
		if _, err := dir.Claim(host, isHost); !strings.Contains(fmt.Sprint(err), why) {
			t.Fatalf("the claim of %s: %v; want %q", host, err, why)
		}
	}
	release := claim("first")
	refused("b", "another running server")
	refused("first", "another running server") // a restored copy beside its original
	testutil.Must(t, release())
	refused("b", "belongs to the host first;")
	testutil.Must(t, claim("first")())
	delete(hosts, "first")
	testutil.Must(t, claim("b")())
	refused("first", "belongs to the host b;")
}

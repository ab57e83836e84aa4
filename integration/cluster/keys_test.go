//go:build long

package cluster

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (m *node) rotateMasterKey() {
	m.t.Helper()
	testutil.EventuallySucceeds(m.t, "the rotation", func() error { // an election may make an attempt fail
		_, err := m.CLI("admin", "master-key", "rotate")
		return err
	})
}

func TestMasterKeyIsRotatedAcrossFailures(t *testing.T) {
	t.Parallel()
	a, b, c := three(t, "--default-encryption", "AES256")
	host := a.add("--compute-only")
	a.fill(0, 7)
	c.Kill()
	b.fillDuring(7, a.rotateMasterKey)
	a.rotateMasterKey()
	a.Kill()
	testutil.Must(t, c.Start()) // has missed both rotations, and their node is down
	c.check(7)
	host.check(7)
	testutil.Must(t, a.Start())
	d := c.add()
	d.check(7)
	for _, m := range []*node{b, c, d} {
		sh(t, `cmp "$1/node.key" "$2/node.key"`, a.disk, m.disk)
	}
	if status := d.cli("admin", "master-key", "status"); !strings.Contains(status, `"pending": 0`) {
		t.Errorf("the status is %s, want no pending rows", status)
	}
}

func TestRemovedNodeDoesNotReturnUnderAnotherID(t *testing.T) {
	t.Parallel()
	a := alone(t)
	m := a.add("--compute-only")
	m.Kill()
	a.removeLost(m)
	sh(t, `cp "$1/node.key" "$2"; rm "$2/aureole.json.copy"; sed -i 's/"id": "..../"id": "0000/' "$2/aureole.json"`,
		a.disk, m.disk)
	wantError(t, m.Start(), "was removed")
	if nodes := a.settle().Nodes; len(nodes) != 1 {
		t.Errorf("the cluster has the nodes %+v, want only the first", nodes)
	}
}

// A compute-only node of the first version has the master key, and keeps it until the cluster no longer needs that.
func TestComputeOnlyNodeWorksAfterAnUpgrade(t *testing.T) {
	const binary = "AUREOLE_TEST_BINARY"
	this := os.Getenv(binary)
	t.Setenv(binary, harness.Tool(t, "aureole-previous"))
	a := alone(t)
	m := a.add("--compute-only")
	m.fill(0, 7)
	t.Setenv(binary, this)
	testutil.Must(t, errors.Join(m.Stop(t.Context()), a.Stop(t.Context()), a.serve(), m.serve()))
	m.check(7)
	a.rotateMasterKey()
	m.check(7)
}

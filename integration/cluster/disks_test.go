//go:build long

package cluster

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// Under writes, one node loses its three disks one after the other, beginning with the first, and gets a new disk each
// time. No request is retried.
func TestNodeSurvivesLosingEachDisk(t *testing.T) {
	m := &node{
		t: t, Server: harness.Start(t, harness.Options{Devices: 3, Args: []string{"--default-encryption", "AES256"}}),
	}
	m.fill(0, 14)
	n := 14
	for device := 1; device <= 3; device++ {
		lost, gone := m.Data[0], make(chan error)
		go func() { gone <- os.Rename(lost, lost+".gone") }()
		for end := n + 70; n < end; n++ {
			if r, err := m.target().Do(&wire.Request{
				Method: "PUT", Path: fmt.Sprint("/data/", n), Body: body(n),
			}); err != nil || r.Status != 200 {
				t.Fatalf("PUT while disk %d is lost: %v, %v", device, r, err)
			}
		}
		testutil.Must(t, <-gone)
		m.check(n)
		m.Kill()
		testutil.Must(t, m.Start()) // with the same command
		m.check(n)
		m.Kill()
		m.SetData(m.Data[1], m.Data[2], t.TempDir())
		testutil.Must(t, m.Start())
		m.cli("ring", "fail", fmt.Sprint(device))
		m.cli("ring", "remove", fmt.Sprint(device))
		_, err := m.RingWhen(waitTimeout, func(r harness.Ring) bool {
			return r.PendingMoves == 0 && r.PendingCopies == 0
		})
		testutil.Must(t, err)
	}
	t.Setenv("AUREOLE_BACKUP_PASSPHRASE", "correct horse battery")
	m.cli("backup", t.TempDir()+"/backup")
	testutil.Must(t, m.Stop(t.Context()))
	m.cli("backup", t.TempDir()+"/stopped")
	for _, copies := range []string{"1", "3"} {
		t.Setenv("AUREOLE_STORE_REPLICAS", copies)
		testutil.Must(t, m.Start())
		m.check(n)
		m.Kill()
	}
	testutil.Must(t, os.RemoveAll(m.Data[0]))
	testutil.Must(t, m.Start())
	m.check(n)
}

func TestNodeWithThreeDisksGrowsIntoACluster(t *testing.T) {
	a := newNode(t)
	a.opts.Devices = 3
	faultfs.Tmpfs(t, a.opts.Dir+"/data2", 16<<30) // the machine's disk may be too full for a conversion
	faultfs.Tmpfs(t, a.opts.Dir+"/data3", 16<<30)
	testutil.Must(t, a.serve())
	a.fill(0, 14)
	if out := a.cli("cluster", "plan", "join"); !strings.Contains(out, "4096 partition replicas move") ||
		!strings.Contains(out, "2 voters") {
		t.Errorf("the plan of the first join: %s", out)
	}
	b, c := a.add(), a.add()
	a.settle()
	a.Kill()
	b.fill(14, 21)
	c.check(21)
	testutil.Must(t, a.Start())
	a.check(21)
	if _, err := os.Stat(a.Data[2] + "/store"); err == nil {
		t.Error("a node keeps a third copy of the store")
	}
}

//go:build long

package drives

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// audited returns the number of calls of CreateBucket in the audit on the disks of a server.
func (s *server) audited() (n int) {
	for _, dir := range s.Data {
		for _, name := range testutil.MustGet(filepath.Glob(dir + "/audit/management/*/*.jsonl"))(s.t) {
			n += strings.Count(string(testutil.MustGet(os.ReadFile(name))(s.t)), `"eventName":"CreateBucket"`)
		}
	}
	return n
}

func TestServerServesWhileItsFirstDiskIsBad(t *testing.T) {
	for name, fault := range map[string]faultfs.Fault{
		"reads hang": faultfs.HangReads, "writes hang": faultfs.HangWrites, "errors": faultfs.Fail,
		"full": faultfs.None,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, disks := onFaultyDisks(t, 3)
			s.put(6)
			release := func() { disks[0].Set(faultfs.None) }
			disks[0].Set(fault)
			if fault == faultfs.None {
				release = faultfs.Fill(t, disks[0].Backing)
			}
			const buckets = 8
			for i := range buckets {
				s.do("PUT", fmt.Sprint("/bucket", i), nil)
			}
			s.put(30)
			for i := 0; fault == faultfs.None && i < 2500; i++ { // until the store needs new files
				s.do("PUT", "/bucket0/small", body(3*i))
			}
			s.check()
			s.await("replica of the metadata store and keys in "+s.Data[0]+" is out of service", "status")
			release()
			s.await(`"store": 2,\s+"keys": 2`, "ring", "--json")
			s.cli("ring", "activate", "1")
			s.settle()
			if got := s.audited(); got < buckets+1 {
				t.Errorf("the audit has %d calls of CreateBucket, want %d", got, buckets+1)
			}
			s.restart(func() { disks[1].Set(faultfs.Fail) })
		})
	}
}

func TestServerStartsWhileItsFirstDiskHangs(t *testing.T) {
	t.Parallel()
	s, disks := onFaultyDisks(t, 4)
	s.put(6)
	s.settle()
	s.restart(func() { disks[0].Set(faultfs.Hang) })
	s.put(6)
	s.await("device 1 at .* is missing", "status")
	disks[0].Unmount()
	s.cli("ring", "replace", "1")
	s.settle()
	disks[0].Set(faultfs.None)
	s.restart(func() { disks[1].Set(faultfs.Fail) })
}

func TestServerServesAndStartsWithAFrozenDisk(t *testing.T) {
	t.Parallel()
	s := start(t, 3, faultfs.Ext4)
	freeze := func() { testutil.Must(t, exec.Command("fsfreeze", "-f", s.Data[0]).Run()) }
	thaw := func() { _ = exec.Command("fsfreeze", "-u", s.Data[0]).Run() }
	defer thaw()
	s.put(6)
	for _, begin := range []func(){freeze, func() { s.restart(freeze) }} {
		begin()
		s.put(9)
		s.await("is out of service .the disk does not respond", "status")
		thaw()
		s.settle()
	}
	s.check()
}

func TestNodeOutlivesEitherOfItsTwoDisks(t *testing.T) {
	t.Parallel()
	s, disks := onFaultyDisks(t, 2, asNode(t, "a", nil)...)
	for _, name := range []string{"b", "c"} {
		start(t, 2, faultfs.Tmpfs, asNode(t, name, s)...)
	}
	s.put(6)
	s.settle()
	for _, d := range disks {
		d.Set(faultfs.Hang)
		s.put(20)
		s.await(d.Dir+" on node a is out of service", "status")
		d.Set(faultfs.None)
		s.settle()
	}
	// The node starts from the copy that has missed writes, and then loses that disk too.
	disks[1].Set(faultfs.Fail)
	s.put(6)
	for i, d := range disks {
		s.restart(func() { disks[1].Set(faultfs.None); d.Set(faultfs.Fail) })
		s.put(6)
		d.Unmount()
		s.cli("ring", "replace", s.Data[i])
		s.settle()
	}
	s.restart(func() {})
	s.await(`"shardsDiffering": 0`, "admin", "scrub")
}

func TestServerStartsWithAnyOneDiskFull(t *testing.T) {
	t.Parallel()
	s := start(t, 4, faultfs.Tmpfs)
	s.put(6)
	for _, dir := range s.Data {
		var release func()
		s.restart(func() { release = faultfs.Fill(t, dir) })
		s.put(6)
		release()
		s.settle()
	}
}

func TestNodesWithTwoDisksReplaceDamagedCopiesAndRecover(t *testing.T) {
	t.Parallel()
	s := start(t, 2, faultfs.Tmpfs, asNode(t, "a", nil)...)
	var others []*harness.Server
	for _, name := range []string{"b", "c"} {
		o := testutil.MustGet(harness.New(harness.Options{Dir: t.TempDir(), Devices: 2, Args: asNode(t, name, s)}))(t)
		t.Cleanup(o.Kill)
		others = append(others, o)
	}
	for _, pattern := range []string{"data1/store", "data?/store", "data?/store-log"} {
		s.put(6)
		s.settle()
		s.restart(func() {
			files := filepath.Join(filepath.Dir(s.Data[0]), pattern, "*MANIFEST*")
			for _, name := range testutil.MustGet(filepath.Glob(files))(t) {
				testutil.Must(t, os.Remove(name))
			}
		})
	}
	s.settle()
	others[0].Kill()
	others[1].Kill()
	s.restart(func() {
		s.cli("cluster", "recover", "--accept-loss", "--survivor", others[0].Data[1], "--survivor", others[0].Data[0])
	})
	s.settle()
	s.restart(func() { unmount(t, s.Data[0]) })
}

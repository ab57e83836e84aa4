package replicated_test

import (
	"errors"
	"flag"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

var flags = func() *kvtest.Flags {
	f := kvtest.AddFlags(flag.CommandLine)
	f.Crashes, f.Programs = 5, 1 // each opening takes an election
	return f
}()

// three is a cluster on one file system, used through a node that has joined.
type three struct {
	kv.Store
	all []*testNode
}

func (c *three) Close() error {
	err := c.Store.Close()
	for _, m := range c.all {
		err = errors.Join(err, m.stop())
	}
	return err
}

func openThree(fsys vfs.FS) (kv.Store, error) {
	c, net, nodes := new(three), new(peertest.Network), []replicated.NodeInfo{{ID: "a"}, {ID: "b"}, {ID: "c"}}
	for _, o := range nodes {
		m := &testNode{cfg: replicated.Config{Election: time.Second, Timeout: 5 * time.Minute, Kept: 1 << 20}}
		if err := m.start(net, fsys, o.ID, kvtest.Shards); err != nil {
			return nil, err
		}
		c.Store, c.all = m, append(c.all, m)
	}
	for _, m := range c.all {
		m.introduce(nodes)
	}
	if !eventually(func() bool { return c.all[2].converged(nodes) }) {
		return nil, errors.New("the cluster does not settle")
	}
	return c, nil
}

func TestContract(t *testing.T) { kvtest.Run(t, openThree) } // not parallel: it applies the largest batches three times
func TestModel(t *testing.T)    { t.Parallel(); kvtest.RunModel(t, openThree, flags) }
func TestLinear(t *testing.T)   { t.Parallel(); kvtest.RunLinear(t, openThree, flags) }
func TestCrash(t *testing.T)    { t.Parallel(); kvtest.RunCrash(t, openThree, flags) }

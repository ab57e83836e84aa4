package remote_test

import (
	"errors"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobpool/devicetest"
	"github.com/aureole-cloud/aureole/storage/blobpool/remote"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// connect returns a device as another node sees it, and the node that serves it.
func connect(t *testing.T, local blobpool.Device) (blobpool.Device, *peer.Node) {
	var net peertest.Network
	near, far := testutil.MustGet(net.Node("near", time.Minute))(t), testutil.MustGet(net.Node("far", time.Minute))(t)
	remote.Serve(far, func(blobref.DeviceID) (blobpool.Device, func(), bool) { return local, func() {}, true })
	near.SetNodes(map[string]string{"far": "far"}, nil)
	d := remote.Open(near, "far", local.ID())
	t.Cleanup(func() { _ = d.Close(); near.Close(); far.Close() })
	return d, far
}

func TestRemoteDeviceMeetsTheContract(t *testing.T) {
	devicetest.Run(t, func(t *testing.T, local blobpool.Device) blobpool.Device { d, _ := connect(t, local); return d })
}

// Two disks of one node are a majority of three replicas, but they can be lost together.
func TestWriteNeedsTwoNodes(t *testing.T) {
	b := testutil.MustGet(ring.New(ring.Config{Power: 8, Replicas: 3, Window: time.Hour}))(t)
	devices := map[blobref.DeviceID]blobpool.Device{}
	var far *peer.Node
	for _, node := range []string{"near", "near", "far"} {
		dir := t.TempDir()
		id := testutil.MustGet(b.Add(ring.Device{Node: node, Name: dir, Hint: dir, Weight: 1}))(t)
		local := testutil.MustGet(blobpool.OpenLocal(t.Context(), blob.Options{Dir: dir, Device: id, Reserve: -1}))(t)
		t.Cleanup(func() { _ = local.Close() })
		devices[id] = local
		if node == "far" {
			devices[id], far = connect(t, local)
		}
	}
	rg, _, err := b.Build(time.Now(), 1)
	pool := testutil.MustGet(blobpool.New(blobpool.DefaultConfig(), testutil.MustGet(rg, err)(t), devices))(t)
	defer pool.Close()
	var writers [2]*blobpool.Writer
	for i := range writers {
		writers[i] = testutil.MustGet(pool.Create(t.Context(), 1, 1, nil))(t)
		testutil.MustGet(writers[i].Write([]byte{1}))(t)
	}
	if err := writers[0].Commit(t.Context()); err != nil {
		t.Errorf("commit with both nodes: %v", err)
	}
	far.Close()
	if err := writers[1].Commit(t.Context()); !errors.Is(err, blobpool.ErrUnavailable) {
		t.Errorf("commit on one node: %v, want ErrUnavailable", err)
	}
	if _, err := pool.Open(t.Context(), blobref.Ref{ID: blobref.NewID()}); !errors.Is(err, blobpool.ErrUnavailable) {
		t.Errorf("a blob that the lost node may have: %v, want ErrUnavailable", err)
	}
}

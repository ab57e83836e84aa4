package remote

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Hold is a [blob.Hold] on another node, and later the snapshot that was taken with it. Both belong to one call, so
// both end when the caller dies. The node confirms that it holds the device, waits for a frame, and responds with the
// number of the snapshot.
type Hold struct{ c *peer.Conn }

// Hold keeps the device from removing blobs until Snapshot is called, for at most a minute. The caller must call Close.
func (d *Device) Hold(ctx context.Context) (*Hold, error) {
	c, err := d.node.Open(ctx, d.nodeID, method, d.request(opHold, blobref.Ref{}))
	if err != nil {
		return nil, err
	}
	if _, err := receive(c, nil); err != nil {
		c.Close()
		return nil, err
	}
	return &Hold{c}, nil
}

// Snapshot takes a snapshot and returns its number for [OpenSnapshot].
func (h *Hold) Snapshot() (uint64, error) {
	if err := h.c.Send(nil); err != nil {
		return 0, err
	}
	p, err := receive(h.c, nil)
	d := peer.Decoder{Rest: p, Err: err}
	number := d.Uint()
	return number, d.Err
}

// Close releases the hold and removes the snapshot.
func (h *Hold) Close() { h.c.Close() }

// OpenSnapshot is like Open, for a snapshot of the device. It can only be read.
func OpenSnapshot(node *peer.Node, nodeID string, id blobref.DeviceID, number uint64) *Device {
	return open(node, nodeID, id, peer.Message{opInSnapshot}.Uint(number))
}

// hold serves opHold: it takes a snapshot and keeps it readable until the connection closes. It calls release as soon
// as the snapshot is taken, so that the node can stop while the snapshot is being read.
func (s *server) hold(c *peer.Conn, dev blobpool.Device, release func()) error {
	number := rand.Uint64()
	dir, err := takeSnapshot(c, dev, fmt.Sprintf("%016x", number))
	release()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	snapshot, err := blob.OpenSnapshot(blob.Options{Dir: dir, Device: dev.ID()})
	if err != nil {
		return err
	}
	defer snapshot.Close()
	s.snapshots.Store(number, blobpool.Local{Device: snapshot})
	defer s.snapshots.Delete(number)
	if err = c.Send(peer.Message{}.Uint(number)); err == nil {
		_, err = c.Receive(nil) // until the connection ends
	}
	return err
}

func takeSnapshot(c *peer.Conn, dev blobpool.Device, name string) (string, error) {
	own, ok := dev.(blobpool.Local)
	if !ok {
		return "", errors.ErrUnsupported
	}
	h, err := own.Hold()
	if err != nil {
		return "", err
	}
	defer h.Release()
	// This timeout limits the hold to a minute.
	defer c.Expect(2 * diskTimeout)()
	// Confirm the hold, and wait until the caller asks for the snapshot.
	if err = c.Send(nil); err == nil {
		_, err = c.Receive(nil)
	}
	if err != nil {
		return "", err
	}
	return h.Snapshot(name)
}

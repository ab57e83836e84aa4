// Package remote makes the devices of one node available to the other nodes.
//
// # Guarantees
//
//   - A [Device] behaves like the local device that it represents: Commit returns nil only after the local device has
//     synced, and only verified bytes are sent. A broken connection is never reported as a missing or damaged blob.
//   - A restricted node (a compute-only node without the master key) can read a device's usage, but cannot access
//     blobs.
//   - Blob data is streamed, so memory use does not grow with blob size. A write whose connection ends early leaves
//     nothing.
//
// # Dependencies
//
// The package does not know the ring, or why a blob is read or written.
package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// maxChunks is the number of concurrent writes that get a buffer of a whole chunk. When there are more, nodes send
// short frames.
const maxChunks = 64

type server struct {
	acquire   func(blobref.DeviceID) (blobpool.Device, func(), bool)
	chunks    sync.Pool
	streams   atomic.Int32 // number of streaming writes in progress
	snapshots sync.Map     // blobpool.Device by number
}

// Serve handles calls for the local devices that acquire returns; see [blobpool.Pool.Acquire].
func Serve(n *peer.Node, acquire func(blobref.DeviceID) (blobpool.Device, func(), bool)) {
	s := &server{acquire: acquire, chunks: sync.Pool{New: newChunk}}
	n.Handle(method, s.serve)
	rule := peer.Rule{Name: "usage of a device", MaxRequest: 64, Rate: 500, Parallel: 16}
	n.HandleRestricted(methodUsage, rule, s.serveUsage)
}

func (s *server) serveUsage(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	if d := (peer.Decoder{Rest: request}); d.Uint() != opUsage {
		return nil, errors.New("a compute-only node may not use devices")
	}
	return s.serve(ctx, c, request)
}

func (s *server) serve(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	d := &peer.Decoder{Rest: request}
	op, acquire := d.Uint(), s.acquire
	if op == opInSnapshot {
		snapshot, ok := s.snapshots.Load(d.Uint())
		if !ok {
			return nil, errors.New("the snapshot has ended")
		}
		op, acquire = d.Uint(), func(blobref.DeviceID) (blobpool.Device, func(), bool) {
			return snapshot.(blobpool.Device), func() {}, true
		}
	}
	id, ref := blobref.DeviceID(d.Uint()), decodeRef(d)
	if d.Err != nil {
		return nil, d.Err
	}
	dev, release, ok := acquire(id)
	if ok {
		release = sync.OnceFunc(release)
		defer release()
	}
	// dev is nil if acquire failed, so this covers that case too.
	if !blobpool.IsLocal(dev) {
		return nil, fmt.Errorf("device %d is not open on its node", id)
	}
	switch op {
	case opWrite:
		return s.write(ctx, c, dev, ref, d)
	case opRead:
		// An empty frame ends the data. The returned status is sent after it.
		return status(read(ctx, c, dev, ref, d)), c.Send(nil)
	case opList:
		from, to := blobref.Partition(d.Uint()), blobref.Partition(d.Uint())
		return status(list(c, func(fn func(blob.Info) error) error { return dev.Each(ctx, from, to, fn) })), c.Send(nil)
	case opListSlice:
		s := blob.Slice{Partition: blobref.Partition(d.Uint()), Index: uint32(d.Uint()), Count: uint32(d.Uint())}
		return status(list(c, func(fn func(blob.Info) error) error { return dev.EachOf(ctx, s, fn) })), c.Send(nil)
	case opDigests:
		return status(digests(ctx, c, dev, d.Uint())), c.Send(nil)
	case opStat:
		// An optional flag turns opStat into Find.
		if len(d.Rest) > 0 && d.Bool() {
			found, err := dev.Find(ctx, ref)
			m := status(err)
			for _, in := range found {
				m = appendInfo(m, in)
			}
			return m, nil
		}
		in, err := dev.Stat(ctx, ref)
		return appendInfo(status(err), in), nil
	case opDelete, opPrefetch:
		var refs []blobref.Ref
		for len(d.Rest) > 0 {
			refs = append(refs, decodeRef(d))
		}
		if d.Err != nil {
			return nil, d.Err
		}
		if op == opPrefetch {
			return status(dev.Prefetch(ctx, refs...)), nil
		}
		// For opDelete, ref.Size carries the ring version, or 0 for a plain Delete.
		if ref.Size != 0 {
			return status(dev.DeleteSurplus(ctx, uint64(ref.Size), refs...)), nil
		}
		return status(dev.Delete(ctx, refs...)), nil
	case opVerify:
		return status(dev.Verify(ctx, ref, nil)), nil
	case opQuarantine:
		return status(dev.Quarantine(ctx, ref)), nil
	case opHold:
		return nil, s.hold(c, dev, release)
	case opUsage:
		return appendUsage(status(nil), dev.Usage()), nil
	}
	return nil, fmt.Errorf("unknown device operation %d", op)
}

// write serves opWrite. The blob data is in the request or in subsequent frames. An empty frame commits the blob.
func (s *server) write(
	ctx context.Context, c *peer.Conn, dev blobpool.Device, ref blobref.Ref, d *peer.Decoder,
) ([]byte, error) {
	back, more := d.Bytes(), d.Bool()
	if d.Err != nil {
		return nil, d.Err
	}
	w, refusal := dev.Create(ctx, ref, back)
	if refusal == nil {
		defer w.Abort()
		_, refusal = w.Write(d.Rest)
	}
	if more {
		var p []byte // grows to the size of the frames, unless it is a chunk
		defer s.streams.Add(-1)
		if s.streams.Add(1) <= maxChunks {
			buf := s.chunks.Get().(*chunk)
			defer s.chunks.Put(buf)
			p = buf[:]
		}
		// Drain the frames even after a refusal, because the caller reads the status only at the end.
		for more {
			var err error
			if p, err = c.Receive(p); err != nil {
				return nil, err
			}
			if more = len(p) > 0; more && refusal == nil {
				_, refusal = w.Write(p)
			}
		}
	}
	if refusal == nil {
		refusal = w.Commit(ctx)
	}
	return status(refusal), nil
}

func read(ctx context.Context, c *peer.Conn, dev blobpool.Device, ref blobref.Ref, d *peer.Decoder) error {
	off, n := int64(d.Uint()), int64(d.Uint())
	r, err := dev.Open(ctx, ref)
	if err != nil {
		return err
	}
	defer r.Close()
	if n > 0 {
		_, err = r.WriteRange(ctx, frames{c}, off, n)
	}
	return errors.Join(err, d.Err)
}

// list sends the blobs for which each calls its argument.
func list(c *peer.Conn, each func(func(blob.Info) error) error) error {
	var m peer.Message
	err := each(func(in blob.Info) (err error) {
		if m = appendInfo(m, in); len(m) > chunkLen/4 {
			m, err = m[:0], c.Send(m)
		}
		return err
	})
	if err == nil && len(m) > 0 {
		err = c.Send(m)
	}
	return err
}

func digests(ctx context.Context, c *peer.Conn, dev blobpool.Device, ringVersion uint64) error {
	all, err := dev.Digests(ctx, ringVersion)
	var m peer.Message
	left := len(all)
	for g, d := range all {
		m = appendDigest(m, g, d)
		if left--; left == 0 || len(m) > chunkLen/4 {
			if m, err = m[:0], c.Send(m); err != nil {
				break
			}
		}
	}
	return err
}

package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	usageEvery = 2 * time.Second
	// fetchLen is the size up to which Open fetches a blob, which saves a second call.
	fetchLen = 64 << 10
	// diskTimeout is how long a node that responds to pings may take for one frame. The node itself reports a disk
	// that hangs, and sooner.
	diskTimeout = 30 * time.Second
)

// Device implements blobpool.Remote.
type Device struct {
	node   *peer.Node
	nodeID string
	id     blobref.DeviceID
	prefix peer.Message // beginning of all requests
	usage  atomic.Pointer[blob.Usage]
	chunks sync.Pool
	wanted chan struct{} // signals that usage was read; nil unless the device is polled on demand

	lifetime context.Context
	cancel   context.CancelFunc
	polling  sync.WaitGroup
}

var _ blobpool.Remote = (*Device)(nil)

// Open returns a device of another node, which may be unreachable. The caller must call Close.
func Open(node *peer.Node, nodeID string, id blobref.DeviceID) *Device {
	return open(node, nodeID, id, nil)
}

// OpenOnDemand is like Open for a restricted node (a compute-only node without the master key), which can use only Up
// and Usage. A healthy device is polled only when its state is read. So the first result of Up or Usage after a pause
// may be old.
func OpenOnDemand(node *peer.Node, nodeID string, id blobref.DeviceID) *Device {
	return (&Device{node: node, nodeID: nodeID, id: id, wanted: make(chan struct{}, 1)}).start()
}

func open(node *peer.Node, nodeID string, id blobref.DeviceID, prefix peer.Message) *Device {
	return (&Device{node: node, nodeID: nodeID, id: id, prefix: prefix}).start()
}

func (d *Device) start() *Device {
	d.chunks.New = newChunk
	d.usage.Store(new(blob.Usage))
	d.lifetime, d.cancel = context.WithCancel(context.Background())
	d.polling.Go(d.poll)
	return d
}

// poll refreshes the cached usage until the device is closed. An on-demand device that is healthy waits for the usage
// to be read before it polls again.
func (d *Device) poll() {
	for pause := time.Duration(0); peer.Sleep(d.lifetime, pause); {
		u := *d.usage.Load()
		response, err := d.fetchUsage()
		u.Failed, pause = err, usageEvery/10
		if err == nil {
			u, pause = decodeUsage(response), usageEvery
		}
		d.usage.Store(&u)
		if d.wanted != nil && !d.node.Up(d.nodeID) {
			d.node.AwaitUp(d.lifetime, d.nodeID)
		} else if d.wanted != nil && u.Failed == nil {
			next := time.Now().Add(pause)
			select {
			case <-d.wanted:
			case <-d.lifetime.Done():
			}
			pause = time.Until(next)
		} else if d.wanted != nil {
			pause = usageEvery / 2
		}
	}
}

func (d *Device) fetchUsage() (*peer.Decoder, error) {
	request := d.request(opUsage, blobref.Ref{})
	if d.wanted == nil {
		return d.call(d.lifetime, request)
	}
	ctx, cancel := context.WithTimeout(d.lifetime, diskTimeout)
	defer cancel()
	p, err := d.node.CallMultiplexed(ctx, d.nodeID, methodUsage, request)
	if err != nil {
		return nil, err
	}
	response := &peer.Decoder{Rest: p}
	return response, decodeStatus(response)
}

func (d *Device) lastUsage() *blob.Usage {
	select {
	case d.wanted <- struct{}{}:
	default:
	}
	return d.usage.Load()
}

// ID implements blobpool.Device.
func (d *Device) ID() blobref.DeviceID { return d.id }

// Up implements blobpool.Remote.
func (d *Device) Up() bool { return d.node.Up(d.nodeID) && d.lastUsage().Failed == nil }

// Usage implements blobpool.Device.
func (d *Device) Usage() blob.Usage { return *d.lastUsage() }

// Close implements blobpool.Device.
func (d *Device) Close() error {
	d.cancel()
	d.polling.Wait()
	return nil
}

func (d *Device) request(op uint64, ref blobref.Ref) peer.Message {
	return appendRef(append(make(peer.Message, 0, 64), d.prefix...).Uint(op, uint64(d.id)), ref)
}

func (d *Device) call(ctx context.Context, request []byte) (*peer.Decoder, error) {
	c, err := d.node.Open(ctx, d.nodeID, method, request)
	if err != nil {
		return nil, err
	}
	return finish(c)
}

func receive(c *peer.Conn, buf []byte) ([]byte, error) {
	// Expect sets a timeout, and returns the function that clears it.
	defer c.Expect(diskTimeout)()
	return c.Receive(buf)
}

// finish completes a call. It returns the payload after the status, or the error that the status encodes.
func finish(c *peer.Conn) (*peer.Decoder, error) {
	p, err := receive(c, nil)
	if err != nil {
		c.Close()
		return nil, err
	}
	c.Release()
	response := &peer.Decoder{Rest: p}
	return response, decodeStatus(response)
}

// stream makes a call, and passes its frames of data to fn.
func (d *Device) stream(ctx context.Context, request []byte, fn func([]byte) error) error {
	c, err := d.node.Open(ctx, d.nodeID, method, request)
	if err != nil {
		return err
	}
	buf := d.chunks.Get().(*chunk)
	defer d.chunks.Put(buf)
	for {
		p, err := receive(c, buf[:])
		// An empty frame ends the data, and the status follows.
		if err == nil && len(p) == 0 {
			_, err = finish(c)
			return err
		}
		if err == nil {
			err = fn(p)
		}
		if err != nil {
			c.Close()
			return err
		}
	}
}

// Delete implements blobpool.Device.
func (d *Device) Delete(ctx context.Context, refs ...blobref.Ref) error {
	return d.callFor(ctx, opDelete, 0, refs)
}

// DeleteSurplus implements blobpool.Device.
func (d *Device) DeleteSurplus(ctx context.Context, ringVersion uint64, refs ...blobref.Ref) error {
	// Version 0 would mean a plain Delete.
	return d.callFor(ctx, opDelete, max(ringVersion, 1), refs)
}

// Prefetch implements blobpool.Device.
func (d *Device) Prefetch(ctx context.Context, refs ...blobref.Ref) error {
	return d.callFor(ctx, opPrefetch, 0, refs)
}

// callFor applies op to refs in batches. The ring version is sent in the Size field of each request's first reference.
func (d *Device) callFor(ctx context.Context, op, ringVersion uint64, refs []blobref.Ref) error {
	for some := range slices.Chunk(refs, 4096) {
		m := d.request(op, blobref.Ref{Size: int64(ringVersion)})
		for _, ref := range some {
			m = appendRef(m, ref)
		}
		if _, err := d.call(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// Stat implements blobpool.Device.
func (d *Device) Stat(ctx context.Context, ref blobref.Ref) (blob.Info, error) {
	response, err := d.call(ctx, d.request(opStat, ref))
	if err != nil {
		return blob.Info{}, err
	}
	in := decodeInfo(response)
	return in, response.Err
}

// Each implements blobpool.Device.
func (d *Device) Each(ctx context.Context, from, to blobref.Partition, fn func(blob.Info) error) error {
	return d.list(ctx, d.request(opList, blobref.Ref{}).Uint(uint64(from), uint64(to)), fn)
}

// EachOf implements blobpool.Device.
func (d *Device) EachOf(ctx context.Context, s blob.Slice, fn func(blob.Info) error) error {
	request := d.request(opListSlice, blobref.Ref{}).Uint(uint64(s.Partition), uint64(s.Index), uint64(s.Count))
	return d.list(ctx, request, fn)
}

func (d *Device) list(ctx context.Context, request peer.Message, fn func(blob.Info) error) error {
	return d.stream(ctx, request, func(p []byte) error {
		infos := peer.Decoder{Rest: p}
		for len(infos.Rest) > 0 && infos.Err == nil {
			in := decodeInfo(&infos)
			if infos.Err == nil {
				infos.Err = fn(in)
			}
		}
		return infos.Err
	})
}

// Find implements blobpool.Device.
func (d *Device) Find(ctx context.Context, ref blobref.Ref) (found []blob.Info, err error) {
	// The flag turns opStat into Find.
	response, err := d.call(ctx, d.request(opStat, ref).Bool(true))
	for err == nil && len(response.Rest) > 0 {
		found = append(found, decodeInfo(response))
		err = response.Err
	}
	return found, err
}

// Digests implements blobpool.Device.
func (d *Device) Digests(ctx context.Context, ringVersion uint64) (blob.Digests, error) {
	all := make(blob.Digests)
	err := d.stream(ctx, d.request(opDigests, blobref.Ref{}).Uint(ringVersion), func(p []byte) error {
		digests := peer.Decoder{Rest: p}
		for len(digests.Rest) > 0 && digests.Err == nil {
			g, digest := decodeDigest(&digests)
			all[g] = digest
		}
		return digests.Err
	})
	return all, err
}

// Verify implements blobpool.Device. The device's own node reads the blob, which is not transferred.
func (d *Device) Verify(ctx context.Context, ref blobref.Ref, limit func(ctx context.Context, n int) error) error {
	_, err := d.call(ctx, d.request(opVerify, ref))
	if err == nil && limit != nil {
		err = limit(ctx, int(ref.Size))
	}
	return err
}

// Quarantine implements blobpool.Device.
func (d *Device) Quarantine(ctx context.Context, ref blobref.Ref) error {
	_, err := d.call(ctx, d.request(opQuarantine, ref))
	return err
}

// Open implements blobpool.Device. The reader holds no resources on the other node, so the replica may have been moved
// by the time of a read.
func (d *Device) Open(ctx context.Context, ref blobref.Ref) (blobpool.DeviceReader, error) {
	r := reader{d: d, ref: ref}
	if !ref.Fragment.IsZero() { // a fragment is read at once, so a check would only cost a call
		return r, nil
	}
	if ref.Size <= fetchLen {
		body := bytes.NewBuffer(make([]byte, 0, ref.Size))
		_, err := r.WriteRange(ctx, body, 0, ref.Size)
		if _, damaged := errors.AsType[*blob.CorruptError](err); err == nil {
			return reader{d, ref, body.Bytes()}, nil
		} else if !damaged { // a part of a damaged replica may be readable
			return nil, err
		}
	}
	// An empty read checks that the replica exists.
	if _, err := r.WriteRange(ctx, io.Discard, 0, 0); err != nil {
		return nil, err
	}
	return r, nil
}

type reader struct {
	d    *Device
	ref  blobref.Ref
	body []byte // nil unless Open has fetched it
}

func (r reader) Close() error { return nil }

func (r reader) WriteRange(ctx context.Context, w io.Writer, off, n int64) (done int64, err error) {
	if off >= 0 && n > 0 && n <= int64(len(r.body))-off && ctx.Err() == nil {
		k, err := w.Write(r.body[off : off+n])
		return int64(k), err
	}
	err = r.d.stream(ctx, r.d.request(opRead, r.ref).Uint(uint64(off), uint64(n)), func(p []byte) error {
		k, err := w.Write(p)
		done += int64(k)
		return err
	})
	return done, err
}

func (r reader) ReadAt(p []byte, off int64) (int, error) {
	n, err := r.WriteRange(r.d.lifetime, bytes.NewBuffer(p[:0]), off, max(0, min(int64(len(p)), r.ref.Size-off)))
	if err == nil && int(n) < len(p) {
		err = io.EOF
	}
	return int(n), err
}

// Create implements blobpool.Device. It sends nothing, so that the pool reaches its devices in parallel. A small blob
// is one call at Commit.
func (d *Device) Create(_ context.Context, ref blobref.Ref, back blobref.BackRef) (blobpool.DeviceWriter, error) {
	if !d.node.Up(d.nodeID) {
		return nil, fmt.Errorf("%w: %s", peer.ErrUnreachable, d.nodeID)
	}
	if u := d.lastUsage(); u.Full && u.Free < ref.Size { // fail early, while the pool can still choose another device
		return nil, fmt.Errorf("%w: %d bytes free", blob.ErrNoSpace, u.Free)
	}
	w := &writer{d: d, left: ref.Size, streams: ref.Size > blob.DefaultSmallLimit}
	w.request = d.request(opWrite, ref).Bytes(back).Bool(w.streams)
	if !w.streams {
		w.request = slices.Grow(w.request, int(ref.Size))
	}
	w.ctx, w.cancel = context.WithCancel(d.lifetime)
	return w, nil
}

type writer struct {
	d       *Device
	request []byte // nil after Commit or Abort
	left    int64
	streams bool
	conn    *peer.Conn
	ctx     context.Context
	cancel  context.CancelFunc
}

func (w *writer) Write(p []byte) (_ int, err error) {
	if w.request == nil {
		return 0, blob.ErrClosed
	}
	if w.left -= int64(len(p)); w.left < 0 {
		return 0, blob.ErrSize
	}
	if !w.streams {
		w.request = append(w.request, p...)
		return len(p), nil
	}
	if w.conn == nil {
		if w.conn, err = w.d.node.Open(w.ctx, w.d.nodeID, method, w.request); err != nil {
			w.Abort()
			return 0, err
		}
	}
	defer w.conn.Expect(diskTimeout)()
	return frames{w.conn}.Write(p)
}

func (w *writer) Commit(ctx context.Context) (err error) {
	defer w.Abort()
	defer context.AfterFunc(ctx, w.cancel)()
	c := w.conn
	switch {
	case w.request == nil:
		return blob.ErrClosed
	case w.left != 0:
		return blob.ErrSize
	case !w.streams:
		_, err = w.d.call(w.ctx, w.request)
	default:
		// An empty frame asks the other node to commit.
		if err = c.Send(nil); err == nil {
			w.conn = nil
			_, err = finish(c)
		}
	}
	return err
}

func (w *writer) Abort() {
	if w.conn != nil {
		w.conn.Close()
	}
	w.conn, w.request = nil, nil
	w.cancel()
}

package nbd

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
)

// request is a command of the client.
type request struct {
	command        uint16
	cookie         uint64
	offset, length int64
}

// transmit serves requests. It returns io.EOF after the last request.
//
// A write only has to reach a cache, which costs less than waking another goroutine. So the reading goroutine executes
// writes itself, in batches. Reads and flushes wait for a disk, and run beside it.
func transmit(ctx context.Context, conn net.Conn, export Export, parallel int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var responses errgroup.Group
	responses.SetLimit(parallel)
	var sending sync.Mutex
	send := func(reply net.Buffers) error {
		sending.Lock()
		defer sending.Unlock()
		_, err := reply.WriteTo(conn)
		return err
	}
	var writes batch
	for in := bufio.NewReaderSize(conn, batchLen); ; {
		r, err := readRequest(in, export)
		if err == nil && r.command == cmdWrite {
			err = writes.add(in, r)
		}
		if err == nil && len(writes.cookies) > 0 && (r.command != cmdWrite || in.Buffered() == 0 || writes.full()) {
			err = send(net.Buffers{writes.execute(ctx, export.(Writable))})
		}
		switch {
		case err != nil:
			cancel()
			return errors.Join(err, responses.Wait())
		case r.command == cmdDisconnect: // requests in flight finish after an orderly disconnect
			return errors.Join(io.EOF, responses.Wait())
		case r.command != cmdWrite:
			responses.Go(func() error { return send(r.respond(ctx, export)) })
		}
	}
}

// batch holds the writes that have arrived together.
type batch struct {
	cookies []uint64
	offsets []int64
	buffers [][]byte
	memory  []byte // reused for the buffers
}

func (b *batch) full() bool { return len(b.memory) >= batchLen || len(b.cookies) >= maxRequests }

func (b *batch) add(in io.Reader, r request) error {
	used := len(b.memory)
	b.memory = slices.Grow(b.memory, int(r.length))[:used+int(r.length)]
	b.cookies, b.offsets = append(b.cookies, r.cookie), append(b.offsets, r.offset)
	b.buffers = append(b.buffers, b.memory[used:])
	_, err := io.ReadFull(in, b.memory[used:])
	return err
}

// execute writes and empties the batch, and returns the replies.
func (b *batch) execute(ctx context.Context, w Writable) (replies []byte) {
	var kind uint16
	var body []byte
	if w.Write(ctx, b.offsets, b.buffers) != nil {
		kind, body = chunkError, errorBody()
	}
	for _, cookie := range b.cookies {
		replies = append(appendHeader(replies, kind, cookie, len(body)), body...)
	}
	if cap(b.memory) > 16*batchLen {
		*b = batch{}
	}
	*b = batch{b.cookies[:0], b.offsets[:0], b.buffers[:0], b.memory[:0]}
	return replies
}

func readRequest(in io.Reader, export Export) (r request, err error) {
	be := binary.BigEndian
	var head [28]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return r, err
	}
	r = request{
		command: be.Uint16(head[6:]), cookie: be.Uint64(head[8:]), offset: int64(be.Uint64(head[16:])),
		length: int64(be.Uint32(head[24:])),
	}
	switch _, writable := export.(Writable); {
	case r.command == cmdDisconnect:
	// Only a flush has length 0, and every range must lie within the disk.
	case be.Uint32(head[:]) != requestMagic || (r.length == 0) != (r.command == cmdFlush) || r.offset < 0 ||
		r.offset > export.Size()-r.length:
		err = errors.New("nbd: malformed request")
	case r.command == cmdRead && r.length <= maxData, r.command == cmdBlockStatus,
		writable && (r.command == cmdFlush || r.command == cmdTrim):
	case writable && r.command == cmdWrite && r.length <= maxData:
	default:
		err = fmt.Errorf("nbd: unsupported command %d for %d bytes", r.command, r.length)
	}
	return r, err
}

// respond executes a request and returns the reply.
func (r request) respond(ctx context.Context, export Export) net.Buffers {
	be := binary.BigEndian
	// kind stays 0 (NBD_REPLY_TYPE_NONE) for replies without a payload.
	var kind uint16
	var body []byte
	var err error
	w, _ := export.(Writable)
	switch r.command {
	case cmdRead:
		kind, body = chunkData, make([]byte, 8+r.length)
		be.PutUint64(body, uint64(r.offset))
		err = export.Read(ctx, body[8:], r.offset)
	case cmdBlockStatus:
		// A hole is not reported as zeros, because qemu would treat it as allocated, and a block stream would copy it.
		state, data := uint32(stateHole), false
		if r.length, data, err = export.Extent(ctx, r.offset, r.length); data {
			state = 0
		}
		kind, body = chunkBlockStatus,
			be.AppendUint32(be.AppendUint32(be.AppendUint32(nil, contextID), uint32(r.length)), state)
	case cmdTrim:
		err = w.Trim(ctx, r.offset, r.length)
	case cmdFlush:
		err = w.Flush(ctx)
	}
	if err != nil {
		kind, body = chunkError, errorBody()
	}
	return net.Buffers{appendHeader(make([]byte, 0, 20), kind, r.cookie, len(body)), body}
}

// errorBody returns an I/O error without a message.
func errorBody() []byte { return []byte{0, 0, 0, errIO, 0, 0} }

func appendHeader(to []byte, kind uint16, cookie uint64, length int) []byte {
	be := binary.BigEndian
	to = be.AppendUint16(be.AppendUint16(be.AppendUint32(to, chunkMagic), lastChunk), kind)
	return be.AppendUint32(be.AppendUint64(to, cookie), uint32(length))
}

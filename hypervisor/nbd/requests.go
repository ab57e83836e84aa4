package nbd

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"golang.org/x/sync/errgroup"
)

// request is a command of the client.
type request struct {
	command        uint16
	cookie         uint64
	offset, length int64
	data           []byte // data of a write
}

// transmit serves requests. It returns io.EOF after the last request.
func transmit(ctx context.Context, conn net.Conn, export Export, parallel int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var responses errgroup.Group
	var sending sync.Mutex
	responses.SetLimit(parallel)
	for in := bufio.NewReaderSize(conn, 8<<10); ; {
		r, err := readRequest(in, export)
		if err != nil || r.command == cmdDisconnect {
			// Requests in flight finish after an orderly disconnect, but are canceled after an error.
			if err == nil {
				err = io.EOF
			} else {
				cancel()
			}
			return errors.Join(err, responses.Wait())
		}
		responses.Go(func() error {
			reply := r.respond(ctx, export)
			sending.Lock()
			defer sending.Unlock()
			_, err := reply.WriteTo(conn)
			return err
		})
	}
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
		r.data = make([]byte, r.length)
		_, err = io.ReadFull(in, r.data)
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
	case cmdWrite:
		err = w.Write(ctx, r.data, r.offset)
	case cmdTrim:
		err = w.Trim(ctx, r.offset, r.length)
	case cmdFlush:
		err = w.Flush(ctx)
	}
	if err != nil {
		kind, body = chunkError, append(be.AppendUint32(nil, errIO), 0, 0) // without a message
	}
	head := be.AppendUint16(be.AppendUint16(be.AppendUint32(make([]byte, 0, 20), chunkMagic), lastChunk), kind)
	return net.Buffers{be.AppendUint32(be.AppendUint64(head, r.cookie), uint32(len(body))), body}
}

// Package nbd serves disks by the Network Block Device protocol
// (https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md), as far as qemu needs it for a file: fixed
// newstyle negotiation, structured replies, reads, block status, writes, trims and flushes.
//
// A read returns all requested bytes or an error. The caller decides which exports a client may use. The package does
// not know where the bytes come from.
package nbd

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"time"
)

// Export is a disk. One connection calls its methods, one at a time, with ranges inside the disk.
type Export interface {
	Size() int64
	// Read fills p with the bytes at an offset.
	Read(ctx context.Context, p []byte, offset int64) error
	// Extent returns the length, from 1 to limit, of the data run or hole that starts at offset. Holes read as zeros.
	Extent(ctx context.Context, offset, limit int64) (length int64, data bool, err error)
}

// Writable is an export that can be changed. Its methods are called concurrently. FUA is not offered, so
// qemu follows such a write with a flush.
type Writable interface {
	Export
	// Write gets all writes that have arrived together. It must not keep the buffers.
	Write(ctx context.Context, offsets []int64, buffers [][]byte) error
	Trim(ctx context.Context, offset, length int64) error
	// Flush makes all completed changes durable.
	Flush(ctx context.Context) error
}

// NBD protocol constants.
const (
	optionReplyMagic = 0x3e889045565a9
	requestMagic     = 0x25609513
	chunkMagic       = 0x668e33ef

	optGo, optStructuredReply, optSetMetaContext = 7, 8, 10
	repAck, repInfo, repMetaContext              = 1, 3, 4
	repUnsupported, repUnknown                   = 1<<31 + 1, 1<<31 + 6
	cmdRead, cmdDisconnect, cmdBlockStatus       = 0, 2, 7
	cmdWrite, cmdFlush, cmdTrim                  = 1, 3, 4
	chunkData, chunkBlockStatus, chunkError      = 1, 5, 1<<15 + 1

	readOnly   = 3          // transmission flags HAS_FLAGS and READ_ONLY
	readWrite  = 1 | 4 | 32 // HAS_FLAGS, SEND_FLUSH and SEND_TRIM
	lastChunk  = 1
	stateHole  = 1
	errIO      = 5
	contextID  = 1
	allocation = "base:allocation"
)

// Limits of a connection.
const (
	maxOption      = 8 << 10
	maxRequests    = 32        // in-flight limit; above qemu's, so that a disconnect is noticed at once
	batchLen       = 128 << 10 // bytes that are read at once
	maxData        = 32 << 20
	maxNegotiation = time.Minute
)

// Refuse tells a client that the export it has asked for is not available.
func Refuse(conn net.Conn) error { return reply(conn, optGo, repUnknown, nil) }

// Transmit serves the export that a client has asked for, until the client ends the connection or ctx is done. It
// closes the connection. It may run in another process than Negotiate.
func Transmit(ctx context.Context, conn net.Conn, export Export) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	flags, parallel := byte(readOnly), 1
	if _, ok := export.(Writable); ok {
		flags, parallel = readWrite, maxRequests
	}
	// NBD_INFO_EXPORT: the type (0), the size and 16 bits of transmission flags.
	info := binary.BigEndian.AppendUint64([]byte{0, 0}, uint64(export.Size()))
	err := errors.Join(reply(conn, optGo, repInfo, append(info, 0, flags)), reply(conn, optGo, repAck, nil),
		conn.SetDeadline(time.Time{}))
	if err == nil {
		err = transmit(ctx, conn, export, parallel)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// Negotiate responds to options until the client requests an export, and returns the export's name. It reads nothing
// beyond that request. Call Transmit or Refuse next.
func Negotiate(conn net.Conn) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(maxNegotiation)); err != nil {
		return "", err
	}
	be := binary.BigEndian
	_, err := io.WriteString(conn, "NBDMAGICIHAVEOPT\x00\x01") // fixed newstyle
	if err == nil {
		_, err = io.CopyN(io.Discard, conn, 4) // the flags of the client
	}
	for structured := false; err == nil; {
		var head struct {
			Magic          [8]byte
			Option, Length uint32
		}
		if err := binary.Read(conn, be, &head); err != nil {
			return "", err
		}
		if string(head.Magic[:]) != "IHAVEOPT" || head.Length > maxOption {
			return "", errors.New("nbd: malformed option")
		}
		body := make([]byte, head.Length)
		switch _, err = io.ReadFull(conn, body); {
		case err != nil:
		case head.Option == optStructuredReply:
			structured, err = true, reply(conn, head.Option, repAck, nil)
		case head.Option == optSetMetaContext && bytes.HasSuffix(body, []byte(allocation)):
			err = errors.Join(reply(conn, head.Option, repMetaContext,
				append(be.AppendUint32(nil, contextID), allocation...)), reply(conn, head.Option, repAck, nil))
		// Structured replies are required. The body begins with the length-prefixed export name.
		case head.Option == optGo && structured && head.Length >= 4 && be.Uint32(body) <= head.Length-4:
			return string(body[4:][:be.Uint32(body)]), nil
		default:
			err = reply(conn, head.Option, repUnsupported, nil)
		}
	}
	return "", err
}

func reply(w io.Writer, option, kind uint32, body []byte) error {
	be := binary.BigEndian
	_, err := w.Write(slices.Concat(be.AppendUint64(nil, optionReplyMagic), be.AppendUint32(nil, option),
		be.AppendUint32(nil, kind), be.AppendUint32(nil, uint32(len(body))), body))
	return err
}

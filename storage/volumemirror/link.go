package volumemirror

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// The kinds of messages. The processes at both ends outlive upgrades, so the numbers and formats must not change.
const (
	opWrite      = 1  // has no response
	opZero       = 2  // has no response
	opHello      = 3  // returns the flush count, the bitmap and the sizes
	opPing       = 4  // fails if a file was shortened or replaced
	opSums       = 5  // returns the offset of the next data, and the SHA-256 of each block if all are readable
	opFlush      = 6  // offset is the number of the flush
	opResize     = 7  // creates the file if it is missing
	opPut        = 8  // writes a whole file, atomically and durably
	opRemove     = 9  // removes a file durably
	opCheckpoint = 10 // replaces the bitmap
	opDropCache  = 11
	opResponse   = 12
	opError      = 13 // the mirror's last message
)

const (
	responseTimeout = 20 * time.Second // for the mirror to accept data, or to respond
	headerLen       = 22
	maxData         = 32 << 20
	bufferLen       = 64 << 10
	maxCalls        = 16 // more than a Set ever has in flight
)

type message struct {
	op             byte
	name           string
	offset, length int64
	data           []byte
}

func (m *message) write(w *bufio.Writer) error {
	be := binary.BigEndian
	head := be.AppendUint32(append(w.AvailableBuffer(), m.op, byte(len(m.name))), uint32(len(m.data)))
	head = be.AppendUint64(be.AppendUint64(head, uint64(m.offset)), uint64(m.length))
	_, _ = w.Write(append(head, m.name...)) // the next Write repeats an error
	_, err := w.Write(m.data)
	return err
}

// read reads the next message, and reuses the memory of the last.
func (m *message) read(r *bufio.Reader) error {
	be := binary.BigEndian
	head, err := r.Peek(headerLen)
	if err == nil {
		head, err = r.Peek(headerLen + int(head[1]))
	}
	if err != nil {
		return err
	}
	size, offset, length := int(be.Uint32(head[2:])), be.Uint64(head[6:]), be.Uint64(head[14:])
	if size > maxData || offset > maxFileSize || length > maxFileSize {
		return peer.ErrMalformed
	}
	if cap(m.data) > 2*extentSize {
		m.data = nil
	}
	*m = message{head[0], string(head[headerLen:]), int64(offset), int64(length), slices.Grow(m.data[:0], size)[:size]}
	_, _ = r.Discard(len(head))
	_, err = io.ReadFull(r, m.data)
	return err
}

// link is the primary's end of a connection. Its owner sends one message at a time. Any error ends it.
type link struct {
	conn    net.Conn
	out     *bufio.Writer
	waiting chan chan []byte // calls without a response, in order
	life    context.Context  // its cause is why the link has ended
	end     context.CancelCauseFunc
}

func newLink(conn net.Conn) *link {
	l := &link{conn: conn, waiting: make(chan chan []byte, maxCalls)}
	l.out = bufio.NewWriterSize(l, bufferLen)
	l.life, l.end = context.WithCancelCause(context.Background())
	context.AfterFunc(l.life, func() { _ = conn.Close() })
	go func() { l.end(l.receive()) }() // returns when conn is closed
	return l
}

var errDisconnected = errors.New("volumemirror: the mirror is not connected")

// err returns why the link has ended, or nil. l may be nil.
func (l *link) err() error {
	if l == nil {
		return errDisconnected
	}
	return context.Cause(l.life)
}

// Write writes to the connection, with a timeout.
func (l *link) Write(p []byte) (int, error) {
	defer time.AfterFunc(responseTimeout, l.timeOut).Stop() // a write deadline would not cover a TLS handshake
	n, err := l.conn.Write(p)
	if err != nil {
		l.end(fmt.Errorf("volumemirror: send to the mirror: %w", err))
	}
	return n, err
}

func (l *link) timeOut() {
	l.end(fmt.Errorf("volumemirror: the mirror has not responded for %v", responseTimeout))
}

func (l *link) receive() error {
	for in := bufio.NewReader(l.conn); ; {
		var m message
		if err := m.read(in); err != nil {
			return fmt.Errorf("volumemirror: connection to the mirror: %w", err)
		}
		if m.op != opResponse {
			return fmt.Errorf("volumemirror: the mirror has failed: %.300q", m.data)
		}
		select {
		case call := <-l.waiting:
			call <- m.data
		default:
			return peer.ErrMalformed
		}
	}
}

// send buffers a message that has no response. The next call reports a failure.
func (l *link) send(m message) {
	if l.err() == nil {
		_ = m.write(l.out)
	}
}

// start sends a request. Other messages may be sent while its caller waits.
func (l *link) start(m message) (wait func() ([]byte, error)) {
	if err := l.err(); err != nil {
		return func() ([]byte, error) { return nil, err }
	}
	response := make(chan []byte, 1)
	select {
	case l.waiting <- response:
	default:
		l.end(errors.New("volumemirror: too many requests in flight"))
	}
	l.send(m)
	_ = l.out.Flush()
	return func() ([]byte, error) {
		select {
		case data := <-response:
			return data, nil
		case <-time.After(responseTimeout):
			l.timeOut()
		case <-l.life.Done():
		}
		return nil, l.err()
	}
}

func (l *link) call(m message) error {
	_, err := l.start(m)()
	return err
}

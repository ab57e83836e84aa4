package regions

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// link is the network between two sites: TCP proxies that can delay and cut. A new link has no delay.
type link struct {
	listen func(ctx context.Context, network, address string) (net.Listener, error)
	dial   func(ctx context.Context, network, address string) (net.Conn, error)

	delay, bytes atomic.Int64
	cut          atomic.Bool
	conns        sync.Map // of net.Conn
}

// SetRoundTrip delays all data by half of d in each direction.
func (l *link) SetRoundTrip(d time.Duration) { l.delay.Store(int64(d / 2)) }

// Bytes returns how many bytes have passed in both directions.
func (l *link) Bytes() int64 { return l.bytes.Load() }

// Cut closes all connections, and each new one until Restore is called.
func (l *link) Cut() {
	l.cut.Store(true)
	for conn := range l.conns.Range {
		conn.(net.Conn).Close()
	}
}

func (l *link) Restore() { l.cut.Store(false) }

// proxy returns an address that leads to target over the link.
func (l *link) proxy(t testing.TB, target string) string {
	listener := testutil.MustGet(l.listen(t.Context(), "tcp", "127.0.0.1:0"))(t)
	context.AfterFunc(t.Context(), func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go l.connect(conn, target)
		}
	}()
	return listener.Addr().String()
}

func (l *link) connect(client net.Conn, target string) {
	defer client.Close()
	l.conns.Store(client, nil)
	defer l.conns.Delete(client)
	if l.cut.Load() {
		return
	}
	if server, err := l.dial(context.Background(), "tcp", target); err == nil {
		go l.forward(server, client)
		l.forward(client, server)
	}
}

func (l *link) forward(to, from net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	window := make(chan packet, 256)
	go func() {
		defer close(window)
		for buffer := make([]byte, 64<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			l.bytes.Add(int64(n))
			window <- packet{bytes.Clone(buffer[:n]), time.Now().Add(time.Duration(l.delay.Load()))}
		}
	}()
	defer to.Close()
	for p := range window {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // the other direction notices a closed connection, and closes from
	}
}

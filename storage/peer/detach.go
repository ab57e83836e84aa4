package peer

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
)

// Detached is the connection of a call that another process continues, without a port or a node key of its own.
type Detached struct {
	Socket *os.File
	Secret []byte // known only to the two ends of this connection (RFC 8446, section 7.5)
}

// Detach ends a call and returns its connection, whose socket the caller closes. The handler detaches after it has sent
// its last frame, and the caller after it has received that frame.
func (c *Conn) Detach() (d Detached, err error) {
	socket, ok := c.raw.Conn.(interface{ File() (*os.File, error) })
	if c.tls == nil {
		return d, errMultiplexed
	}
	defer c.Close()
	if !ok {
		return d, errors.New("peer: only a connection of the operating system can be detached")
	}
	state := c.tls.ConnectionState()
	if d.Secret, err = state.ExportKeyingMaterial("EXPORTER-aureole-detached", nil, ed25519.SeedSize); err != nil {
		return d, err
	}
	d.Socket, err = socket.File()
	return d, err
}

// Resume begins a new TLS session on a duplicate of the socket. The state of the old session cannot leave its process.
// Go has no pre-shared keys, so both ends derive the same certificate key from the secret, and accept only that one.
func (d Detached) Resume(caller bool) (net.Conn, error) {
	if len(d.Secret) != ed25519.SeedSize {
		return nil, ErrMalformed
	}
	key := ed25519.NewKeyFromSeed(d.Secret)
	self := new(x509.Certificate)
	leaf, err := x509.CreateCertificate(rand.Reader, self, self, key.Public(), key)
	if err != nil {
		return nil, err
	}
	i := identity{certificates: []tls.Certificate{{Certificate: [][]byte{leaf}, PrivateKey: key}}}
	cfg := i.client(func(all []*x509.Certificate) error {
		if !keyOf(all[0]).Equal(key.Public()) {
			return errForeign
		}
		return nil
	})
	cfg.ClientAuth, cfg.NextProtos = tls.RequireAnyClientCert, nil // the two processes may be older than their nodes
	raw, err := net.FileConn(d.Socket)
	if err != nil {
		return nil, fmt.Errorf("peer: resume a connection: %w", err)
	}
	side := tls.Server
	if caller {
		side = tls.Client
	}
	c := &resumed{raw: corked{Conn: raw, ahead: new(frameBuffer)}, out: frameBuffer{sealed: []byte{}}}
	c.Conn = side(&c.raw, cfg)
	return c, nil
}

// resumed sends all TLS records of a write with one system call.
type resumed struct {
	*tls.Conn
	raw corked
	out frameBuffer
}

func (c *resumed) Write(p []byte) (int, error) {
	if err := c.Handshake(); err != nil {
		return 0, err
	}
	c.raw.cork(&c.out)
	n, err := c.Conn.Write(p)
	return n, c.raw.uncork(&c.out, err)
}

// Close does not wait to send an alert.
func (c *resumed) Close() error { return c.raw.Close() }

package region

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/platform"
)

const (
	controlTimeout = 10 * time.Second // bounds a handshake, and a call without data
	stallTimeout   = 2 * time.Minute  // aborts a call that transfers no data for this long
	idleTimeout    = time.Minute      // closes an idle client connection; servers wait longer
	keptConns      = 256
	limitedRead    = 16 << 10 // bytes; parallel calls alternate in chunks of this size under a bandwidth limit
)

// link holds the connections to the peer, and shares the bandwidth among them.
type link struct {
	state          *State
	sealer         *iam.Sealer
	network        platform.Network
	sent, received *rate.Limiter

	mu        sync.Mutex
	site      string          // site that transport connects to
	transport *http.Transport // nil before the first call
}

func newLink(state *State, sealer *iam.Sealer, network platform.Network) *link {
	return &link{
		state: state, sealer: sealer, network: network,
		sent: rate.NewLimiter(MinLimit, MinLimit), received: rate.NewLimiter(MinLimit, MinLimit),
	}
}

// privateKey returns the key of this region.
func (l *link) privateKey(p *pairRecord) (ed25519.PrivateKey, error) {
	seed, err := l.sealer.Open(pairs.Prefix, p.Sealed)
	if err != nil {
		return nil, fmt.Errorf("the key of this region: %w", err)
	}
	return ed25519.NewKeyFromSeed([]byte(seed.Reveal())), nil
}

// certificate returns a certificate for the key of this region. The peer verifies only the public key, so clock skew
// cannot break the link.
func (l *link) certificate() (*tls.Certificate, error) {
	key, err := l.privateKey(&l.state.now().pairRecord)
	if err != nil {
		return nil, err
	}
	template := new(x509.Certificate)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// tlsConfig returns the settings for either end of a connection.
func (l *link) tlsConfig(accepts func(ed25519.PublicKey) bool) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return l.certificate() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return l.certificate() },
		InsecureSkipVerify:   true, // VerifyConnection compares the key instead
		VerifyConnection: func(c tls.ConnectionState) error {
			if key := keyOf(&c); key == nil || !accepts(key) {
				return errOtherKey
			}
			return nil
		},
	}
}

var errOtherKey = errors.New("the remote server has a different key, so it has cut the pair or is another installation")

func keyOf(c *tls.ConnectionState) ed25519.PublicKey {
	key, _ := c.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	return key
}

// transportTo returns the connections to a region.
func (l *link) transportTo(to *Site) *http.Transport {
	// A change of either key, or of the addresses, needs new connections.
	site := fmt.Sprintf("%x %x %q", l.state.now().Sealed, to.Key, to.Addresses)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.site == site {
		return l.transport
	}
	if l.transport != nil {
		l.transport.CloseIdleConnections()
	}
	config := l.tlsConfig(func(key ed25519.PublicKey) bool { return key.Equal(to.Key) })
	var preferred atomic.Int64 // the position of the address to try first
	l.site, l.transport = site, &http.Transport{
		MaxIdleConnsPerHost: keptConns, IdleConnTimeout: idleTimeout, DisableCompression: true,
		MaxResponseHeaderBytes: maxHeader,
		DialTLSContext: func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
			for range to.Addresses {
				n := preferred.Load()
				if conn, err = l.dial(ctx, config, to.Addresses[int(n)%len(to.Addresses)]); err == nil {
					break
				}
				preferred.CompareAndSwap(n, n+1)
			}
			return conn, err
		},
	}
	return l.transport
}

// dial connects to an address and completes the TLS handshake.
func (l *link) dial(ctx context.Context, config *tls.Config, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	raw, err := l.network.DialTCP(ctx, address)
	if err != nil {
		return nil, err
	}
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // a proxy may route by it
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return conn, nil
}

func (l *link) closeIdle() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.transport != nil {
		l.transport.CloseIdleConnections()
	}
}

// transfer is one call, on either side. Its context ends when the call stalls.
type transfer struct {
	link    *link
	account string // empty for control calls, which are exempt from the bandwidth limit
	ctx     context.Context
	cancel  context.CancelCauseFunc
	stall   *time.Timer
}

var (
	errStalled   = errors.New("no data was transferred for " + stallTimeout.String())
	errNotShared = errors.New("the account is not shared, or the pair was cut")
)

func (l *link) begin(ctx context.Context, account string) *transfer {
	t := &transfer{link: l, account: account}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	t.stall = time.AfterFunc(stallTimeout, func() { t.cancel(errStalled) })
	return t
}

func (t *transfer) end() {
	t.stall.Stop()
	t.cancel(nil)
}

type readerFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// pace returns a reader that enforces the bandwidth limit, and fails once the account is no longer shared.
func (t *transfer) pace(r io.Reader, limiter *rate.Limiter) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		now := t.link.state.now()
		if t.account != "" && !now.shares(t.account) {
			return 0, unavailable(errNotShared)
		}
		limited := t.account != "" && now.Limit > 0
		if limited {
			p = p[:min(len(p), limitedRead)]
			limiter.SetLimit(rate.Limit(now.Limit))
		}
		n, err := r.Read(p)
		if limited {
			if err := limiter.WaitN(t.ctx, n); err != nil {
				return 0, unavailable(err)
			}
		}
		t.stall.Reset(stallTimeout)
		return n, err
	})
}

// receive returns a reader for what the peer sends. A broken stream is an ErrUnavailable.
func (t *transfer) receive(r io.Reader) io.Reader {
	return t.pace(readerFunc(func(p []byte) (int, error) {
		n, err := r.Read(p)
		if err != nil && !errors.Is(err, io.EOF) {
			err = unavailable(err)
		}
		return n, err
	}), t.link.received)
}

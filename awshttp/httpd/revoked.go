package httpd

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// checkSignersEvery is the interval at which DisconnectRevoked looks at the credentials of running requests.
const checkSignersEvery = 3 * time.Second

// signer holds the credentials of a connection's current request, or the zero value.
type signer struct {
	mu   sync.Mutex
	live iam.Live
}

func (s *signer) set(live iam.Live) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live = live
}

func (s *signer) get() iam.Live {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live
}

// TrackCredentials registers the credentials of a request whose body or response may take long. See
// [Server.DisconnectRevoked].
func TrackCredentials(ctx *fasthttp.RequestCtx, live iam.Live) {
	if c := connOf(ctx); c != nil {
		c.signer.set(live)
	}
}

// DisconnectRevoked closes the connections of running requests whose credentials have been revoked, until ctx is done.
func (s *Server) DisconnectRevoked(ctx context.Context) {
	for tick := time.Tick(checkSignersEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		for _, c := range s.conns() {
			live := c.signer.get()
			if live == (iam.Live{}) {
				continue
			}
			// The connection may have gone on to another request during the check.
			if _, err := live.Principal(ctx); errs.KindOf(err) == errs.Denied && c.signer.get() == live {
				c.abort()
			}
		}
	}
}

func (s *Server) conns() (all []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.mu.listeners {
		l.mu.Lock()
		all = slices.AppendSeq(all, maps.Keys(l.mu.conns))
		l.mu.Unlock()
	}
	return all
}

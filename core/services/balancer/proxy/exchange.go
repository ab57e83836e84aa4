package proxy

import (
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// exchange holds the state of one HTTP request, or of one connection to a TCP or TLS listener.
type exchange struct {
	proxy        *Proxy
	table        *table
	listener     *listener
	client, node netip.AddrPort
	tls          *tls.ConnectionState

	rule    *balancer.Rule // nil for a refused request
	pool    *pool          // nil unless the rule forwards
	backend balancer.Backend
	target  *target // nil if there is none

	began, forwarded, responded time.Time
	handshake                   time.Duration // set only for non-HTTP listeners
	received                    atomic.Int64  // bytes, without headers
	sent                        int64

	// Only for HTTP.
	http.ResponseWriter
	request              *http.Request
	trace                string
	status, targetStatus int
	matchSteps           int         // see maxMatchSteps
	newHost              string      // the host as rewritten by transforms, if any
	newURL               *url.URL    // likewise
	identity             http.Header // identity headers of a user who has signed in
	ambiguous            bool        // risk of HTTP desync: reuse neither the client's nor the target's connection
}

func (s *socket) begin(t *table, l *listener, client string) *exchange {
	x := &exchange{proxy: s.proxy, table: t, listener: l, node: s.at, began: time.Now()}
	x.client, _ = netip.ParseAddrPort(client) // comes from the kernel, so it is valid
	return x
}

func (x *exchange) classic() bool { return x.table.Balancer.Type == balancer.Classic }

// conn returns the connection of a request.
func (x *exchange) conn() *conn { return x.request.Context().Value(connKey{}).(*conn) }

// route chooses a group and a target for a rule that forwards, and reports whether there is a target.
func (x *exchange) route() bool {
	if x.pool = x.chooseGroup(); x.pool == nil {
		return false
	}
	if x.backend = x.pool.backend(x.listener); x.backend.Stickiness.Enabled && x.request != nil {
		x.use(x.pool.find(readStickyCookie(x.request, x.targetCookie()), x.began))
	}
	if x.target == nil {
		x.use(x.pool.choose(x.node.Addr(), x.client.Addr(), nil))
	}
	return x.target != nil
}

// chooseGroup returns the target group that a valid stickiness cookie names, or else picks one at random by weight.
func (x *exchange) chooseGroup() (chosen *pool) {
	action, pools := &x.rule.Action, x.table.pools
	if x.classic() {
		return pools[x.table.Balancer.ID]
	}
	if action.StickySeconds > 0 && x.request != nil {
		for _, e := range readStickyCookie(x.request, groupCookie) {
			for _, w := range action.Forward {
				if g := pools[w.Group]; g != nil && g.token == e.token && e.valid(x.began) {
					return g
				}
			}
		}
	}
	total := 0
	for _, w := range action.Forward {
		// Weighted reservoir sampling.
		if total += w.Weight; w.Weight > 0 && rand.IntN(total) < w.Weight {
			chosen = pools[w.Group]
		}
	}
	return chosen
}

// use switches the exchange to target t, which may be nil, and updates the outstanding request counts.
func (x *exchange) use(t *target) {
	if x.target != nil {
		x.target.outstanding.Add(-1)
	}
	x.target = t
	if t != nil {
		t.outstanding.Add(1)
	}
}

// try calls send for the target. If the target cannot be connected, another target gets one attempt.
func (x *exchange) try(send func() error) error {
	for attempt := 1; ; attempt++ {
		x.forwarded = time.Now()
		err := send()
		if !errors.Is(err, errConnect) {
			return err
		}
		x.proxy.meter.add(x.pool.ID, ConnectErrors)
		other := x.pool.choose(x.node.Addr(), x.client.Addr(), x.target)
		// A request body that has been partly consumed cannot be resent.
		if attempt == 2 || other == nil || x.received.Load() > 0 {
			return err
		}
		x.use(other)
	}
}

// end counts and logs the exchange.
func (x *exchange) end() {
	x.proxy.meter.count(x)
	// A Network Load Balancer logs only TLS connections.
	if b := x.table.Balancer; b.Attributes.AccessLog.Enabled && (b.Type != balancer.Network || x.tls != nil) {
		x.proxy.logs[balancer.AccessLogs].write(x.logLine())
	}
	x.use(nil)
}

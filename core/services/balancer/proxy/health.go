package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// checker holds the health check settings of one target.
type checker struct {
	balancer.HealthCheck
	group, groupName                        string
	registered                              int64
	http2, classic, draining, proxyProtocol bool
	grpc, logged                            bool
	unhealthyDrain                          time.Duration
}

// checkHealth checks a target at once and then at each interval, until ctx is done.
func (p *Proxy) checkHealth(ctx context.Context, t *target, c checker) {
	var last Result
	lastHealthy := time.Now()
	for inARow, next := 0, time.Now(); sleep(ctx, time.Until(next)); {
		next = time.Now().Add(time.Duration(max(c.IntervalSeconds, 1)) * time.Second)
		r := p.probe(ctx, t, c)
		inARow++
		if r.Healthy != last.Healthy {
			inARow = 1
		}
		last = r
		p.mu.Lock()
		known := p.results[t.key]
		if known.Healthy {
			lastHealthy = time.Now()
		}
		// A target that was healthy keeps its connections for the unhealthy draining interval.
		r.Draining = !r.Healthy && (known.Healthy || known.Draining) && time.Since(lastHealthy) < c.unhealthyDrain
		if ctx.Err() == nil && c.changes(known, r, inARow) {
			p.setResult(t, c.group, r)
		}
		p.mu.Unlock()
	}
}

// setResult updates routing for a new health check result. The caller holds p.mu.
func (p *Proxy) setResult(t *target, group string, r Result) {
	p.results[t.key] = r
	if r.Healthy {
		t.healthySince.Store(new(time.Now()))
	}
	table := p.table.Load()
	g := table.pools[group]
	// Recompute which of the group's targets get traffic.
	p.fill(table, g)
	// An unhealthy target stays in use if its group fails open.
	if table.Balancer.Type == balancer.Network && !g.Keeps(r) && !g.uses(t) {
		p.upstream.closeIf(func(c *conn) bool { return c.owner == t })
	}
	p.notify()
}

// changes reports whether r, after inARow consecutive successes or failures, should replace the known result. A new
// failure reason does so only once per unhealthy threshold, because each change costs a metadata commit.
func (c checker) changes(known, r Result, inARow int) bool {
	switch {
	case r == known:
		return false
	case r.Healthy: // a new target needs only one success
		return inARow >= c.Healthy || known == Result{}
	}
	return inARow%max(c.Unhealthy, 1) == 0 || known.Draining && !r.Draining
}

func (p *Proxy) probe(ctx context.Context, t *target, c checker) Result {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(c.TimeoutSeconds)*time.Second)
	defer cancel()
	began := time.Now()
	status, err := c.exchange(ctx, t)
	if c.logged && !errors.Is(ctx.Err(), context.Canceled) {
		p.logs[balancer.HealthLogs].write(c.logLine(t, began, status, err), true)
	}
	return c.classify(status, err)
}

func (c checker) classify(status int, err error) Result {
	switch {
	case isTimeout(err) && c.Protocol.IsHTTP():
		return Result{Failure: Timeout}
	case err != nil:
		return Result{Failure: Failed}
	case c.Protocol.IsHTTP() && !hasCode(cmp.Or(c.Codes, "200"), status):
		return Result{Failure: CodeMismatch, Status: status}
	}
	return Result{Healthy: true}
}

// exchange performs one health check and returns the HTTP or gRPC status, or 0 for TCP and TLS.
func (c checker) exchange(ctx context.Context, t *target) (status int, _ error) {
	address := t.address(c.Port)
	conn, err := t.dial(ctx, address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if c.proxyProtocol { // a failure shows at the next use of the connection
		_, _ = conn.Write(proxyHeader(netip.MustParseAddrPort(conn.LocalAddr().String()),
			netip.MustParseAddrPort(address)))
	}
	switch c.Protocol {
	case balancer.TCP:
		return 0, nil
	case balancer.TLS:
		return 0, tls.Client(conn, targetTLS()).HandshakeContext(ctx)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme(c.Protocol)+"://"+address+c.Path, nil)
	if err != nil {
		return 0, err
	}
	r.Close, r.URL.Host, r.Host = true, address, strings.TrimSuffix(address, ":80")
	r.Header.Set("User-Agent", either(c.classic, "ELB-HealthChecker/1.0", "ELB-HealthChecker/2.0"))
	if c.grpc { // a call with an empty message
		r.Method, r.Body = http.MethodPost, io.NopCloser(strings.NewReader("\x00\x00\x00\x00\x00"))
		r.Header.Set("Content-Type", "application/grpc")
		r.Header.Set("Te", "trailers")
	}
	response, err := newTransport(c.http2, func(context.Context, string, string) (net.Conn, error) {
		return conn, nil
	}).RoundTrip(r)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, 64<<10) // unread data would reset the connection
	if c.grpc {
		return strconv.Atoi(cmp.Or(response.Trailer.Get("Grpc-Status"), response.Header.Get("Grpc-Status")))
	}
	return response.StatusCode, nil
}

// hasCode reports whether a list such as 200,300-399 has a status.
func hasCode(list string, status int) bool {
	for item := range strings.SplitSeq(list, ",") {
		first, last, _ := strings.Cut(strings.TrimSpace(item), "-")
		from, _ := strconv.Atoi(first)
		if to, _ := strconv.Atoi(cmp.Or(last, first)); from <= status && status <= to {
			return true
		}
	}
	return false
}

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

func scheme(p balancer.Protocol) string { return either(p.IsSecure(), "https", "http") }

func either[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

package proxy

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const logTime = "2006-01-02T15:04:05.000000Z"

func (p *Proxy) rotateLogs(now bool) {
	for kind := range p.logs {
		p.logs[kind].rotate(now)
	}
}

// nextLog is like accessLog.next, for all logs.
func (p *Proxy) nextLog(delivered uint32) (f *LogFile) {
	for kind := range p.logs {
		next := p.logs[kind].next(delivered)
		f = cmp.Or(f, next)
	}
	return f
}

// tlsLogLine returns the access log entry for a connection to a TLS listener of a network load balancer.
func (x *exchange) tlsLogLine() string {
	const layout = "2006-01-02T15:04:05"
	suite, version := describeTLS(x.tls)
	return fmt.Sprintf("tls 2.0 %s %s %s %s %s %d %d %d %d - - - %s %s - %s %s - - %s\n",
		time.Now().UTC().Format(layout), x.table.Balancer.ID, x.listener.ID, x.client, x.node,
		time.Since(x.began).Milliseconds(), x.handshake.Milliseconds(), x.received.Load(), x.sent, suite,
		strings.ToLower(strings.ReplaceAll(version, ".", "")), cmp.Or(url.PathEscape(x.tls.ServerName), "-"),
		cmp.Or(x.tls.NegotiatedProtocol, "-"), x.began.UTC().Format(layout))
}

// logConnection writes the connection log entry for a connection to an application load balancer. state is nil without
// TLS.
func (p *Proxy) logConnection(c *conn, state *tls.ConnectionState) {
	suite, version, status := "-", "-", "-"
	if state != nil && state.HandshakeComplete {
		suite, version = describeTLS(state)
		status = "Success"
	} else if state != nil {
		status = "Failed:UnmappedConnectionError"
	}
	client, node := c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr)
	p.logs[balancer.ConnectionLogs].write(fmt.Sprintf(`%s %s %d %d %s %s - "-" - - %s %s`+"\n",
		c.opened.UTC().Format(logTime), client.IP, client.Port, node.Port, version, suite, status, c.trace), true)
}

// logLine returns the log entry for a health check, which has ended with a status or an error.
func (c checker) logLine(t *target, began time.Time, status int, err error) string {
	kind := either(c.grpc, "grpc", either(c.http2, "h2", scheme(c.Protocol)))
	outcome := "PASS " + strconv.Itoa(status) + " -"
	switch {
	case isTimeout(err):
		outcome = "FAIL - RequestTimedOut"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.ECONNREFUSED):
		outcome = "FAIL - ConnectionReset"
	case err != nil:
		outcome = "FAIL - TargetError"
	case !c.classify(status, nil).Healthy:
		outcome = "FAIL " + strconv.Itoa(status) + either(status >= 500, " TargetError", " ResponseCodeMismatch")
	}
	return fmt.Sprintf("%s %s %.9f %s %s %s\n", kind, began.UTC().Format(logTime), time.Since(began).Seconds(),
		t.address(c.Port), c.groupName, outcome)
}

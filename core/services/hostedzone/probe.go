package hostedzone

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// Limits of a probe.
const (
	probeTimeout = 4 * time.Second // for the connection, and again for the response
	maxResponse  = 64 << 10        // bytes with the headers
	maxSearched  = 5120            // bytes of the body
)

func (c *CheckConfig) target() (*url.URL, error) {
	return url.ParseRequestURI("/" + strings.TrimPrefix(c.Path, "/"))
}

// probe connects to the endpoint once. The report quotes nothing that the endpoint sent, and reveals nothing about the
// server's network.
func (c *Check) probe(ctx context.Context, guard egress.Guard) (o outcome) {
	began, port := time.Now(), strconv.Itoa(c.Port)
	measure := func(name string) {
		if c.MeasureLatency {
			o.metrics = append(o.metrics, metric.One(name, "Milliseconds", time.Since(began).Seconds()*1e3))
		}
	}
	fail := func(report string) outcome { return outcome{failed: true, report: report, metrics: o.metrics} }
	dialing, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	raw, err := guard.DialContext(dialing, "tcp", net.JoinHostPort(cmp.Or(c.Address, c.Host), port))
	if _, unresolved := errors.AsType[*net.DNSError](err); unresolved || errors.Is(err, egress.ErrRefused) {
		return fail("The endpoint has no address that health checks may connect to.")
	} else if err != nil {
		return fail("The connection was refused, or has timed out.")
	}
	defer raw.Close()
	measure("ConnectionTime")
	if c.Type == "TCP" {
		o.report = "Connected."
		return o
	}
	reading, stop := context.WithTimeout(ctx, probeTimeout)
	defer stop()
	context.AfterFunc(reading, func() { _ = raw.Close() })
	conn, usualPort := raw, ":80"
	if strings.HasPrefix(c.Type, "HTTPS") {
		config := &tls.Config{InsecureSkipVerify: true} // as in AWS
		if c.SNI {
			config.ServerName = c.Host
		}
		secured := tls.Client(raw, config)
		conn, usualPort = secured, ":443"
		if secured.HandshakeContext(reading) != nil {
			return fail("The TLS handshake has failed.")
		}
		measure("SSLHandshakeTime")
	}
	req := &http.Request{
		Host: strings.TrimSuffix(net.JoinHostPort(cmp.Or(c.Host, c.Address), port), usualPort), Close: true,
		Header: http.Header{"User-Agent": {"Amazon-Route53-Health-Check-Service (ref " + c.ID + ")"}},
	}
	req.URL, _ = c.target() // already validated by PutCheck
	_ = req.Write(conn)     // after an error there is no response either
	res, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxResponse)), req)
	if err != nil {
		return fail("The endpoint has sent no HTTP response in time.")
	}
	measure("TimeToFirstByte")
	o.report = fmt.Sprintf("HTTP Status Code %d, %s.", res.StatusCode, http.StatusText(res.StatusCode))
	if o.failed = res.StatusCode < 200 || res.StatusCode > 399; !o.failed && c.Search != "" {
		if body, _ := io.ReadAll(io.LimitReader(res.Body, maxSearched)); !bytes.Contains(body, []byte(c.Search)) {
			return fail(o.report + " The search string was not found in the response.")
		}
	}
	return o
}

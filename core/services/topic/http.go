package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// maxResponse limits the headers of a subscriber's response, and separately the bytes read from its body.
const maxResponse = 64 << 10

// badStatus is the error reason for a response whose status is not 2xx.
const badStatus errs.Reason = "BadStatus"

// newClients returns a client for each account with egress rules of its own, and one under "" for all other accounts.
// They cannot share a client, because the guard checks only new connections.
func newClients(guard egress.Guard) map[string]*http.Client {
	all := map[string]*http.Client{}
	for _, account := range append(guard.Accounts(), "") {
		all[account] = newClient(guard.For(egress.Subscriber, account))
	}
	return all
}

// newClient returns a client that uses no proxy and follows no redirect.
func newClient(guard egress.Guard) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				ctx, cancel := context.WithTimeout(ctx, attemptTimeout) // a dial outlasts its request
				defer cancel()
				return guard.DialContext(ctx, network, address)
			},
			TLSHandshakeTimeout: attemptTimeout, MaxIdleConns: 100, MaxIdleConnsPerHost: 10,
			IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: maxResponse, DisableCompression: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// setURL checks the endpoint of a new subscription, and hides its password.
func (s *Service) setURL(sub *Subscription) error {
	u, err := url.Parse(sub.Endpoint)
	if err != nil || u.Scheme != sub.Protocol || u.Hostname() == "" {
		return Invalid("Endpoint must match the specified protocol")
	}
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	to, err := netip.ParseAddrPort(net.JoinHostPort(u.Hostname(), port))
	if err == nil && errors.Is(s.own.Egress.For(egress.Subscriber, sub.Owner).Check(to), egress.ErrRefused) {
		return errs.New(errs.Denied, "AuthorizationError", "Not authorized to subscribe internal endpoints: %s",
			egress.ErrRefused)
	}
	if u.User != nil && u.Scheme == "http" {
		return Invalid("Endpoint Reason: Using inline credentials is only supported with HTTPS")
	}
	if _, has := u.User.Password(); has {
		sub.Endpoint = strings.Replace(u.Redacted(), ":xxxxx@", ":****@", 1)
	}
	return nil
}

// post sends a notification. Its errors do not contain the URL.
func (d *delivery) post(ctx context.Context, n *notification) error {
	_, endpoint, err := d.secretsOf(d.to)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(n.text()))
	if err != nil {
		return Invalid("Endpoint")
	}
	req.Header = http.Header{
		"Content-Type": {"text/plain; charset=UTF-8"}, "User-Agent": {"Amazon Simple Notification Service Agent"},
		"x-amz-sns-message-type": {n.Type}, "x-amz-sns-message-id": {n.MessageID}, "x-amz-sns-topic-arn": {n.TopicArn},
	}
	// Only confirmation messages have a Token.
	if n.Token == "" {
		req.Header.Set("Content-Type", d.policy.Request.ContentType)
		req.Header.Set("x-amz-sns-subscription-arn", d.SubscriptionARN(d.to))
	}
	if n.raw {
		req.Header.Set("x-amz-sns-rawdelivery", "true")
	}
	resp, err := cmp.Or(d.clients[d.to.Owner], d.clients[""]).Do(req)
	if err != nil {
		// Strip the url.Error, which quotes the URL.
		return fmt.Errorf("posting: %w", errors.Unwrap(err))
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, maxResponse) // so that the connection can be used again
	switch status := resp.StatusCode; {
	case status >= 500 || status == http.StatusTooManyRequests:
		return errs.New(errs.Unavailable, badStatus, "status %d", status)
	case status/100 != 2:
		return errs.New(errs.Invalid, badStatus, "status %d", status)
	}
	return nil
}

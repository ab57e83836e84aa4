package hostaccess

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// A host delivers the last metrics and logs of an account after the account's last resource has left the host. So the
// account counts as served for servedGrace more, which is longer than the longest interval of a flow log. maxServed
// limits how many such pairs are remembered.
const servedGrace, maxServed = 15 * time.Minute, 1 << 17

type service struct{ host, account string }

// RecordServed records that a host serves an account now.
func (g *Guard) RecordServed(host, account string) { g.served.Add(service{host, account}, time.Now()) }

// RecordUnsubscribed is the callback for [share.Router.OnLeave].
func (g *Guard) RecordUnsubscribed(host, topic string) {
	if account, ok := controlstore.AccountOfTopic(topic); ok {
		g.RecordServed(host, account)
	}
}

// Serves reports whether a host has an instance, a NAT gateway or a load balancer of an account, or has lately had one
// as far as this node has seen.
func (g *Guard) Serves(ctx context.Context, host, account string) (bool, error) {
	ok, err := g.inShare(ctx, host, func(s share.Scope) bool { return s.HasTopic(controlstore.AccountTopic(account)) })
	if ok {
		g.RecordServed(host, account)
		return true, err
	}
	return g.servedWithin(servedGrace, host, account), err
}

func (g *Guard) servedWithin(d time.Duration, host, account string) bool {
	last, _ := g.served.Peek(service{host, account})
	return time.Since(last) < d
}

// HasRow reports whether a row is replicated to a host.
func (g *Guard) HasRow(ctx context.Context, host string, key []byte) (bool, error) {
	return g.inShare(ctx, host, func(s share.Scope) bool { return s.HasRow(key) })
}

func (g *Guard) inShare(ctx context.Context, host string, has func(share.Scope) bool) (ok bool, err error) {
	err = g.cfg.Router.Inspect(ctx, host, g.cfg.Replica.Index(kv.Control), func(s share.Scope) { ok = has(s) })
	return ok, err
}

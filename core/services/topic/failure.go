package topic

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/queue"
)

// maxFailures is the number of subscriptions whose last failure a node remembers.
const maxFailures = 4096

// What happened to a message after a failed delivery attempt.
const (
	outcomeRetried  = "Delivery will be retried."
	outcomeRedriven = "The message was moved to the dead-letter queue."
	outcomeDropped  = "The message was dropped."
)

type failure struct {
	time   time.Time
	reason string
}

// failureLog keeps each subscription's last delivery failure on this node. It is only in memory, so that a failing
// endpoint causes no writes to the control shard.
type failureLog struct {
	last     *lru.Cache[string, failure] // keyed by subscription ARN
	warnings *rate.Limiter               // tenants must not be able to flood the server's log
}

func newFailureLog() failureLog {
	last, _ := lru.New[string, failure](maxFailures) // fails only for a size below 1
	return failureLog{last: last, warnings: rate.NewLimiter(rate.Every(10*time.Second), 100)}
}

// recordFailure remembers a failed attempt, and logs a warning unless it repeats a recent failure.
func (d *delivery) recordFailure(ctx context.Context, cause, outcome string) {
	if outcome == outcomeRetried && errors.Is(ctx.Err(), context.Canceled) {
		return // the server is shutting down, which says nothing about the subscription
	}
	name := d.SubscriptionARN(d.to)
	current := failure{time: time.Now(), reason: cause + " " + outcome}
	previous, _ := d.failures.last.Peek(name)
	d.failures.last.Add(name, current)
	repeated := previous.reason == current.reason && current.time.Sub(previous.time) < time.Hour
	if !repeated && d.failures.warnings.Allow() {
		d.Logger.Warn("SNS delivery failed", "subscription", name, "reason", current.reason)
	}
}

// explainFailure describes the error of a delivery attempt to a tenant. It does not quote network errors, which name
// the operator's resolvers and mail relay, and does not reveal whether another account's queue exists.
func (sub *Subscription) explainFailure(err error) string {
	if sub.isMail() {
		return "The mail server did not accept the message."
	}
	if sub.Protocol == toQueue {
		denial := iam.DenialOf(err)
		switch {
		case errors.Is(err, queue.ErrNotFound), denial != nil && denial.Action == "sqs:SendMessage":
			return fmt.Sprintf("The queue %s does not exist, or its access policy does not allow sqs:SendMessage "+
				"from this topic.", sub.Endpoint)
		case queue.IsTemporary(err):
			return "The queue is unavailable, or its account has reached a quota."
		}
		return "The queue rejected the message. Check its maximum message size and its KMS key."
	}
	if response, ok := errors.AsType[*errs.E](err); ok && response.Reason == badStatus {
		return "The endpoint responded with HTTP " + response.Msg + "."
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "The endpoint's TLS certificate is not trusted."
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "The request to the endpoint timed out."
	}
	// One message for both causes, so that tenants cannot test which internal host names exist.
	return "The endpoint is unreachable, or has a private address that --egress-addresses does not allow."
}

package topic

import (
	"cmp"
	"math"
	"mime"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/queue"
)

// retryPolicy describes when a delivery is retried (SNS Developer Guide, "Message delivery retries").
type retryPolicy struct {
	MinDelay  *int   `json:"minDelayTarget,omitempty"` // seconds
	MaxDelay  *int   `json:"maxDelayTarget,omitempty"`
	Retries   *int   `json:"numRetries,omitempty"`
	AtMax     *int   `json:"numMaxDelayRetries,omitempty"`
	Immediate *int   `json:"numNoDelayRetries,omitempty"`
	AtMin     *int   `json:"numMinDelayRetries,omitempty"`
	Backoff   string `json:"backoffFunction,omitempty"`
}

// withDefaults fills in defaults for a policy's missing fields. The policy may be nil.
func (p *retryPolicy) withDefaults() *retryPolicy {
	r := opt.Value(p)
	return &retryPolicy{new(opt.Or(r.MinDelay, 20)), new(opt.Or(r.MaxDelay, 20)), new(opt.Or(r.Retries, 3)),
		new(opt.Value(r.AtMax)), new(opt.Value(r.Immediate)), new(opt.Value(r.AtMin)), cmp.Or(r.Backoff, "linear")}
}

// delay returns the wait after a number of failed attempts, or false if no attempt is left. p must come from
// withDefaults.
func (p *retryPolicy) delay(failures int) (time.Duration, bool) {
	if failures <= *p.Immediate || failures > *p.Retries {
		return 0, failures <= *p.Retries
	}
	// Retries have four phases: immediate, minimum delay, backoff and maximum delay. x runs from 0 to 1 during the
	// backoff.
	step, steps := failures-*p.Immediate-*p.AtMin, *p.Retries-*p.Immediate-*p.AtMin-*p.AtMax
	x, least, most := max(float64(step-1)/float64(max(steps-1, 1)), 0), float64(*p.MinDelay), float64(*p.MaxDelay)
	seconds := least * math.Pow(most/least, x)
	switch {
	case step > steps:
		seconds = most
	case p.Backoff == "linear":
		seconds = least + (most-least)*x
	case p.Backoff == "arithmetic":
		seconds = least + (most-least)*x*x
	}
	return time.Duration(seconds * float64(time.Second)), true
}

type throttlePolicy struct {
	Rate int `json:"maxReceivesPerSecond"`
}

type requestPolicy struct {
	ContentType string `json:"headerContentType"`
}

// topicPolicy is the attribute DeliveryPolicy of a topic.
type topicPolicy struct {
	HTTP struct {
		Retry    *retryPolicy    `json:"defaultHealthyRetryPolicy,omitempty"`
		Binding  bool            `json:"disableSubscriptionOverrides"`
		Throttle *throttlePolicy `json:"defaultThrottlePolicy,omitempty"`
		Request  *requestPolicy  `json:"defaultRequestPolicy,omitempty"`
	} `json:"http"`
}

// subscriptionPolicy is the DeliveryPolicy attribute of a subscription. AWS shows Sickly and Guaranteed, and ignores
// them.
type subscriptionPolicy struct {
	Retry      *retryPolicy    `json:"healthyRetryPolicy"`
	Sickly     *retryPolicy    `json:"sicklyRetryPolicy"`
	Throttle   *throttlePolicy `json:"throttlePolicy"`
	Request    *requestPolicy  `json:"requestPolicy"`
	Guaranteed bool            `json:"guaranteed"`
}

// check validates the policy. decoded reports whether its JSON could be parsed.
func (p *subscriptionPolicy) check(decoded bool) error {
	r, reason := p.Retry.withDefaults(), ""
	_, _, badType := mime.ParseMediaType(opt.Value(p.Request).ContentType)
	switch {
	case !decoded:
		reason = "failed to parse JSON."
	case *r.MinDelay < 1 || *r.MaxDelay < *r.MinDelay || *r.MaxDelay > 3600:
		reason = "minDelayTarget and maxDelayTarget must be in order, and from 1 to 3600."
	case min(*r.AtMax, *r.AtMin, *r.Immediate) < 0 || max(*r.Retries, *r.AtMax, *r.AtMin, *r.Immediate) > 100 ||
		*r.AtMax+*r.AtMin+*r.Immediate > *r.Retries:
		reason = "numRetries must be at most 100, and at least the retries of its phases."
	case !slices.Contains([]string{"linear", "arithmetic", "geometric", "exponential"}, r.Backoff):
		reason = "backoffFunction must be linear, arithmetic, geometric or exponential."
	case p.Throttle != nil && p.Throttle.Rate < 1:
		reason = "maxReceivesPerSecond must be at least 1."
	case p.Request != nil && (badType != nil || !isLine(p.Request.ContentType)):
		reason = "headerContentType must be a media type."
	default:
		return nil
	}
	return Invalid("DeliveryPolicy: %s", reason)
}

func normalizeTopicPolicy(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	var p topicPolicy
	decoded := queue.DecodeStrictly(text, &p)
	same := subscriptionPolicy{Retry: p.HTTP.Retry, Throttle: p.HTTP.Throttle, Request: p.HTTP.Request}
	return toJSON(p), same.check(decoded)
}

func (t *Topic) effectivePolicy() (p topicPolicy) {
	queue.DecodeStrictly(t.Settings[deliveryPolicy], &p) // the text is valid or empty
	p.HTTP.Retry = p.HTTP.Retry.withDefaults()
	p.HTTP.Request = cmp.Or(p.HTTP.Request, &requestPolicy{"text/plain; charset=UTF-8"})
	return p
}

// policyOf returns how messages are delivered to a subscription. Queues and mail have AWS's fixed policies.
func (t *Topic) policyOf(sub *Subscription) (p subscriptionPolicy) {
	if sub.Protocol == toQueue {
		// 3 immediate retries, 2 after a second, 10 with backoff, and 100,000 after 20 seconds.
		p.Retry = &retryPolicy{new(1), new(20), new(100_015), new(100_000), new(3), new(2), "exponential"}
		return p
	}
	if !sub.isHTTP() {
		// 2 retries after 10 seconds, 10 with backoff, and 38 after 10 minutes.
		p.Retry = &retryPolicy{new(10), new(600), new(50), new(38), new(0), new(2), "exponential"}
		return p
	}
	defaults := t.effectivePolicy().HTTP
	if !defaults.Binding {
		queue.DecodeStrictly(sub.Settings[deliveryPolicy], &p)
	}
	p.Retry = cmp.Or(p.Retry, defaults.Retry).withDefaults()
	p.Throttle, p.Request = cmp.Or(p.Throttle, defaults.Throttle), cmp.Or(p.Request, defaults.Request)
	return p
}

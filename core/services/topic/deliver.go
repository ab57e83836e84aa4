package topic

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
)

const (
	attemptTimeout = 15 * time.Second
	// lease is how long a message is hidden during its delivery. If the node dies, another one takes over after that.
	lease = 40 * time.Second
	// searchInterval is how often a node scans for pending messages, to find those that other nodes have written.
	searchInterval = 15 * time.Second
)

func (s *Service) newController() *controller.Controller[string] {
	search := func(ctx context.Context, add func(string)) error {
		return s.Spools.Each(ctx, spool.Topics, func(spec spool.Spec, empty bool) {
			if !empty {
				add(spec.ARN)
			}
		})
	}
	return controller.New(controller.Config[string]{
		Name: "topic-deliveries", Logger: s.Logger, Metrics: s.Metrics, Workers: 16, Reconcile: s.reconcile,
		Sources: []controller.Source[string]{controller.Resync(searchInterval, search)}, RateLimited: true,
		Account: func(_ context.Context, name string) (string, error) {
			account, _ := iam.SplitARN(name)
			return account, nil
		},
	})
}

// OnReady is the callback for spool.Store.OnReady.
func (s *Service) OnReady(name string) {
	if strings.HasPrefix(name, "arn:aws:sns:") {
		s.deliveries.Add(name)
	}
}

// Run delivers messages until ctx is done.
func (s *Service) Run(ctx context.Context) {
	s.deliveries.Run(ctx)
	for _, c := range s.clients {
		c.CloseIdleConnections()
	}
}

// reconcile delivers some messages of a subscription, or deletes the expired deduplication IDs of a topic.
func (s *Service) reconcile(ctx context.Context, name string) (result controller.Result, _ error) {
	ref, id, _ := s.ParseARN(name)
	d := delivery{Service: s}
	err := s.withTopic(ctx, s.ARN(ref), func(tx table.Tx, t *Topic) (err error) {
		d.topic = t
		d.to, err = t.Subscription(tx, id)
		return err
	})
	var out *spool.Response
	if err == nil && d.to != nil {
		// Compromise recovery can suspend a subscription.
		if controller.Suspended(ctx, ref.Account, d.to.workName()) {
			return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
		}
		d.policy = d.topic.policyOf(d.to)
		out, err = d.run(ctx)
	} else if err == nil {
		out, err = s.Spools.Do(ctx, &spool.Request{Spec: s.spec(d.topic), Sweep: true})
	}
	switch {
	case errors.Is(err, ErrNotFound), errors.Is(err, spool.ErrDropped):
		return result, nil
	case err != nil:
	case out.More || len(out.Messages) > 0:
		// Continue at once. A delay of 0 would mean no further run.
		result.AgainAfter = time.Nanosecond
	default:
		result.AgainAfter = out.Next
	}
	return result, err
}

// delivery holds the state for delivering one batch of messages to a subscription.
type delivery struct {
	*Service
	topic  *Topic
	to     *Subscription
	policy subscriptionPolicy
}

// run takes a batch of messages from the subscription's spool (its internal queue) and tries to deliver them. It
// deletes each one or schedules a retry.
func (d *delivery) run(ctx context.Context) (*spool.Response, error) {
	most, perSecond := 10, opt.Or(d.policy.Throttle, throttlePolicy{math.MaxInt}).Rate
	if d.to.isMail() {
		most = 1
		if wait := d.mailDelay(); wait > 0 {
			return &spool.Response{Next: wait}, nil
		}
	}
	if d.to.Protocol != toQueue { // endpoints that hang must not delay queues
		if _, err := controller.AcquireSlow(ctx); err != nil {
			return nil, err
		}
	}
	memory, err := d.reserve(ctx) // before the lease begins
	if err != nil {
		return nil, err
	}
	defer memory.shrink(ctx, 0)
	spec := d.specOf(d.to)
	want := &spool.Receive{Max: min(most, perSecond), Hide: lease}
	out, err := d.Spools.Do(ctx, &spool.Request{Spec: spec, Receive: want})
	if err != nil || len(out.Messages) == 0 {
		return out, err
	}
	size := 0
	for _, m := range out.Messages {
		size += len(m.Body)
	}
	memory.shrink(ctx, size)
	_, err = d.Spools.Do(ctx, &spool.Request{Spec: spec, Change: d.settleAll(ctx, out.Messages)})
	clear(out.Messages) // only their number is still needed
	memory.shrink(ctx, 0)
	// Sleep long enough to keep the delivery policy's maxReceivesPerSecond.
	return out, controller.Idle(ctx, func() error {
		controller.Sleep(ctx, time.Duration(len(out.Messages))*time.Second/time.Duration(perSecond))
		return err
	})
}

// settleAll delivers messages concurrently and returns the spool change for each. Messages of one FIFO group go in
// order, stopping at the first that needs a retry.
func (d *delivery) settleAll(ctx context.Context, messages []spool.Message) []spool.Change {
	ctx, cancel := context.WithTimeout(ctx, lease-10*time.Second)
	defer cancel()
	changes, groups := make([]spool.Change, len(messages)), map[string][]int{}
	for i, m := range messages {
		changes[i].Receipt = m.Receipt
		if !d.topic.FIFO() {
			// A standard topic has no ordering, so give each message its own group.
			m.Group = strconv.Itoa(i)
		}
		groups[m.Group] = append(groups[m.Group], i)
	}
	var running sync.WaitGroup
	for _, group := range groups {
		running.Go(func() {
			for _, i := range group {
				if changes[i].Hide, changes[i].Delete = d.settle(ctx, messages[i]); !changes[i].Delete {
					return
				}
			}
		})
	}
	running.Wait()
	return changes
}

// settle makes one delivery attempt. It reports whether the message is done (delivered, dead-lettered or dropped), or
// else how long to wait before a retry.
func (d *delivery) settle(ctx context.Context, m spool.Message) (wait time.Duration, done bool) {
	n, err := d.render(ctx, m)
	d.Metrics.RecordRound("topic-messages", err)
	if err != nil { // for example, its key is disabled
		d.recordFailure(ctx, "The message could not be decrypted or signed. Check its KMS key.", outcomeRetried)
		return time.Minute, false
	}
	// Only confirmation messages have a Token. Drop all others while the subscription is unconfirmed.
	if d.to.Pending && n.Token == "" {
		return 0, true
	}
	d.countAttempt(ctx, n)
	if err = d.attempt(ctx, n); err == nil {
		d.count(d.topic, "NumberOfNotificationsDelivered", 1)
		return 0, true
	}
	cause := d.to.explainFailure(err)
	retry := d.policy.Retry
	if n.Token != "" && d.to.isHTTP() { // the endpoint has not agreed to the subscriber's delivery policy
		retry = new(retryPolicy).withDefaults()
	}
	if wait, again := retry.delay(int(m.Receives)); again && queue.IsTemporary(err) {
		d.recordFailure(ctx, cause, outcomeRetried)
		return wait, false
	}
	outcome := outcomeDropped
	var r redrive
	if n.Token == "" && queue.DecodeStrictly(d.to.Settings[redrivePolicy], &r) {
		if err := d.enqueue(ctx, r.Target, n); queue.IsTemporary(err) {
			d.recordFailure(ctx, cause, outcomeRetried)
			return time.Minute, false
		} else if err != nil {
			d.count(d.topic, "NumberOfNotificationsFailedToRedriveToDlq", 1)
			cause += " The dead-letter queue also rejected the message."
		} else {
			d.count(d.topic, "NumberOfNotificationsRedrivenToDlq", 1)
			outcome = outcomeRedriven
		}
	}
	d.count(d.topic, "NumberOfNotificationsFailed", 1)
	d.recordFailure(ctx, cause, outcome)
	d.Logger.Debug("dropped an undeliverable notification", "topic", d.ARN(d.topic.Ref), "message", m.ID, "err", err)
	return 0, true
}

func (d *delivery) attempt(ctx context.Context, n *notification) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	switch {
	case d.to.isHTTP():
		return d.post(ctx, n)
	case d.to.isMail():
		return d.sendMail(ctx, n)
	}
	return d.enqueue(ctx, d.to.Endpoint, n)
}

func (d *delivery) enqueue(ctx context.Context, to string, n *notification) error {
	m := &queue.Outgoing{Content: queue.Content{Body: n.text()}}
	if n.raw {
		m.Attributes = n.content.Attributes
	}
	if strings.HasSuffix(to, ".fifo") {
		m.Group, m.Deduplication = &n.group, new(cmp.Or(n.content.System["MessageDeduplicationId"], n.MessageID))
	} else if !d.topic.FIFO() {
		m.Group = opt.NonZero(n.group)
	}
	return d.queues.Deliver(ctx, queue.ServicePrincipal(d.topic.Account, n.TopicArn), to, m)
}

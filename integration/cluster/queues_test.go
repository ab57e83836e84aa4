//go:build long

package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// visibility is the timeout of the queues of a history.
const visibility = 3 * time.Second

// receipt is a delivery of a message, which the server made between asked and got.
type receipt struct {
	number, count       int
	asked, got, deleted time.Time // deleted is zero unless a deletion was acknowledged
}

// queueHistory is what the clients of a queue have seen. Each producer numbers the messages of its own group.
type queueHistory struct {
	url      string
	mu       sync.Mutex
	sent     map[string]int // acknowledged messages by group
	receipts map[string][]receipt
}

func (h *queueHistory) fifo() bool { return strings.HasSuffix(h.url, ".fifo") }

func (h *queueHistory) call(c *tenant.Client, action, members string, args ...any) (tenant.Body, error) {
	time.Sleep(*pause)
	return c.Do(tenant.JSON("sqs", "AmazonSQS."+action, `{"QueueUrl":"`+h.url+`",`+members+"}", args...))
}

// produce repeats each message until it is acknowledged.
func (h *queueHistory) produce(ctx context.Context, c *tenant.Client, group string) {
	defer c.Close()
	n, members := 0, `"MessageBody":"%[2]d","MessageGroupId":%[1]q`
	if h.fifo() {
		members += `,"MessageDeduplicationId":"%[1]s-%[2]d"`
	}
	for ctx.Err() == nil {
		if _, err := h.call(c, "SendMessage", members, group, n); err == nil {
			n++
		}
		time.Sleep(2 * *pause)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sent[group] = n
}

// consume abandons some messages at their first delivery.
func (h *queueHistory) consume(ctx context.Context, c *tenant.Client) {
	defer c.Close()
	for ctx.Err() == nil {
		var out struct {
			Messages []struct {
				Body          int `json:",string"`
				ReceiptHandle string
				Attributes    struct {
					MessageGroupID          string
					ApproximateReceiveCount int `json:",string"`
				}
			}
		}
		asked := time.Now()
		body, err := h.call(c, "ReceiveMessage", `"WaitTimeSeconds":1,"AttributeNames":["All"]`)
		if err != nil || json.Unmarshal(body, &out) != nil || len(out.Messages) == 0 {
			continue
		}
		m := out.Messages[0]
		r := receipt{number: m.Body, count: m.Attributes.ApproximateReceiveCount, asked: asked, got: time.Now()}
		if r.number%100 != 7 || r.count > 1 {
			if _, err := h.call(c, "DeleteMessage", `"ReceiptHandle":%q`, m.ReceiptHandle); err == nil {
				r.deleted = time.Now()
			}
		}
		h.mu.Lock()
		h.receipts[m.Attributes.MessageGroupID] = append(h.receipts[m.Attributes.MessageGroupID], r)
		h.mu.Unlock()
	}
}

func (h *queueHistory) verify(t *testing.T) {
	for group, sent := range h.sent {
		all := h.receipts[group]
		t.Logf("%s, group %s: %d acknowledged, %d deliveries", h.url, group, sent, len(all))
		for n := range max(sent, 1) {
			if !slices.ContainsFunc(all, func(r receipt) bool { return r.number == n }) {
				t.Errorf("message %d is lost", n)
			}
		}
		for i, a := range all {
			for j, b := range all {
				switch {
				case i == j || !h.fifo():
				case a.number > b.number && a.got.Before(b.asked):
					t.Fatalf("%+v came before %+v", a, b)
				case a.number != b.number || a.count > b.count:
				case a.count == b.count || b.got.Sub(a.asked) < visibility:
					t.Fatalf("%+v came again while it was hidden: %+v", a, b)
				case !a.deleted.IsZero() && a.deleted.Before(b.asked):
					t.Fatalf("%+v came again after its deletion: %+v", a, b)
				}
			}
		}
	}
}

// TestQueuesUnderFaults runs producers and consumers on all nodes while nodes are killed, frozen and cut off.
func TestQueuesUnderFaults(t *testing.T) {
	a, b, c := three(t)
	all, n := []*node{a, b, c}, newNemesis(t, testutil.Seed(t, *seed), 3, false)
	n.kinds = slices.DeleteFunc(n.kinds, func(f fault) bool {
		return f.name == "node lost and replaced" || f.name == "full disk"
	})
	var producers, consumers sync.WaitGroup
	consuming, stopAll := context.WithCancel(t.Context())
	producing, stopProducers := context.WithCancel(consuming)
	defer func() { stopProducers(); stopAll(); producers.Wait(); consumers.Wait() }()
	owner := &tenant.Client{Target: a.target()}
	defer owner.Close()
	var queues []*queueHistory
	for name, more := range map[string]string{"plain": "", "ordered.fifo": `,"FifoQueue":"true"`} {
		created := testutil.MustGet(owner.Do(tenant.JSON("sqs", "AmazonSQS.CreateQueue",
			`{"QueueName":%q,"Attributes":{"VisibilityTimeout":"%v"%s}}`, name, visibility.Seconds(), more)))(t)
		h := &queueHistory{url: created.Text("QueueUrl"), sent: map[string]int{}, receipts: map[string][]receipt{}}
		queues = append(queues, h)
		for _, m := range all {
			to := m.target()
			producers.Go(func() { h.produce(producing, &tenant.Client{Target: to}, m.name) })
			for range 2 {
				consumers.Go(func() { h.consume(consuming, &tenant.Client{Target: to}) })
			}
		}
	}
	for round := range n.rounds {
		time.Sleep(2 * time.Second)
		n.round(round, all)
		for _, m := range all {
			testutil.Must(t, m.WaitReady())
		}
	}
	stopProducers()
	producers.Wait()
	for _, h := range queues {
		testutil.EventuallySucceeds(t, "an empty queue", func() error {
			body, err := h.call(owner, "GetQueueAttributes", `"AttributeNames":["All"]`)
			if body.Text("ApproximateNumberOfMessages")+body.Text("ApproximateNumberOfMessagesNotVisible") != "00" {
				return cmp.Or(err, fmt.Errorf("the queue has %s", body))
			}
			return nil
		})
	}
	stopAll()
	consumers.Wait()
	for _, h := range queues {
		h.verify(t)
	}
}

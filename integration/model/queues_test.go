package model

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

// These are the values of SQS's documentation.
const (
	visibilityTimeout     = 30 * time.Second
	deduplicationInterval = 5 * time.Minute
)

func sqs(action, body string, args ...any) tenant.Call {
	return tenant.JSON("sqs", "AmazonSQS."+action, body, args...)
}

// queue models an SQS queue with one consumer. All messages of a FIFO queue are in one group.
type queue struct {
	*actor
	url, arn string
	fifo     bool
	messages []*message // in the order in which they were sent
}

type message struct {
	body        string
	owed        bool // it was acknowledged, and the consumer has not tried to delete it
	mayRepeat   bool // the queue may have several copies
	deleted     bool
	hiddenUntil time.Time
}

func (tenantFeatures) Queue(a *actor) workload     { return newQueue(a, a.name).workload() }
func (tenantFeatures) FIFOQueue(a *actor) workload { return newQueue(a, a.name+".fifo").workload() }

func newQueue(a *actor, name string) *queue {
	q := &queue{
		actor: a, fifo: strings.HasSuffix(name, ".fifo"), arn: "arn:aws:sqs:us-east-1:" + a.account.ID + ":" + name,
	}
	attributes := fmt.Sprintf(`"Policy":%q`, `{"Statement":{"Effect":"Allow","Action":"sqs:SendMessage",`+
		`"Principal":{"Service":"sns.amazonaws.com"},"Resource":"`+q.arn+`"}}`)
	if q.fifo {
		attributes += `,"FifoQueue":"true"`
	}
	q.url = a.must(sqs("CreateQueue", `{"QueueName":%q,"Attributes":{%s}}`, name, attributes)).Text("QueueUrl")
	return q
}

func (q *queue) workload() workload {
	return workload{operations: []func(){q.send, q.send, q.consume, func() { q.receive() }}, verify: q.drain}
}

func (q *queue) send() {
	body, fifo := q.unique(), ""
	if q.fifo {
		fifo = fmt.Sprintf(`,"MessageGroupId":"g","MessageDeduplicationId":%q`, body)
	}
	m := q.produce(body, sqs("SendMessage", `{"QueueUrl":%q,"MessageBody":%q%s}`, q.url, body, fifo))
	q.messages = append(q.messages, &m)
}

// produce makes a call that sends a message. Only for a FIFO queue does it repeat the call.
func (q *queue) produce(body string, call tenant.Call) message {
	if !q.fifo {
		return message{body: body, owed: q.try(call).ok()}
	}
	start := time.Now()
	for range pick(q.actor, 1, 2) {
		q.must(call)
	}
	return message{body: body, owed: true, mayRepeat: time.Since(start) > deduplicationInterval}
}

type delivery struct {
	Body, ReceiptHandle string
	message             *message
}

func (q *queue) receive() []delivery {
	start := time.Now()
	r := q.try(sqs("ReceiveMessage", `{"QueueUrl":%q,"MaxNumberOfMessages":10}`, q.url))
	if r.unknown() {
		return nil
	}
	var received struct{ Messages []delivery }
	q.require(workSucceeds, json.Unmarshal(r.Body, &received))
	next := 0 // of a FIFO queue
	for i, d := range received.Messages {
		q.record("received %s", d.Body)
		at := slices.IndexFunc(q.messages, func(m *message) bool { return m.body == d.Body })
		if at < 0 {
			q.violated(nothingLeaks, "nobody has sent %q to %s", d.Body, q.arn)
		}
		m := q.messages[at]
		switch {
		case m.mayRepeat:
		case m.deleted:
			q.violated(nothingLeaks, "%s was delivered after its deletion", m.body)
		case time.Now().Before(m.hiddenUntil):
			q.violated(nothingLeaks, "%s was delivered again within its visibility timeout", m.body)
		case q.fifo && (at < next || len(owed(q.messages[next:at])) > 0):
			q.violated(dataStays, "%s was delivered out of order; the queue owes %v", m.body, owed(q.messages))
		}
		next = max(next, at+1)
		m.hiddenUntil = start.Add(visibilityTimeout - time.Millisecond)
		received.Messages[i].message = m
	}
	return received.Messages
}

func (q *queue) consume() {
	for _, d := range q.receive() {
		r := q.try(sqs("DeleteMessage", `{"QueueUrl":%q,"ReceiptHandle":%q}`, q.url, d.ReceiptHandle),
			"InvalidParameterValue", "InvalidParameterValueException") // the handle of a FIFO queue has expired
		d.message.owed = false
		// After the visibility timeout, SQS may accept a handle without deleting the message.
		d.message.deleted = r.ok() && time.Now().Before(d.message.hiddenUntil)
	}
}

func owed(messages []*message) (bodies []string) {
	for _, m := range messages {
		if m.owed {
			bodies = append(bodies, m.body)
		}
	}
	return bodies
}

func (q *queue) drain() {
	q.eventually(dataStays, func() error {
		q.consume()
		return same("the undelivered messages of "+q.arn, owed(q.messages), nil)
	})
	q.eventually(nothingLeaks, func() error {
		q.consume()
		r := q.must(sqs("GetQueueAttributes", `{"QueueUrl":%q,"AttributeNames":["All"]}`, q.url))
		counts := []string{r.Text("ApproximateNumberOfMessages"), r.Text("ApproximateNumberOfMessagesNotVisible")}
		return same("the message counts of "+q.arn, counts, []string{"0", "0"})
	})
}

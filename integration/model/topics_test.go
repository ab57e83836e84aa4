package model

import (
	"github.com/aureole-cloud/aureole/integration/tenant"
)

// A standard topic delivers each message to each of its queues at least once.
func (tenantFeatures) Topic(a *actor) workload { return topicWorkload(a, "", "") }

// A FIFO topic delivers each message exactly once, and in order.
func (tenantFeatures) FIFOTopic(a *actor) workload {
	return topicWorkload(a, ".fifo", "Attributes.entry.1.key=FifoTopic&Attributes.entry.1.value=true")
}

func topicWorkload(a *actor, suffix, attributes string) workload {
	topic := a.must(tenant.Query("sns", "CreateTopic", "Name=%s&%s", a.name+suffix, attributes)).Text("TopicArn")
	first, second := newQueue(a, a.name+"1"+suffix), newQueue(a, a.name+"2"+suffix)
	for _, q := range []*queue{first, second} {
		a.must(tenant.Query("sns", "Subscribe", "TopicArn=%s&Protocol=sqs&Endpoint=%s&"+
			"Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true", topic, q.arn))
	}
	publish := func() {
		body, fifo := a.unique(), ""
		if first.fifo {
			fifo = "MessageGroupId=g&MessageDeduplicationId=" + body
		}
		m := first.produce(body, tenant.Query("sns", "Publish", "TopicArn=%s&Message=%s&%s", topic, body, fifo))
		m.mayRepeat = m.mayRepeat || !first.fifo
		first.messages, second.messages = append(first.messages, new(m)), append(second.messages, new(m))
	}
	return workload{
		operations: []func(){publish, publish, first.consume, second.consume},
		verify: func() {
			first.drain()
			second.drain()
		},
	}
}

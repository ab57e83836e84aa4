package quick

import (
	"fmt"
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

type queue struct{ url, arn string }

func (c *client) createQueue(name, attributes string, args ...any) queue {
	created := c.must(api("sqs:CreateQueue", `{"QueueName":%q,"Attributes":{%s}}`, name,
		fmt.Sprintf(attributes, args...)))
	return queue{created.Text("QueueUrl"), "arn:aws:sqs:us-east-1:" + c.accountID() + ":" + name}
}

// receive waits for up to 20 seconds.
func (q queue) receive() tenant.Call {
	return api("sqs:ReceiveMessage", `{"QueueUrl":%q,"WaitTimeSeconds":20}`, q.url)
}

func messageIsDelayedRedeliveredAndDeadLettered(c *client) {
	failed := c.createQueue("failed", "")
	work := c.createQueue("work", `"RedrivePolicy":%q`, `{"maxReceiveCount":2,"deadLetterTargetArn":"`+failed.arn+`"}`)
	c.must(api("sqs:SendMessage", `{"QueueUrl":%q,"MessageBody":"job","DelaySeconds":30}`, work.url))
	for range 2 { // the delay, and then the visibility timeout, each take 30 seconds
		c.want(work.receive(), "Body")
		c.want(work.receive(), "Body", "job")
	}
	time.Sleep(30 * time.Second)
	c.want(work.receive(), "Body")
	c.want(failed.receive(), "Body", "job")
}

func topicDeliversMatchingMessages(c *client) {
	q := c.createQueue("alerts", `"Policy":%q`, `{"Statement":{"Effect":"Allow",`+
		`"Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*"}}`)
	topic := c.must(api("sns:CreateTopic", "Name=events")).Text("TopicArn")
	c.must(api("sns:Subscribe", "TopicArn=%s&Protocol=sqs&Endpoint=%s&"+
		"Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true&"+
		"Attributes.entry.2.key=FilterPolicy&Attributes.entry.2.value=%s",
		topic, q.arn, url.QueryEscape(`{"level":["error"]}`)))
	for _, level := range []string{"info", "error"} {
		c.must(api("sns:Publish", "TopicArn=%s&Message=%s&MessageAttributes.entry.1.Name=level&"+
			"MessageAttributes.entry.1.Value.DataType=String&MessageAttributes.entry.1.Value.StringValue=%[2]s",
			topic, level))
	}
	c.want(q.receive(), "Body", "error")
	c.want(q.receive(), "Body")
}

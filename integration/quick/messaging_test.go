package quick

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"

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

const allowSNS = `{"Statement":{"Effect":"Allow",` +
	`"Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*"}}`

func topicDeliversMatchingMessages(c *client) {
	q := c.createQueue("alerts", `"Policy":%q`, allowSNS)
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

func TestHangingEndpointsDoNotDelayDeliveriesToQueues(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		c, tokens := newClient(t, cloud.Start()), make(chan string, 1)
		endpoint := cloud.Serve(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if r.Header.Get("X-Amz-Sns-Message-Type") == "SubscriptionConfirmation" {
				tokens <- tenant.Body(body).Text("Token")
				return
			}
			<-r.Context().Done()
		}))
		slow := c.must(api("sns:CreateTopic", "Name=slow")).Text("TopicArn")
		for i := range 16 {
			c.must(api("sns:Subscribe", "TopicArn=%s&Protocol=http&Endpoint=%s/%d", slow, endpoint, i))
			c.must(api("sns:ConfirmSubscription", "TopicArn=%s&Token=%s", slow, <-tokens))
		}
		for range 7 {
			c.must(api("sns:Publish", "TopicArn=%s&Message=%s", slow, strings.Repeat("x", 250_000)))
		}
		time.Sleep(16 * time.Second) // the second round of each subscription has a full batch

		q := c.createQueue("alerts", `"Policy":%q`, allowSNS)
		fast := c.must(api("sns:CreateTopic", "Name=fast")).Text("TopicArn")
		c.must(api("sns:Subscribe", "TopicArn=%s&Protocol=sqs&Endpoint=%s&"+
			"Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true", fast, q.arn))
		c.must(api("sns:Publish", "TopicArn=%s&Message=urgent", fast))
		c.want(api("sqs:ReceiveMessage", `{"QueueUrl":%q,"WaitTimeSeconds":2}`, q.url), "Body", "urgent")
	})
}

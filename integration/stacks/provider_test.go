package stacks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

// customProvider implements custom resources. Each resource is an SSM parameter, so that tests can observe its state
// and notice a leak. A new Name replaces the resource. A resource with a Handle sends two signals to that handle.
type customProvider struct {
	tenant.Client
	queue string
}

type customRequest struct {
	RequestType, ResponseURL, PhysicalResourceID string
	ResourceProperties, OldResourceProperties    struct{ Name, Value, Handle string }
}

// startProvider serves the custom resources on the topic "provider" until the test ends.
func (a *account) startProvider() {
	ids := a.ids(a.create(short(`Queue SQS::Queue:
Topic SNS::Topic: TopicName: provider
Subscription SNS::Subscription: TopicArn: $Topic, Protocol: sqs, Endpoint: $Queue.Arn, RawMessageDelivery: true
Policy SQS::QueuePolicy: Queues: [$Queue],
  PolicyDocument: {Statement: [{Effect: Allow, Principal: "*", Action: "sqs:*", Resource: "*"}]}`), "CREATE_COMPLETE"))
	p := customProvider{tenant.Client{Target: a.Target}, ids["Queue"]}
	var serving sync.WaitGroup
	serving.Go(func() {
		defer p.Close()
		if err := p.serve(a.t.Context()); err != nil {
			a.t.Errorf("the custom resource provider has failed: %v", err)
		}
	})
	a.t.Cleanup(serving.Wait)
}

func (p *customProvider) serve(ctx context.Context) error {
	for ctx.Err() == nil {
		body, err := p.Do(tenant.JSON("sqs", "AmazonSQS.ReceiveMessage",
			`{"QueueUrl":%q,"WaitTimeSeconds":1,"VisibilityTimeout":43200}`, p.queue))
		if err != nil {
			return err
		}
		var received struct{ Messages []struct{ Body string } }
		if err := json.Unmarshal(body, &received); err != nil {
			return err
		}
		for _, m := range received.Messages {
			var r customRequest
			if err := json.Unmarshal([]byte(m.Body), &r); err != nil {
				return err
			}
			if err := p.handle(r); err != nil {
				return err
			}
		}
	}
	return nil
}

// handle finds resources by their properties, because a stack that cancels a step never learns the new physical ID.
func (p *customProvider) handle(r customRequest) error {
	want, old := r.ResourceProperties, r.OldResourceProperties
	response := fmt.Sprintf(`{"Status":"SUCCESS","PhysicalResourceId":%q,"Data":{"Value":%q}}`, want.Name, want.Value)
	if r.RequestType == "Delete" {
		return errors.Join(p.remove(want.Name, r.PhysicalResourceID), putSignal(r.ResponseURL, response))
	}
	var err error
	if r.RequestType == "Update" && old.Name != r.PhysicalResourceID { // the rollback of a cancelled replacement
		err = p.remove(old.Name)
	}
	_, putErr := p.Do(tenant.JSON("ssm", "AmazonSSM.PutParameter",
		`{"Name":%q,"Value":%q,"Type":"String","Overwrite":true}`, want.Name, want.Value))
	if want.Handle != "" {
		err = errors.Join(err, putSignal(want.Handle, `{"Status":"SUCCESS","UniqueId":"a","Data":"1"}`),
			putSignal(want.Handle, `{"Status":"SUCCESS","UniqueId":"b","Data":"2"}`))
	}
	return errors.Join(err, putErr, putSignal(r.ResponseURL, response))
}

func (p *customProvider) remove(names ...string) error {
	_, err := p.Do(tenant.JSON("ssm", "AmazonSSM.DeleteParameters", `{"Names":["%s"]}`, strings.Join(names, `","`)))
	return err
}

// putSignal accepts 403, which means that the step has ended: requests may be repeated or cancelled.
func putSignal(url, body string) error {
	r, err := http.NewRequest("PUT", url, strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusForbidden {
		return fmt.Errorf("PUT of %s: %s", body, response.Status)
	}
	return nil
}

package topic

import "github.com/aureole-cloud/aureole/core/resource/table"

func topicAuthority(name string, _ *Topic) []table.Authority {
	return table.GrantsAccess(true, "sns:topic/"+name, "has a topic policy")
}

func (sub *Subscription) workName() string {
	return "sns:subscription/" + sub.Topic.Name + "/" + sub.ID
}

func subscriptionAuthority(_ string, sub *Subscription) []table.Authority {
	return table.ActsLater(true, sub.workName(), "delivers messages to "+sub.Endpoint)
}

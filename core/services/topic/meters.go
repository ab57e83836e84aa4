package topic

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// The usage types of AWS.
const (
	callUsage                        = "Requests-Tier1"
	httpUsage, mailUsage, queueUsage = "DeliveryAttempts-HTTP", "DeliveryAttempts-SMTP", "DeliveryAttempts-SQS"
)

// countDelivery counts a notification that has arrived.
func (s *Service) countDelivery(t *Topic, to *Subscription) {
	s.count(t, "NumberOfNotificationsDelivered", 1)
	usageType := mailUsage
	if to.isHTTP() {
		usageType = httpUsage
	} else if to.Protocol == toQueue {
		usageType = queueUsage
	}
	s.Recorder.Usage().Add(meter.Resource{Account: t.Account, Service: "sns", ID: t.Name}, usageType, 1)
}

func billed() table.Declaration {
	notifications := meter.Unit{Name: "Notifications", FOCUS: "Notifications", Size: 1}
	return table.Billed(meter.Product{
		Service: "sns", Code: "AmazonSNS", Name: "Amazon Simple Notification Service",
		Category: "Integration", Subcategory: "Messaging", Signing: "sns", Calls: callUsage,
		Types: map[string]meter.Unit{
			callUsage: meter.Requests, httpUsage: notifications, mailUsage: notifications, queueUsage: notifications,
		},
	})
}

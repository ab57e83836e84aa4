package topic

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// The usage types of AWS.
const (
	callUsage                        = "Requests-Tier1"
	httpUsage, mailUsage, queueUsage = "DeliveryAttempts-HTTP", "DeliveryAttempts-SMTP", "DeliveryAttempts-SQS"
)

// countAttempt meters an attempt at a delivery, whatever its result, and counts it for the rate limit. As in AWS, each
// 64 KiB count as one notification.
func (d *delivery) countAttempt(ctx context.Context, n *notification) {
	controller.CountCall(ctx)
	usageType := mailUsage
	if d.to.isHTTP() {
		usageType = httpUsage
	} else if d.to.Protocol == toQueue {
		usageType = queueUsage
	}
	topic := meter.Resource{Account: d.topic.Account, Service: "sns", ID: d.topic.Name}
	d.Recorder.Usage().Add(topic, usageType, meter.Chunks(int64(len(n.content.Body))))
}

func billed() table.Declaration {
	notifications := meter.Unit{Name: "Notifications", FOCUS: "Notifications", Size: 1}
	return table.Billed(meter.Product{
		Service: "sns", Code: "AmazonSNS", Name: "Amazon Simple Notification Service",
		Category: "Integration", Subcategory: "Messaging", Signing: "sns", Calls: callUsage, Chunked: true,
		Types: map[string]meter.Unit{
			callUsage: meter.Requests, httpUsage: notifications, mailUsage: notifications, queueUsage: notifications,
		},
	})
}

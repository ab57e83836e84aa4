package queue

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

const callUsage = "Requests-Tier1"

func billed() table.Declaration {
	return table.Billed(meter.Product{
		Service: "sqs", Code: "AWSQueueService", Name: "Amazon Simple Queue Service",
		Category: "Integration", Subcategory: "Messaging", Signing: "sqs", Calls: callUsage, Chunked: true,
		Types: map[string]meter.Unit{callUsage: meter.Requests},
	})
}

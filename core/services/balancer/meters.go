package balancer

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// The usage types of AWS.
const balancerHours, processedBytes = "LoadBalancerUsage", "DataProcessing-Bytes"

// CountBytes counts the traffic of the load balancer for the bill.
func (b *Balancer) CountBytes(to *meter.Tally, n int64) {
	id := string(KindBalancer) + "/" + b.Dimension()
	to.Add(meter.Resource{Account: b.Account, Service: service, ID: id}, processedBytes, n)
}

func billed() table.Declaration {
	return table.Billed(meter.Product{
		Service: service, Code: "AWSELB", Name: "Amazon Elastic Load Balancing",
		Category: "Networking", Subcategory: "Application Networking",
		Types: map[string]meter.Unit{balancerHours: meter.Hours, processedBytes: meter.GiBs},
	})
}

package hostedzone

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// The usage types of AWS.
const zoneUsage, checkUsage, queryUsage = "HostedZone", "Health-Check-AWS", "DNS-Queries"

func billed() table.Declaration {
	return table.Billed(meter.Product{
		Service: "route53", Code: "AmazonRoute53", Name: "Amazon Route 53",
		Category: "Networking", Subcategory: "Network Routing",
		Types: map[string]meter.Unit{
			zoneUsage: meter.MonthsOf("HostedZone"), checkUsage: meter.MonthsOf("HealthCheck"),
			queryUsage: {Name: "Queries", FOCUS: "Queries", Size: 1},
		},
	})
}

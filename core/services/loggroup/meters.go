package loggroup

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
)

const ingestedBytes = "DataProcessing-Bytes"

func (g *Group) metered() meter.Resource {
	return meter.Resource{Account: g.Account, Service: groups.Service, ID: "log-group:" + g.Name}
}

func billed() table.Declaration {
	types := map[string]meter.Unit{ingestedBytes: meter.GiBs, logstore.UsageType: meter.GiBMonths}
	return table.Billed(meter.CloudWatch(groups.Service, types))
}

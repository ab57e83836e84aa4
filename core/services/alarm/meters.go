package alarm

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// The usage types of AWS.
const alarmUsage, compositeUsage, callUsage = "CW:AlarmMonitorUsage", "CW:CompositeAlarmMonitorUsage", "CW:Requests"

func (a *Alarm) usage() []meter.Level {
	if a.Composite != nil {
		return meter.One(compositeUsage)
	}
	return meter.One(alarmUsage)
}

func billed() table.Declaration {
	p := meter.CloudWatch("cloudwatch", map[string]meter.Unit{
		alarmUsage: meter.MonthsOf("Alarm"), compositeUsage: meter.MonthsOf("Alarm"), callUsage: meter.Requests,
	})
	// Bill each API call that is signed for "monitoring" as one request.
	p.Signing, p.Calls = "monitoring", callUsage
	return table.Billed(p)
}

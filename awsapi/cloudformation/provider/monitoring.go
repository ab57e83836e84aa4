package provider

// monitoringTypes declares the CloudWatch resource types, in the call notation of doc.go.
func monitoringTypes() resources {
	alarm := func(kind string) *resource {
		return &resource{
			service: "monitoring", name: "AlarmName", id: "{AlarmName}", view: "Arn={AlarmArn}",
			create: calls{"Put" + kind + " *"},
			update: append(tagCalls("TagResource", "UntagResource", "ResourceARN={now.AlarmArn}"),
				"Put"+kind+" * -Tags AlarmName={id}"),
			read:    withNoun(kind, "DescribeAlarms AlarmNames={id} AlarmTypes=% > %s"),
			details: calls{"ListTagsForResource ResourceARN={now.AlarmArn} as=Tags > Tags"},
			remove:  calls{"DeleteAlarms AlarmNames={id}"},
		}
	}
	return resources{
		"AWS::CloudWatch::Alarm": alarm("MetricAlarm"), "AWS::CloudWatch::CompositeAlarm": alarm("CompositeAlarm"),
		"AWS::CloudWatch::Dashboard": {
			service: "monitoring", name: "DashboardName", id: "{DashboardName}",
			create: calls{"PutDashboard *"},
			update: append(tagCalls("TagResource", "UntagResource", "ResourceARN={now.DashboardArn}"),
				"PutDashboard DashboardName={id} DashboardBody"),
			read:    calls{"GetDashboard DashboardName={id}"},
			details: calls{"ListTagsForResource ResourceARN={now.DashboardArn} as=Tags > Tags"},
			remove:  calls{"DeleteDashboards DashboardNames={id}"},
		},
	}
}

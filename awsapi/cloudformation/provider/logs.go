package provider

// logTypes declares the CloudWatch Logs resource types, in the call notation of doc.go.
func logTypes() resources {
	const group, arn = " LogGroupName={id} ", " ResourceArn={now.LogGroupArn} "
	return resources{
		"AWS::Logs::LogGroup": {
			service: "logs", name: "LogGroupName", id: "{LogGroupName}",
			refused: "BearerTokenAuthenticationEnabled=false",
			create:  calls{"CreateLogGroup *"},
			update: append(tagCalls("TagResource", "UntagResource", arn),
				"PutRetentionPolicy"+group+"RetentionInDays if={RetentionInDays}",
				"DeleteRetentionPolicy"+group+"unless={RetentionInDays}",
				"AssociateKmsKey"+group+"KmsKeyId if={KmsKeyId}", "DisassociateKmsKey"+group+"unless={KmsKeyId}",
				"PutResourcePolicy"+arn+"PolicyDocument={ResourcePolicyDocument} if={ResourcePolicyDocument}",
				"DeleteResourcePolicy"+arn+"unless={ResourcePolicyDocument} ignore=NotFound",
				"PutLogGroupDeletionProtection LogGroupIdentifier={id} DeletionProtectionEnabled|false"),
			read:    calls{"DescribeLogGroups LogGroupNamePrefix={id} Limit=1 > LogGroups.LogGroupName={id}"},
			details: calls{"ListTagsForResource" + arn + "as=Tags > Tags"},
			remove:  calls{"DeleteLogGroup" + group},
		},
		"AWS::Logs::LogStream": {
			service: "logs", name: "LogStreamName", id: "{LogGroupName}|{LogStreamName}", view: "Ref={2}",
			create: calls{"CreateLogStream *"},
			read: calls{
				"DescribeLogStreams LogGroupName={1} LogStreamNamePrefix={2} Limit=1 > LogStreams.LogStreamName={2}",
			},
			remove: calls{"DeleteLogStream LogGroupName={1} LogStreamName={2}"},
		},
		"AWS::Logs::MetricFilter": {
			service: "logs", name: "FilterName", id: "{LogGroupName}|{FilterName}", view: "Ref={2}",
			create: calls{"PutMetricFilter * FilterPattern|"},
			update: calls{"PutMetricFilter * FilterPattern| FilterName={2}"},
			read:   calls{"DescribeMetricFilters LogGroupName={1} > MetricFilters.FilterName={2}"},
			remove: calls{"DeleteMetricFilter LogGroupName={1} FilterName={2}"},
			observe: func(_ *job, d object) {
				edit(d, "MetricTransformations", func(t object) any {
					t["Dimensions"] = pairs(t["Dimensions"])
					return t
				})
			},
		},
		"AWS::Logs::ResourcePolicy": {
			service: "logs", id: "{PolicyName}",
			create: calls{"PutResourcePolicy *"},
			update: calls{"PutResourcePolicy *"},
			read:   calls{"DescribeResourcePolicies > ResourcePolicies.PolicyName={id}"},
			remove: calls{"DeleteResourcePolicy PolicyName={id}"},
		},
	}
}

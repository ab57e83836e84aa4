package provider

import (
	"slices"
	"strings"
)

// eachAttribute expands line into one call per attribute, replacing % with the attribute's name. attributes is a
// space-separated list of Name|default. See doc.go for the call notation.
func eachAttribute(line, attributes string) (all calls) {
	for _, word := range words(attributes) {
		name, _, _ := strings.Cut(word, "|")
		all = append(all, withNoun(name, line+"={"+word+"}")...)
	}
	return all
}

// allAttributes returns the arguments that pass the attributes to a create call.
func allAttributes(attributes string) (line string) {
	for _, word := range words(attributes) {
		name, _, _ := strings.Cut(word, "|")
		line += " Attributes." + name
	}
	return line
}

// deriveFIFO appends the .fifo suffix to the generated name of a FIFO queue or topic.
func deriveFIFO(flag string) func(*job, object) {
	return func(j *job, p object) {
		if !isSet(p[flag]) {
			delete(p, flag)
		} else if isEmpty(j.Properties[j.kind.name]) {
			p[j.kind.name] = text(p[j.kind.name]) + ".fifo"
		}
	}
}

func messagingTypes() resources {
	const (
		ofQueues = `ContentBasedDeduplication|false DeduplicationScope|queue FifoThroughputLimit|perQueue DelaySeconds|0
			SqsManagedSseEnabled|true KmsMasterKeyId| KmsDataKeyReusePeriodSeconds|300 MaximumMessageSize|1048576
			MessageRetentionPeriod|345600 ReceiveMessageWaitTimeSeconds|0 RedriveAllowPolicy| RedrivePolicy|
			VisibilityTimeout|30`
		ofTopics = `ContentBasedDeduplication| DisplayName| FifoThroughputScope| KmsMasterKeyId| MaximumMessageSize|
			SignatureVersion| TracingConfig|`
		ofSubscriptions = "DeliveryPolicy| FilterPolicyScope|MessageAttributes FilterPolicy| RawMessageDelivery|false " +
			"RedrivePolicy|"
		subscription = "ListSubscriptionsByTopic TopicArn > Subscriptions.Protocol={Protocol}.Endpoint={Endpoint}"
	)
	queuePolicy := func(property string) *resource {
		const put = "SetQueueAttributes QueueUrl={item.Name} Attributes.Policy={item.Value|}"
		return byCalls("{"+property+"}", "", "{PolicyDocument}",
			"GetQueueAttributes QueueUrl={item.Name} AttributeNames=Policy > Attributes.Policy", put, put).
			resource("sqs", "PolicyDocument "+property)
	}
	topicPolicy := func(property string) *resource {
		const put = "SetTopicAttributes TopicArn={item.Name} AttributeName=Policy AttributeValue={item.Value|}"
		return byCalls("{"+property+"}", "", "{PolicyDocument}",
			"GetTopicAttributes TopicArn={item.Name} > Attributes.Policy", put, put).
			resource("sns", "PolicyDocument "+property)
	}
	return resources{
		"AWS::SQS::QueuePolicy": queuePolicy("Queues"), "AWS::SQS::QueueInlinePolicy": queuePolicy("Queue"),
		"AWS::SNS::TopicPolicy": topicPolicy("Topics"), "AWS::SNS::TopicInlinePolicy": topicPolicy("TopicArn"),
		"AWS::SQS::Queue": {
			service: "sqs", name: "QueueName", length: 75, derive: deriveFIFO("FifoQueue"), attributes: "QueueName",
			view: "Arn={QueueArn} QueueUrl={id} QueueName={basename} " + ofQueues,
			find: "GetQueueUrl QueueName > QueueUrl", unique: "{QueueName}", defaults: "FifoQueue=false",
			create: calls{"CreateQueue * Attributes.FifoQueue" + allAttributes(ofQueues) + " > QueueUrl"},
			update: slices.Concat(eachAttribute("SetQueueAttributes QueueUrl={id} Attributes.%", ofQueues),
				calls{"SetQueueAttributes QueueUrl={id} Attributes.SqsManagedSseEnabled|true unless={KmsMasterKeyId}"},
				tagCalls("TagQueue", "UntagQueue", "QueueUrl={id}")),
			read:    calls{"GetQueueAttributes QueueUrl={id} AttributeNames=All > Attributes"},
			details: calls{"ListQueueTags QueueUrl={id} as=Tags > Tags"},
			remove:  calls{"DeleteQueue QueueUrl={id}"},
		},
		"AWS::SNS::Topic": {
			service: "sns", name: "TopicName", id: "arn:aws:sns:{region}:{account}:{TopicName}",
			attributes: "TopicName DisplayName", defaults: "FifoTopic=false",
			view: "TopicName={basename} " + ofTopics, derive: deriveFIFO("FifoTopic"), handled: "Subscription",
			create: calls{"CreateTopic Name={TopicName} Tags Attributes.FifoTopic" + allAttributes(ofTopics)},
			update: append(eachAttribute("SetTopicAttributes TopicArn={id} AttributeName=% AttributeValue", ofTopics),
				tagCalls("TagResource", "UntagResource", "ResourceArn={id}")...),
			read: calls{"GetTopicAttributes TopicArn={id} > Attributes"},
			details: calls{
				"ListTagsForResource ResourceArn={id} as=Tags > Tags",
				"ListSubscriptionsByTopic TopicArn={id} as=Subscription > Subscriptions",
			},
			remove:  calls{"DeleteTopic TopicArn={id}"},
			observe: func(j *job, d object) { j.onlyDeclared(d, "Subscription", "Endpoint") },
			apply: func(j *job) {
				j.do("Subscribe TopicArn={id} *=item added=Subscription")
				for _, gone := range without(j.old["Subscription"], j.given["Subscription"], "") {
					j.with(confirmed(j.with(gone, "ListSubscriptionsByTopic TopicArn={id}"+
						" > Subscriptions.Protocol={item.Protocol}.Endpoint={item.Endpoint}")),
						"Unsubscribe SubscriptionArn={item} if={item}")
				}
			},
		},
		// Listings do not show the ARN of a subscription that is not confirmed. Subscribing again returns that ARN.
		"AWS::SNS::Subscription": {
			service: "sns", view: "Arn={id} -Endpoint " + ofSubscriptions, hints: "Region",
			unique: "{TopicArn}|{Protocol}|{Endpoint}", replaceIf: inPlace("Region"),
			locate: func(j *job) (found any) {
				// the topic may belong to another account
				j.try("AuthorizationError", func() { found = confirmed(j.do(subscription)) })
				return found
			},
			create: calls{"Subscribe * ReturnSubscriptionArn=true" + allAttributes(ofSubscriptions) +
				" > SubscriptionArn"},
			update: eachAttribute("SetSubscriptionAttributes SubscriptionArn={id} AttributeName=% AttributeValue",
				ofSubscriptions),
			read:   calls{"GetSubscriptionAttributes SubscriptionArn={id} > Attributes"},
			remove: calls{"Unsubscribe SubscriptionArn={id}"},
		},
	}
}

// confirmed returns the ARN of the first confirmed subscription in a list, or nil.
func confirmed(subscriptions any) any {
	return first(without(get(subscriptions, "SubscriptionArn"), "PendingConfirmation", ""))
}

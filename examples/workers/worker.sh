#!/bin/sh
# Runs in each worker. Terraform fills in the names in braces. The tiny image has no SDK and no parser for JSON.
queue='"QueueUrl":"${queue}"'
stream='"logGroupName":"${group}","logStreamName":"'$(imds meta-data/instance-id)'"'

member() { tr -d '\\' | sed -n 's/.*"'"$1"'": *"\([^"]*\)".*/\1/p'; }

# A message is deleted only after its result is in the log. Otherwise it returns to the queue.
work() {
	message=$(aws-call sqs AmazonSQS.ReceiveMessage "{$queue,\"WaitTimeSeconds\":20}") || return
	receipt=$(echo "$message" | member ReceiptHandle) key=$(echo "$message" | member key)
	[ "$receipt" ] || return 0
	if [ "$key" ]; then # S3's test message has no key
		password=$(aws-call secretsmanager secretsmanager.GetSecretValue '{"SecretId":"${secret}"}' | member SecretString)
		price=$(wget -q -O - "http://worker:$password@${service}/price") || return
		aws-call logs Logs_20140328.PutLogEvents \
			"{$stream,\"logEvents\":[{\"timestamp\":$(date +%s)000,\"message\":\"$key costs $price\"}]}" || return
	fi
	aws-call sqs AmazonSQS.DeleteMessage "{$queue,\"ReceiptHandle\":\"$receipt\"}"
}

while :; do
	aws-call logs Logs_20140328.CreateLogStream "{$stream}" # fails if the stream exists
	while work; do :; done
	sleep 5
done >/dev/null &

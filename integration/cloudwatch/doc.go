// Package cloudwatch tests metrics and alarms against real servers: by CBOR with the Go SDK, by Query with forms, by
// JSON with boto3, and with the AWS CLI and Terraform. integration/ec2 checks the metrics of real guests.
package cloudwatch

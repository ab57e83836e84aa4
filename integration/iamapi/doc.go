// Package iamapi tests the real server's IAM API with boto3 and the Terraform provider. It has only tests.
package iamapi

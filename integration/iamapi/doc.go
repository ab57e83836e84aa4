// Package iamapi tests IAM of the real server by boto3 and Terraform's provider. It has no code of its own outside of
// tests.
package iamapi

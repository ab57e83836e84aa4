// Package networks tests EC2's networks through unmodified clients against a real server: the AWS SDK for Go with its
// waiters and paginators, and the AWS CLI. No VM is started, so the tests need no privileges.
package networks

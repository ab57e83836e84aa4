// Package ec2api tests the EC2 protocol of the real server with old and new clients: the current SDK for Go, boto3,
// boto 2.49 with Version 2 signatures, both AWS CLIs, and handwritten requests. The server runs without a hypervisor,
// or with instances that have no guests; real VMs are tested in integration/ec2. The package contains only tests.
package ec2api

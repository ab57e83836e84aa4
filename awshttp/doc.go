// Package awshttp holds the code that the front ends of all services share. This package has the [Router], which passes
// each request to its [Service], and the [Event] that reports a request. Package httpd has the HTTP server, and the
// other packages have the signatures and the Query and JSON protocols.
//
// It must not depend on a service: code that only S3 or EC2 needs belongs to their packages.
package awshttp

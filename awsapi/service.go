// Package awsapi defines how a service plugs into the server. Its subpackages are the front ends of the AWS services
// other than S3 and EC2.
package awsapi

import (
	"context"
	"log/slog"
	"net"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/topic"
)

// Service describes a service to the server: its rows, and how to create its front end.
type Service struct {
	table.Declaration
	Open func(Environment) (awshttp.Service, error)
	// Hooks is needed only by a service with data outside of the control shard, or with resources that run by
	// themselves.
	Hooks func(Environment) closure.Hooks
}

// Environment holds the server's shared dependencies that a service can use.
type Environment struct {
	awshttp.Config
	Tables  table.Store
	KMS     *kms.Service
	Images  *image.Service
	Buckets *object.BucketService
	Regions *region.Service
	Egress  egress.Guard    // for every connection to an address that a tenant chooses
	Router  *awshttp.Router // for calls of other services, which exist once requests are served
	Tagged  []table.Tagged  // tagged resource types of all services
	// Domains and WebsiteDomains are the domains under which buckets and their websites have host names.
	Domains, WebsiteDomains []string
	// PublicURL is the endpoint for clients, and GuestURL that for guests.
	PublicURL, GuestURL string
	Instances           *compute.Service
	Hosting             *hosting.Service
	// IdentifyGuest returns the instance that a connection comes from, if a signed identity document is that
	// instance's. Otherwise the results are empty.
	IdentifyGuest func(ctx context.Context, from net.Addr, document, signature []byte) (account, id string, _ error)
	Pauses        *controller.Pauses // the background work that is paused or suspended
	// Background runs a job from the time when the router has all services until the server closes.
	Background func(name string, run func(context.Context, *slog.Logger, *controller.Metrics))

	// The server opens these before any front end, because S3, EC2 and the DNS resolvers use them too.
	Queues    *queue.Service
	Topics    *topic.Service
	LogGroups *loggroup.Service
	Zones     *hostedzone.Service
}

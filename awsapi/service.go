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
	"github.com/aureole-cloud/aureole/core/ec2/compute/recyclebin"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/audit"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/topic"
	"github.com/aureole-cloud/aureole/core/services/usage"
)

// Service describes a service to the server: the metadata tables that it declares, and the constructor of its API front
// end.
type Service struct {
	table.Declaration
	Open func(Environment) (awshttp.Service, error)
	// Hooks returns the service's callbacks for account closure. It is needed only if the service stores data outside
	// the control shard, or has resources that run on their own.
	Hooks func(Environment) closure.Hooks
}

// Environment holds the dependencies that the server provides to a front end.
type Environment struct {
	awshttp.Config
	Tables table.Store
	Egress egress.Guard       // must check every connection to an address that a tenant chooses
	Router *awshttp.Router    // calls other services; it is complete once requests are served
	Tagged []table.Tagged     // the taggable resource types of all services
	Pauses *controller.Pauses // the background work that is paused or suspended
	// Background registers a job that starts once all services are in the router, and runs until the server closes.
	Background func(name string, run func(context.Context, *slog.Logger, *controller.Metrics))

	// Domains and WebsiteDomains are the DNS suffixes of virtual-hosted buckets and of their websites.
	Domains, WebsiteDomains []string
	// PublicURL is the endpoint for clients, and GuestURL the endpoint for guests.
	PublicURL, GuestURL string
	// ConsoleURL returns the console's URL for a request with the given Host header, or "" if there is no console.
	ConsoleURL func(host string) string
	// IdentifyGuest returns the account and id of the instance that a connection comes from. The results are empty
	// unless the signed identity document belongs to that instance.
	IdentifyGuest func(ctx context.Context, from net.Addr, document, signature []byte) (account, id string, _ error)

	// The core services depend on each other, so the server opens them before any front end.
	Alarms          *alarm.Service
	AuditLog        *audit.Search
	AutoScaling     *autoscaling.Service
	Buckets         *object.BucketService
	EC2Authorizer   *ec2policy.Authorizer
	Hosting         *hosting.Service
	Images          *image.Service
	InstanceConnect *connect.Service
	Instances       *compute.Service
	KMS             *kms.Service
	LoadBalancers   *balancer.Service
	LogGroups       *loggroup.Service
	Metrics         *metric.Store
	Network         *network.Service
	Queues          *queue.Service
	RecycleBin      *recyclebin.Service
	Regions         *region.Service
	Snapshots       *snapshot.Service
	Topics          *topic.Service
	Usage           *usage.Service
	Zones           *hostedzone.Service
}

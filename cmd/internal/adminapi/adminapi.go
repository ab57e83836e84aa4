// Package adminapi is the server's interface for operators. A listener of its own serves health, metrics and profiles:
//
//	GET    /healthz       the process responds
//	GET    /readyz        requests can be served, with what is limited; otherwise 503 and the reasons
//	GET    /metrics       Prometheus
//	       /debug/pprof/  profiles, if enabled
//
// Nothing can be changed through that listener, and it is protected from DNS rebinding, by which a web page could read
// the responses.
//
// The admin API has the [Routes] below /admin/v1/, which the CLI and the console use. It is served
// in two places:
//
//   - On a UNIX socket, by [Server]. Only the operator may have access to the socket, because every client that
//     connects may do everything.
//   - On the public API endpoint, by [NewService]. A request needs a signature, must be within the [Reach] of its
//     route, and is authorized by IAM.
//
// Request bodies are limited in size. Every error is a JSON document with a code and a message. Every call that may
// change something is recorded in the audit log; a route's function needs to do nothing for that. Client calls this
// API.
//
// The package only translates requests; the [Services] perform them.
package adminapi

import (
	"context"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/trace"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policycheck"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/core/s3/inventory"
	"github.com/aureole-cloud/aureole/core/s3/migration"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/usage"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/recovery"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// Services are the parts of the server that the admin API calls. If one returns an *errs.E, the error's kind determines
// the HTTP status.
type Services struct {
	Identity Identity
	// SocketOnly restricts operator routes to the UNIX socket. The public endpoint then serves only the routes that any
	// account may call.
	SocketOnly bool
	// RemoteJoinTokens allows cluster join tokens to be created through the public endpoint too.
	RemoteJoinTokens bool

	IAM     *iam.Service
	Regions *region.Service
	Keys    *kms.Service
	Objects *object.Service
	Targets *delivery.Targets
	Compute *compute.Service
	Images  *image.Service
	Quotas  *quota.Service
	Zones   *hostedzone.Service
	Usage   *usage.Service

	Closures   *closure.Service
	Quarantine *controller.Quarantine
	MasterKey  *masterkey.Rotator
	Migrations *migration.Store

	ResourcePolicies []policycheck.Source

	ColdBuckets *delivery.ColdBuckets
	Inventories *inventory.Service
	Series      *metric.Store
	Tracer      *trace.Tracer

	Records    *records.Store
	Hosting    *hosting.Service
	Ceph       *cephpool.Service
	Hypervisor string // the setting of this node

	Node     *cluster.Node
	Cluster  *cluster.Service
	Store    *membership.Store
	Index    *index.Store
	Devices  *datadir.Devices
	Repairer *repair.Repairer
	Tasks    *Tasks
	Backups  *backups.Service

	// CatchUp returns once this node has applied every change that was made through other nodes.
	CatchUp func(context.Context) error
	// HasShare indicates a compute-only node, which has only the subset of IAM data that it needs.
	HasShare bool
	// PerformIAM performs an IAM Query request as the given principal, without checking a signature.
	PerformIAM func(ctx context.Context, who iam.Principal, form string) (status int, response []byte)
	// Audit gets an event for every call on the socket that may change something. It may be nil.
	Audit awshttp.Observer
	// Why returns why policies denied a request, as JSON. If account is not empty, Why shows only that account's part.
	Why func(ctx context.Context, account, requestID string) ([]byte, error)
	// TakeSnapshot takes a snapshot for a backup to the destination place. The snapshot exists until release is called.
	TakeSnapshot func(ctx context.Context, place string) (s recovery.Snapshot, release func(), err error)
}

// failure is the body of all error responses.
type failure struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

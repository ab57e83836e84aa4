package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/cmd/internal/history"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/cmd/internal/tlscert"
	"github.com/aureole-cloud/aureole/cmd/internal/trace"
	"github.com/aureole-cloud/aureole/console"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/systembucket"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/core/host/hostaccess"
	"github.com/aureole-cloud/aureole/core/host/supervisor"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/core/s3/inventory"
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
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
	"github.com/aureole-cloud/aureole/hypervisor/cgroup"
	"github.com/aureole-cloud/aureole/s3api"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/journal"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// storageParts holds the disks behind the metadata store and the object data, and the jobs that protect them.
type storageParts struct {
	files         *datadir.Store
	devices       *datadir.Devices
	repairer      *repair.Repairer
	journal       journal.Writer
	backups       *backups.Service
	startWarnings []string // shown in the status until the next restart
}

// identityParts holds the principals and the encryption keys, and their replication to a paired region.
type identityParts struct {
	secrets   datadir.Secrets
	sealer    *iam.Sealer
	masterKey *masterkey.Rotator
	iam       *iam.Service
	kms       *kms.Service
	pair      *region.State // nil on a compute-only node
	regions   *region.Service
}

// accountParts holds the components that limit, meter and close accounts across all services.
type accountParts struct {
	quotas   *quota.Service
	gate     controller.Gate // zero on a node with partial metadata; see hasShare
	closed   *closure.Set    // nil on a node with partial metadata
	closures *closure.Service
	ledger   *ledger.Ledger
	usage    *usage.Service
}

// s3Parts holds the object service and its connections to external targets.
type s3Parts struct {
	objects     *object.Service
	targets     *delivery.Targets
	publisher   *delivery.Publisher
	replicas    *delivery.Replicator
	coldBuckets *delivery.ColdBuckets
	inventories *inventory.Service
}

// ec2Parts holds the region's control plane for instances and their networks.
type ec2Parts struct {
	networks  *network.Service
	flowLogs  *flowlog.Service
	balancers *balancer.Service
	zones     *hostedzone.Service
	types     *instancetype.Catalogue
	images    *systembucket.Bucket
	compute   *controlplane.Services
	policy    *ec2policy.Authorizer
	groups    *autoscaling.Service
}

// messagingParts holds SQS and SNS.
type messagingParts struct {
	queues *queue.Service
	topics *topic.Service
}

// cloudWatchParts holds the tenants' metrics, alarms and logs.
type cloudWatchParts struct {
	series    *metric.Store
	recorder  *metric.Recorder
	alarms    *alarm.Service
	logGroups *loggroup.Service
}

// hostParts holds the components that run guests on this machine, and the calls between hosts and storage nodes.
type hostParts struct {
	simulate      []func(*agent.Config) // see Open
	supervisor    supervisor.Supervisor
	cgroups       *cgroup.Tree // nil without real guests, or if cgroups are unavailable
	keys          supervisor.Keys
	calls         cluster.HostCalls
	guard         atomic.Pointer[hostaccess.Guard] // nil until the node has the metadata store of a cluster
	endpoint      guestEndpoint
	nodeAddresses atomic.Pointer[[]netip.Addr] // see watchNodes
}

// listeners holds the sockets and their TLS configuration. All sockets but api are nil unless configured.
type listeners struct {
	api         net.Listener
	admin       net.Listener
	website     net.Listener
	console     net.Listener
	region      net.Listener
	tls         *tls.Config
	startIssued func(tlscert.Issuer) error // see certifyHost
}

// frontEnds holds the HTTP servers for clients, and the handlers that other parts call directly.
type frontEnds struct {
	clients *httpd.Clients
	api     *httpd.Server
	website *httpd.Server // nil if websites have no listener of their own
	s3      *s3api.Server
	iam     *queryserver.Server
	console *console.Console // nil if this node serves no console
}

// shutdown stops accepting connections, and waits for running requests until ctx is done.
func (f *frontEnds) shutdown(ctx context.Context) error {
	var website error
	if f.website != nil {
		website = f.website.Shutdown(ctx)
	}
	return errors.Join(website, f.api.Shutdown(ctx), f.s3.Drain(ctx))
}

// monitoring holds the server's health checks, metrics, traces and audit log.
type monitoring struct {
	health      cluster.Monitor
	symptoms    observe.Symptoms
	overdue     cluster.Overdue // see warnings
	registry    *prometheus.Registry
	requests    *observe.Requests
	history     history.Requests
	tracer      trace.Tracer
	denials     observe.Denials
	audit       *audit.Trail
	auditOpened chan struct{} // closed once audit is set
}

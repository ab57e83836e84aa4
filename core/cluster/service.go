package cluster

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// Hosts provides access to the host, instance and volume records.
type Hosts interface {
	Hosts(ctx context.Context) ([]records.HostUsage, error)
	InstancesOn(ctx context.Context, host string) ([]*records.Instance, error)
	RecoveryHosts(ctx context.Context, instances []*records.Instance) (map[string]string, error)
	NATGatewaysOn(ctx context.Context, host string) (int, error)
	BalancersOn(ctx context.Context, host string) (int, error)
	VolumeCounts(ctx context.Context, hosts ...string) (map[string]int, error)
	ObsoleteVolumes(ctx context.Context, host string) (map[string]kv.Index, error)
	CordonHost(ctx context.Context, id string, cordoned bool) error
	DrainHost(ctx context.Context, id string, again bool) error
	RemoveHost(ctx context.Context, id string) error
}

// Repairer is the interface to the repair of blobs that the package needs.
type Repairer interface {
	AuditOnce(ctx context.Context) (repair.AuditResult, error)
	Counters() *repair.Counters
	Status() repair.Status
	RecordBusyNode()
	Wake()
}

// Config holds the dependencies and settings of a Service.
type Config struct {
	Node     *Node // after Resume
	Ring     *repair.Manager
	Repairer Repairer
	Hosts    Hosts
	Monitor  *Monitor     // observes the service once Start is called
	Index    *index.Store // may be nil
	// RevokeBlobLeases revokes the blob leases of a node that was removed.
	RevokeBlobLeases func(ctx context.Context, node string) error
	// SaveAudit is called before a storage node is removed. lost indicates that the node does not respond. An error
	// refuses the removal. SaveAudit may be nil.
	SaveAudit func(ctx context.Context, node string, lost bool) error

	Version     string // version of the binary, for the status
	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Service performs the operator's commands for the cluster, and runs the coordinator while this node leads the control
// shard. It is safe for concurrent use.
type Service struct {
	cfg      Config
	node     *Node
	store    *membership.Store
	ring     *repair.Manager
	repairer Repairer
	hosts    Hosts
	started  time.Time

	// counted holds the cluster-wide replica counts. It is set only on the coordinator, while no node needs another
	// repair pass.
	counted         atomic.Pointer[counts]
	round           atomic.Int64          // round number of the last repairOrder
	differingShards atomic.Int64          // shards whose replicas differed at the last comparison
	auditDelivery   atomic.Pointer[error] // result of the last audit log delivery

	scrubbing lock.Mutex // held while another node's scrubCall is served

	stop    context.CancelFunc
	running sync.WaitGroup
}

// New returns a Service that does no background work until Start is called.
func New(c Config) *Service {
	return &Service{
		cfg: c, node: c.Node, store: c.Node.store.KV, ring: c.Ring, repairer: c.Repairer, hosts: c.Hosts,
		started: time.Now(),
	}
}

// Start lets the node serve reports and its status and act as the coordinator, as soon as it is connected. The caller
// must call Stop.
func (s *Service) Start(ctx context.Context) {
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.cfg.Monitor.service.Store(s)
	s.node.OnConnect(func(p *membership.Node) {
		p.Handle(methodReport, s.serveReport)
		if !s.node.computeOnly {
			statusCall().Serve(p.Node, s.serveStatus)
			s.serveScrub(ctx, p.Node)
			s.running.Go(func() { s.store.Coordinate(ctx, s.coordinate) })
		}
	})
}

// Stop ends the background work and waits for it.
func (s *Service) Stop() {
	s.stop()
	s.scrubbing.Lock() // the devices must not be closed under a scrub
	defer s.scrubbing.Unlock()
	s.running.Wait()
}

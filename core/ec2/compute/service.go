package compute

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Records    *records.Store
	VolumeKeys *volumekey.Service
	Sealer     *iam.Sealer // for user data
	// Types returns the instance type of that name.
	Types func(name string) (InstanceType, bool)
	// Nested allows users to request nested virtualization.
	Nested bool
	// Keys finds a key pair of an account in the view of the transaction. Its error is returned to the client.
	Keys func(v kv.View, account, name string) (KeyPair, error)
	// Console reads the last most bytes of an instance's serial console from its host. It is nil if there are no
	// consoles.
	Console func(ctx context.Context, host, instance string, most int) (Console, error)
	// Screenshot gets a JPEG picture of an instance's display from its host, or nothing if the instance has no display.
	Screenshot func(ctx context.Context, host, instance string, wake bool) ([]byte, error)
	// Visible is how long terminated instances stay visible.
	Visible time.Duration
	Logger  *slog.Logger
}

// Service manages the instances, volumes and placement groups of all accounts. It is safe for concurrent use.
type Service struct {
	cfg   Config
	store *records.Store
	keys  *volumekey.Service
}

// Open returns a Service. The error is kv.ErrOlderVersion for records that this binary cannot use.
func Open(ctx context.Context, c Config) (*Service, error) {
	if !c.Records.HasShare() { // compute-only hosts leave indexing to the storage nodes
		if err := c.Records.IndexOnce(ctx); err != nil {
			return nil, err
		}
	}
	return &Service{cfg: c, store: c.Records, keys: c.VolumeKeys}, nil
}

// Controllers returns the background work of the package, which one node of a cluster runs for all.
func (s *Service) Controllers(metrics *controller.Metrics) []func(context.Context) {
	return []func(context.Context){
		controller.New(controller.Config[controller.Singleton]{
			Name: "terminated-instances", Reconcile: controller.Job(s.ForgetTerminated), Logger: s.cfg.Logger,
			Metrics: metrics,
			Sources: []controller.Source[controller.Singleton]{controller.Every(sweepInterval)},
		}).Run,
		controller.New(controller.Config[controller.Singleton]{
			Name: "capacity-reservations", Reconcile: controller.Job(s.SettleReservations), Logger: s.cfg.Logger,
			Metrics: metrics, MaxBackoff: settleInterval,
			Sources: []controller.Source[controller.Singleton]{controller.Every(settleInterval)},
		}).Run,
	}
}

// InstanceType describes the resources of an instance type.
type InstanceType struct {
	Name          string
	VCPUs         int
	MemoryMiB     int
	Architectures []string
	Credits       string // default CPU credit option of burstable types; empty for others
	MaxInterfaces int    // network interfaces of an instance; 0 means that only the limit of all types applies

	ThreadsPerCore int // 0 means 1
	Mbps           int // network bandwidth in each direction; 0 means no limit
}

// bandwidthOf returns the Mbit/s that an instance gets when it starts.
func (s *Service) bandwidthOf(i *records.Instance) int {
	if t, ok := s.cfg.Types(i.Type); ok {
		return t.Mbps
	}
	return 0
}

// checkInterfaces returns an error if an instance of the type cannot have that many network interfaces.
func (t *InstanceType) checkInterfaces(count int) error {
	if t.MaxInterfaces > 0 && count > t.MaxInterfaces {
		return errs.New(errs.Limit, records.AttachmentLimit, "Interface count %d exceeds the limit for %s", count,
			t.Name)
	}
	return nil
}

func (t *InstanceType) supports(architecture string) bool {
	return slices.Contains(t.Architectures, architecture)
}

// KeyPair is a public key that may log in to the guest.
type KeyPair struct {
	Name    string
	OpenSSH string
}

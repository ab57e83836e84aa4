// Package controlplane opens the services of core/ec2/compute on one store, and runs their controllers on the node that
// is the coordinator of its cluster.
//
// It guarantees that all services share one cache of records, and that no controller runs after [Services.Close]. It
// only wires, and knows no rule about instances, volumes, snapshots or images.
package controlplane

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/recyclebin"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the services' dependencies. The packages that use the fields describe them.
type Config struct {
	Store   kv.Store
	Network *network.Service
	IAM     *iam.Service
	KMS     *kms.Service    // for encrypted volumes
	Regions *region.Service // for copies from the paired region; may be nil

	// See [compute.Config].
	Types      func(name string) (compute.InstanceType, bool)
	Keys       func(v kv.View, account, name string) (compute.KeyPair, error)
	Console    func(ctx context.Context, host, instance string, most int) (compute.Console, error)
	Screenshot func(ctx context.Context, host, instance string, wake bool) ([]byte, error)
	Nested     bool
	Visible    time.Duration // 0 means an hour

	// See [records.Config].
	Quotas       *quota.Service
	Disabled     func() string
	NoHypervisor bool
	Unresponsive func(host string) bool
	Expendable   func(host string) bool

	// Chunks is set on a compute-only host; see [chunk.Store.UseRemote].
	Chunks chunk.Remote

	// See [image.Config].
	Objects   diskfile.Objects
	Upload    image.Uploader
	Inspector diskfile.Inspector
	Scratch   diskspace.Disk // its Dir is for temporary files

	Logger      *slog.Logger        // nil discards the log
	Pauses      *controller.Pauses  // accounts whose background work is paused; may be nil
	Controllers *controller.Metrics // nil disables metrics
}

// Services are the parts of the control plane of EC2. Close them before their store.
type Services struct {
	Records    *records.Store
	Instances  *compute.Service // also manages volumes and placement groups
	Snapshots  *snapshot.Service
	Images     *image.Service
	RecycleBin *recyclebin.Service
	Hosting    *hosting.Service
	VolumeKeys *volumekey.Service
	Chunks     *chunk.Store
	Ceph       *cephpool.Service

	stop    context.CancelFunc
	running sync.WaitGroup
}

// Open returns the services and starts their controllers. These also resume the work that a crash interrupted.
func Open(ctx context.Context, c Config) (_ *Services, err error) {
	if c.Store == nil || c.Network == nil || c.Types == nil || c.Keys == nil || c.Objects == nil || c.IAM == nil {
		return nil, errors.New("controlplane: Store, Network, IAM, Types, Keys and Objects are required")
	}
	log := cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	visible, scratch := cmp.Or(c.Visible, time.Hour), diskfile.NewScratch(c.Scratch, c.Quotas)

	s := &Services{VolumeKeys: volumekey.New(volumekey.Config{IAM: c.IAM, KMS: c.KMS})}
	s.Records = records.NewStore(records.Config{
		Store: c.Store, Network: c.Network, Quotas: c.Quotas, Disabled: c.Disabled, Unresponsive: c.Unresponsive,
		NoHypervisor: c.NoHypervisor, Expendable: c.Expendable,
		Organization: c.IAM.Organization,
	})
	if err := s.Records.OpenIndex(ctx, log); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.Records.Close()
		}
	}()
	if s.Chunks, err = chunk.New(c.Store, c.Objects); err != nil {
		return nil, err
	}
	s.Chunks.UseRemote(c.Chunks)
	s.Instances, err = compute.Open(ctx, compute.Config{
		Records: s.Records, VolumeKeys: s.VolumeKeys, Types: c.Types, Keys: c.Keys, Console: c.Console,
		Screenshot: c.Screenshot, Visible: visible, Logger: log, Sealer: c.IAM.Sealer(), Nested: c.Nested,
	})
	if err != nil {
		return nil, err
	}
	// Not fatal: the disk may be full, and freeing space needs a running server.
	if err := s.Records.CountOnce(ctx); err != nil {
		log.Warn("quota usage has not been counted yet; the coordinator will retry", "err", err)
	}
	s.Snapshots = snapshot.New(snapshot.Config{
		Records: s.Records, Keys: s.VolumeKeys, Chunks: s.Chunks, Objects: c.Objects, Inspector: c.Inspector,
		Scratch: scratch, Regions: c.Regions, Logger: log,
	})
	s.Images = image.New(image.Config{
		Records: s.Records, Compute: s.Instances, Snapshots: s.Snapshots, Keys: s.VolumeKeys, IAM: c.IAM,
		Objects: c.Objects, Upload: c.Upload, Inspector: c.Inspector, Scratch: scratch, Visible: visible, Logger: log,
		Regions: c.Regions,
	})
	s.RecycleBin = recyclebin.New(recyclebin.Config{Records: s.Records, Images: s.Images, Pauses: c.Pauses,
		Logger: log})
	s.Hosting = hosting.New(hosting.Config{Records: s.Records, Snapshots: s.Snapshots, Logger: log})
	s.Ceph = cephpool.New(cephpool.Config{
		Store: c.Store, Records: s.Records, Sealer: c.IAM.Sealer(), Logger: log, Restore: s.Snapshots.Restore,
		Objects: c.Objects, Inspector: c.Inspector, Scratch: scratch,
	})

	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.running.Go(func() {
		kv.Coordinate(ctx, c.Store, func(term context.Context) { s.runControllers(term, c.Controllers) })
	})
	return s, nil
}

// AccountHooks returns the services' account closure hooks, in the order of removal.
func (s *Services) AccountHooks() []closure.Hooks {
	// Snapshots come first, because a host keeps a volume until its pending snapshots have ended.
	return []closure.Hooks{
		s.Snapshots.AccountHooks(), s.Instances.AccountHooks(), s.Ceph.AccountHooks(), s.Images.AccountHooks(),
	}
}

// runControllers runs all controllers until ctx is done.
func (s *Services) runControllers(ctx context.Context, m *controller.Metrics) {
	controller.RunAll(ctx,
		slices.Concat(s.Instances.Controllers(m), s.Snapshots.Controllers(m), s.Images.Controllers(m),
			s.RecycleBin.Controllers(m), s.Hosting.Controllers(m), s.Ceph.Controllers(m))...)
}

// Close stops the controllers and waits until they have ended. The instances keep running.
func (s *Services) Close() {
	s.stop()
	s.running.Wait()
	s.Records.Close()
}

package image

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Records   *records.Store
	Compute   *compute.Service
	Snapshots *snapshot.Service
	Keys      *volumekey.Service
	IAM       *iam.Service
	Objects   diskfile.Objects
	Upload    Uploader
	Inspector diskfile.Inspector
	Scratch   *diskfile.Scratch
	Visible   time.Duration   // how long a deregistered image stays listed
	Regions   *region.Service // nil if there can be no paired region
	Logger    *slog.Logger
}

// Service manages the images of all accounts, and their import and export tasks. It is safe for concurrent use.
type Service struct {
	store     *records.Store
	compute   *compute.Service
	snapshots *snapshot.Service
	keys      *volumekey.Service
	iam       *iam.Service
	objects   diskfile.Objects
	uploader  Uploader
	inspector diskfile.Inspector
	scratch   *diskfile.Scratch
	visible   time.Duration
	regions   *region.Service
	log       *slog.Logger

	nextAccount atomic.Value // a string: DeleteUnused continues with the accounts from this id on
	lastUnused  sync.Map     // keyed by account, the image ID after which an unfinished scan resumes
}

// New returns a Service.
func New(c Config) *Service {
	return &Service{
		store:     c.Records,
		compute:   c.Compute,
		snapshots: c.Snapshots,
		keys:      c.Keys,
		iam:       c.IAM,
		objects:   c.Objects,
		uploader:  c.Upload,
		inspector: c.Inspector,
		scratch:   c.Scratch,
		visible:   c.Visible,
		regions:   c.Regions,
		log:       c.Logger,
	}
}

// Uploader writes objects to users' buckets with the caller's permissions.
type Uploader interface {
	// MayUpload returns an error unless the bucket exists and the caller may write the key.
	MayUpload(ctx context.Context, who iam.Principal, bucket, key string) error
	Upload(ctx context.Context, who iam.Principal, to records.Location, body io.Reader, tagged []records.Tag) error
}

// sweepInterval is the time between two runs of a job that looks for things to remove.
const sweepInterval = time.Minute

// Controllers returns the background work of the package, which one node of a cluster runs for all. The imports of an
// account run sequentially, and so do its exports, because the disk limits their speed. Accounts are served
// round-robin.
func (s *Service) Controllers(metrics *controller.Metrics) []func(context.Context) {
	periodically := []controller.Source[controller.Singleton]{controller.Every(sweepInterval)}
	return []func(context.Context){
		controller.New(controller.Config[string]{
			Name: "image-import", Reconcile: s.reconcileImport, Account: accountOfTask, Logger: s.log, Metrics: metrics,
			RateLimited: true,
			Sources:     []controller.Source[string]{s.store.WatchRows(records.ImportPrefix)},
		}).Run,
		controller.New(controller.Config[string]{
			Name: "image-export", Reconcile: s.reconcileExport, Account: accountOfTask, Logger: s.log, Metrics: metrics,
			RateLimited: true,
			Sources:     []controller.Source[string]{s.store.WatchRows(records.ExportPrefix)},
		}).Run,
		controller.New(controller.Config[controller.Singleton]{
			Name: "old-exports", Reconcile: controller.Job(s.forgetExports), Logger: s.log, Metrics: metrics,
			Sources: periodically,
		}).Run,
		controller.New(controller.Config[controller.Singleton]{
			Name: "unused-images", Reconcile: controller.Job(s.DeleteUnused), Logger: s.log, Metrics: metrics,
			Sources: periodically,
		}).Run,
	}
}

// accountOfTask returns the account ID at the start of an import or export task's key.
func accountOfTask(_ context.Context, key string) (string, error) {
	return key[:min(len(key), records.AccountIDLength)], nil
}

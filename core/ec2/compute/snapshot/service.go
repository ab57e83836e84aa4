package snapshot

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/region"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Records   *records.Store
	Keys      *volumekey.Service
	Chunks    *chunk.Store
	Objects   diskfile.Objects
	Inspector diskfile.Inspector
	Scratch   *diskfile.Scratch
	Regions   *region.Service // nil if there can be no paired region
	Logger    *slog.Logger
}

// Service manages the snapshots of all accounts. It is safe for concurrent use.
type Service struct {
	store     *records.Store
	keys      *volumekey.Service
	chunks    *chunk.Store
	objects   diskfile.Objects
	inspector diskfile.Inspector
	scratch   *diskfile.Scratch
	regions   *region.Service
	log       *slog.Logger
	raising   singleflight.Group // keyed by snapshot; see chargeBlock
	// concurrency slots for copies that move data, whether a call or a controller makes them
	copying *controller.FairSemaphore

	queued  chan string            // the maps that the next call of FreeChunks checks with priority
	checked atomic.Pointer[string] // the block map at which FreeChunks's round-robin scan stopped
}

// New returns a Service.
func New(c Config) *Service {
	s := &Service{
		store:     c.Records,
		keys:      c.Keys,
		chunks:    c.Chunks,
		objects:   c.Objects,
		inspector: c.Inspector,
		scratch:   c.Scratch,
		regions:   c.Regions,
		log:       c.Logger,
		copying:   controller.NewFairSemaphore(1, controller.SpareSlots),
		queued:    make(chan string, maxQueued),
	}
	s.checked.Store(new(ids.New(ids.Snapshot))) // start at a random ID, so that frequent restarts do not starve any map
	return s
}

// sweepInterval is the time between two runs of a job that looks for things to remove.
const sweepInterval = time.Minute

// Controllers returns the background work of the package, which one node of a cluster runs for all.
func (s *Service) Controllers(metrics *controller.Metrics) []func(context.Context) {
	return []func(context.Context){
		controller.New(controller.Config[string]{
			Name: "snapshot-copy", Reconcile: s.reconcileCopy, Account: s.accountOfCopy, Logger: s.log,
			RateLimited: true,
			Metrics:     metrics,
			Sources:     []controller.Source[string]{s.store.WatchRows(records.CopyPrefix)},
		}).Run,
		controller.New(controller.Config[controller.Singleton]{
			Name: "unused-chunks", Reconcile: controller.PacedJob(s.FreeChunks), Logger: s.log, Metrics: metrics,
			Sources: []controller.Source[controller.Singleton]{
				controller.Every(sweepInterval), s.watchReleases,
			},
		}).Run,
	}
}

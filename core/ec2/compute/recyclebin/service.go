package recyclebin

import (
	"context"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Records *records.Store
	Images  *image.Service
	Pauses  *controller.Pauses // the accounts whose resources do not expire; may be nil
	Logger  *slog.Logger
}

// Service manages the retention rules and the retained resources of all accounts. It is safe for concurrent use.
type Service struct {
	store  *records.Store
	images *image.Service
	pauses *controller.Pauses
	log    *slog.Logger
}

// New returns a Service.
func New(c Config) *Service {
	return &Service{
		store:  c.Records,
		images: c.Images,
		pauses: c.Pauses,
		log:    c.Logger,
	}
}

// sweepInterval is the time between two runs of a job that looks for things to remove.
const sweepInterval = time.Minute

// Controllers returns the background work of the package, which one node of a cluster runs for all.
func (s *Service) Controllers(metrics *controller.Metrics) []func(context.Context) {
	deleteExpired := func(ctx context.Context) error {
		// Expiration is paused during clock skew.
		if now := s.Time(); now.Untrusted == nil {
			return s.DeleteExpired(ctx, now.Earliest)
		}
		return nil
	}
	return []func(context.Context){
		controller.New(controller.Config[controller.Singleton]{
			Name: "recycle-bin", Reconcile: controller.Job(deleteExpired), Logger: s.log, Metrics: metrics,
			Sources: []controller.Source[controller.Singleton]{controller.Every(sweepInterval)},
		}).Run,
	}
}

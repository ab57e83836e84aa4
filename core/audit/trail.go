package audit

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/controller"
)

// TrailConfig says where a Trail keeps and delivers its records.
type TrailConfig struct {
	Dir      string
	Size     int64         // of each of the two logs
	Interval time.Duration // between syncs and deliveries
	Deliver  Put           // nil keeps the records only in Dir

	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Trail is the audit of one server: two logs, which it syncs and delivers in the background.
type Trail struct {
	Management, Data *Log

	cfg     TrailConfig
	lost    atomic.Pointer[error] // why a record was not written, until that is logged
	stop    context.CancelFunc
	running sync.WaitGroup
}

// OpenTrail opens the logs and starts the background work. The caller must call Close.
func OpenTrail(ctx context.Context, c TrailConfig) (_ *Trail, err error) {
	t := &Trail{cfg: c}
	if t.Management, err = Open(filepath.Join(c.Dir, "management"), c.Size, c.Deliver); err != nil {
		return nil, err
	}
	if t.Data, err = Open(filepath.Join(c.Dir, "data"), c.Size, c.Deliver); err != nil {
		return nil, err
	}
	flusher := controller.New(controller.Config[controller.Singleton]{
		Name: "audit", Reconcile: controller.Job(t.flush), MinBackoff: c.Interval, MaxBackoff: c.Interval,
		Sources: []controller.Source[controller.Singleton]{controller.Every(c.Interval)},
		Metrics: c.Controllers,
	})
	ctx, t.stop = context.WithCancel(context.WithoutCancel(ctx))
	t.running.Go(func() { flusher.Run(ctx) })
	return t, nil
}

// RecordLost notes that a call could not be recorded. However many calls are lost, the log gets one line per interval.
func (t *Trail) RecordLost(err error) { t.lost.Store(&err) }

func (t *Trail) flush(ctx context.Context) (err error) {
	if lost := t.lost.Swap(nil); lost != nil {
		t.cfg.Logger.Error("calls are missing from the audit", "err", *lost)
	}
	for _, l := range []*Log{t.Management, t.Data} {
		err = errors.Join(err, l.Sync(), l.Deliver(ctx))
	}
	if err != nil && ctx.Err() == nil { // an error, not the controller's warning, because records may be lost
		t.cfg.Logger.Error("the audit is not synced or not delivered; trying again later", "err", err)
	}
	return err
}

// Close stops the background work, and syncs and closes the logs.
func (t *Trail) Close() error {
	t.stop()
	t.running.Wait()
	return errors.Join(t.Management.Close(), t.Data.Close())
}

package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
)

// closeTimeout bounds the last delivery, and the last copy. Remaining records are sent after the next start.
const closeTimeout = 3 * time.Second

// The names of the two logs, and of their directories.
const managementLog, dataLog = "management", "data"

// TrailConfig describes where a Trail keeps and delivers its records.
type TrailConfig struct {
	Disks    Disks // if set, Dir is relative to each of these directories
	Dir      string
	Size     int64          // size of each of the two logs
	Interval time.Duration  // between syncs, deliveries and copies
	Deliver  Put            // nil keeps the records only in Dir
	Disk     diskspace.Disk // holds Dir
	Cluster  Cluster        // nil disables replication between nodes

	// Delivered gets the result of the deliveries of each interval. It may be nil.
	Delivered func(error)

	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Trail is the audit trail of one server: two logs, which it syncs, delivers and copies in the background.
type Trail struct {
	Management, Data *Log

	cfg     TrailConfig
	lost    atomic.Pointer[error] // why a record was not written, until that is logged
	stop    context.CancelFunc
	running sync.WaitGroup

	copying chan struct{} // a lock that a context can interrupt
	copied  atomic.Int64  // when the last complete copy began, in nanoseconds
	copies  copies
}

// OpenTrail opens the logs and starts the background work. The caller must call Close.
func OpenTrail(ctx context.Context, c TrailConfig) (_ *Trail, err error) {
	t := &Trail{cfg: c, copying: make(chan struct{}, 1)}
	disks := cmp.Or[Disks](c.Disks, plainDisk{})
	t.copies.disks, t.copies.name, t.copies.disk = disks, filepath.Join(c.Dir, "copies"), c.Disk
	if t.Management, err = open(disks, filepath.Join(c.Dir, managementLog), c.Size, c.Deliver); err != nil {
		return nil, err
	}
	if t.Data, err = open(disks, filepath.Join(c.Dir, dataLog), c.Size, c.Deliver); err != nil {
		return nil, err
	}
	t.Management.disk, t.Data.disk = &c.Disk, &c.Disk
	t.copied.Store(time.Now().UnixNano())
	if c.Cluster != nil {
		if err := t.copies.open(); err != nil {
			return nil, fmt.Errorf("audit: %w", err)
		}
		c.Cluster.ServeAuditCopies(t.serve)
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

// RecordLost records that a call could not be recorded. However many calls are lost, the log gets one line per
// interval.
func (t *Trail) RecordLost(err error) { t.lost.Store(&err) }

func (t *Trail) logs() map[string]*Log {
	return map[string]*Log{managementLog: t.Management, dataLog: t.Data}
}

func (t *Trail) flush(ctx context.Context) error {
	if lost := t.lost.Swap(nil); lost != nil {
		t.cfg.Logger.Error("calls are missing from the audit log", "err", *lost)
	}
	err := t.deliver(ctx)
	if err != nil && ctx.Err() == nil { // an error, not the controller's warning, because records may be lost
		t.cfg.Logger.Error("cannot sync or deliver the audit log; retrying later", "err", err)
	}
	// Update the copy on another node. false means that this node is not leaving the cluster.
	return errors.Join(err, t.replicate(ctx, false))
}

func (t *Trail) deliver(ctx context.Context) error {
	unsynced := errors.Join(t.Management.Sync(), t.Data.Sync())
	undelivered := cmp.Or(t.Management.Deliver(ctx), t.Data.Deliver(ctx))
	if t.cfg.Delivered != nil && ctx.Err() == nil {
		t.cfg.Delivered(undelivered)
	}
	return errors.Join(unsynced, undelivered)
}

// Close stops the background work, delivers and copies the last records, and syncs and closes the logs.
func (t *Trail) Close() error {
	t.stop()
	t.running.Wait()
	delivering, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	err := t.deliver(delivering)
	copying, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err = errors.Join(err, t.replicate(copying, false)); err != nil { // as when the other nodes have stopped first
		t.cfg.Logger.Warn("the latest audit records will not be delivered or copied until the next start", "err", err)
	}
	t.copies.close()
	return errors.Join(t.Management.Close(), t.Data.Close())
}

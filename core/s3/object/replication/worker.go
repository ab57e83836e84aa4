package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Config configures a Worker.
type Config struct {
	Objects Objects
	IAM     Authority
	Remote  Replicator // nil if there are no targets
	Peer    Peer       // nil if there can be no paired region
	Logger  *slog.Logger
	Tally   *meter.Tally // may be nil

	// ReplicaKey returns the KMS key in the paired region that corresponds to a local one.
	ReplicaKey func(ctx context.Context, account, arn string) (string, error)
}

// Worker is the outbox.Handler for replication. It is safe for concurrent use.
type Worker struct {
	cfg      Config
	slots    sync.Map // route -> *controller.FairSemaphore
	activity activity
}

// New returns a Worker.
func New(cfg Config) *Worker {
	return &Worker{cfg: cfg, activity: activity{samples: map[Flow]Sample{}, delays: map[Flow]string{}}}
}

// Deliver replicates the version or annotation of an entry and records the result.
func (w *Worker) Deliver(ctx context.Context, e *outbox.Entry) error {
	b, err := w.cfg.Objects.BucketByID(ctx, e.Bucket)
	if b == nil || err != nil {
		return cmp.Or(err, outbox.ErrDrop)
	}
	var id rows.VersionID
	copy(id[:], e.ID)
	if e.Event == uint8(EventMarkerRemoved) {
		return w.deliverRemoval(ctx, b, e, id)
	}
	v, err := w.cfg.Objects.Find(ctx, b, e.Key, id)
	if errs.KindOf(err) == errs.NotFound {
		return outbox.ErrDrop
	} else if err != nil {
		return err
	}
	var result Result
	err = w.withTransfer(ctx, b, e.Receiver, v, e.Size, func(t *transfer) (err error) {
		result.TargetVersion, err = t.deliver(ctx, e)
		return err
	})
	if err != nil && ctx.Err() != nil || errors.Is(err, outbox.ErrDrop) {
		return err
	}
	return w.finish(ctx, b, e, v, result, err)
}

// finish records the outcome of an attempt. It returns err if the entry is to be tried again.
func (w *Worker) finish(ctx context.Context, b *Bucket, e *outbox.Entry, v *Version, result Result, err error) error {
	w.activity.record(b, e, err)
	if err == nil && !v.Marker { // deletions are free
		w.cfg.Tally.Add(rows.Metered(b.Owner.AccountID, b.Name), rows.WritesAndLists, 1)
	}
	if isPermanent(err) {
		w.cfg.Logger.Warn("replication failed and will not be retried",
			"bucket", b.Name, "key", e.Key, "version", v.ID.String(), "annotation", e.Annotation,
			"destination", e.Receiver, "err", err)
		result.Refusal = reasonText(err)
	} else if err != nil {
		return err
	}
	return w.cfg.Objects.RecordResult(ctx, b, e, result)
}

// deliverRemoval removes a delete marker in the paired region. No version is left to record a refusal on; Sync reports
// the key as a Conflict instead.
func (w *Worker) deliverRemoval(ctx context.Context, b *Bucket, e *outbox.Entry, id rows.VersionID) error {
	left, _, err := w.cfg.Objects.Versions(ctx, b, Position{Key: e.Key}, 1)
	if err != nil {
		return err
	}
	if len(left) == 0 || left[0][0].Key != e.Key {
		return nil // the client has purged the key and restored nothing, so the object must not reappear there
	}
	v := &Version{ID: id, Stored: rows.Version{ID: id, Flags: rows.FlagMarker}}
	v.Key, v.Marker = e.Key, true
	err = w.withTransfer(ctx, b, e.Receiver, v, 0, func(t *transfer) error {
		if !t.rule.Peer {
			return fmt.Errorf("%w: the rule no longer names the paired region", ErrRefused)
		}
		_, err := t.send(ctx, StepRemoveMarker, nil)
		return err
	})
	if ctx.Err() != nil {
		return err
	}
	w.activity.record(b, e, err)
	if isPermanent(err) {
		w.cfg.Logger.Warn("a restored object keeps its delete marker in the paired region; remove the marker there",
			"bucket", b.Name, "key", e.Key, "version", id.String(), "destination", e.Receiver, "err", err)
		return nil
	}
	return err
}

// isPermanent reports whether an error would occur again with the next attempt.
func isPermanent(err error) bool {
	switch errs.ReasonOf(err) {
	case "IncompleteBody": // the connection broke
		return false
	case "InvalidObjectState":
		return true
	}
	switch errs.KindOf(err) {
	case errs.Denied, errs.NotFound, errs.Exists, errs.Invalid, errs.TooLarge, errs.Corrupt:
		return true
	}
	return errors.Is(err, ErrRefused)
}

// reasonText describes a failure for the owner of a bucket, without the addresses in network errors.
func reasonText(err error) string {
	if e, ok := errors.AsType[*errs.E](err); ok {
		return errs.Clip(cmp.Or(e.Msg, e.Kind.String()))
	}
	if errors.Is(err, ErrRefused) {
		return errs.Clip(strings.TrimPrefix(err.Error(), ErrRefused.Error()+": "))
	}
	return "The destination is unavailable."
}

// largeBody is the size above which an object is limited by bandwidth rather than by round trips.
const largeBody = 1 << 20

// route is a class of transfers that share concurrency slots. A destination that hangs holds only its own slots.
type route struct {
	peer, large, batch bool
	target             string
}

// withTransfer waits for a slot (accounts are queued fairly), authorizes the replication of v, and calls f. size is
// the number of bytes that f is expected to send.
func (w *Worker) withTransfer(
	ctx context.Context, b *Bucket, destination string, v *Version, size int64, f func(*transfer) error,
) error {
	t := &transfer{Worker: w, from: b, version: v}
	if b.Config != nil {
		t.rule = b.Config.RuleFor(destination, v.Version)
	}
	if t.rule == nil {
		return fmt.Errorf("%w: the rule no longer exists", ErrRefused)
	}
	r := route{peer: t.rule.Peer, large: size > largeBody}
	if t.rule.Remote {
		r.target = destination
	}
	return w.withSlot(ctx, b, r, func() error {
		if err := t.authorize(ctx); err != nil {
			return err
		}
		return f(t)
	})
}

func (w *Worker) withSlot(ctx context.Context, b *Bucket, r route, f func() error) error {
	slots := 16
	// Small remote transfers are limited by latency, so more of them run at once.
	if !r.large && !r.batch && (r.peer || r.target != "") {
		slots = 128
	}
	turns, ok := w.slots.Load(r)
	if !ok {
		turns, _ = w.slots.LoadOrStore(r, controller.NewFairSemaphore(slots, controller.SpareSlots))
	}
	return turns.(*controller.FairSemaphore).Do(controller.ForAccount(ctx, b.Owner.AccountID), f)
}

package cephpool

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/hypervisor/ceph"
	disk "github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// owned is the proof that this region has created an image.
type owned struct {
	// Image is the name in Ceph. Each attempt to create the image has its own, so a slow attempt harms no later one.
	Image     string   `json:"image,omitempty"`
	ID        string   `json:"id,omitempty"`        // Ceph's ID; set once the image is complete
	Abandoned []string `json:"abandoned,omitempty"` // the names of unfinished attempts
}

// beginAttempt chooses a new name. The caller commits the name before it creates the image.
func (o *owned) beginAttempt(ctx context.Context, p *pool, name string) error {
	if p.Health.State == records.CephFull {
		return Unavailable(records.CephFull, nil)
	}
	if err := o.removeAbandoned(ctx, p); err != nil {
		return err
	}
	if o.Image != "" {
		o.Abandoned = []string{o.Image}
	}
	o.Image = p.Prefix + "-" + name + "-" + randomName()
	return nil
}

func (o *owned) removeAbandoned(ctx context.Context, p *pool) error {
	for _, name := range o.Abandoned {
		if err := p.client.Remove(ctx, name); err != nil {
			return err
		}
	}
	o.Abandoned = nil
	return nil
}

// errForeign means that another image has taken the name of one of this region's.
var errForeign = errors.New("the image is not the one that this region has created")

// verify returns nil if the image exists and is still the same.
func (o *owned) verify(ctx context.Context, p *pool) error {
	info, err := p.client.Info(ctx, o.Image)
	if err == nil && o.ID != "" && !info.Is(o.ID) {
		return errForeign
	}
	return err
}

func isGone(err error) bool { return errors.Is(err, ceph.ErrNotFound) || errors.Is(err, errForeign) }

func (s *Service) removeOwned(ctx context.Context, p *pool, o *owned) error {
	if err := o.removeAbandoned(ctx, p); err != nil || o.Image == "" {
		return err
	}
	switch err := o.verify(ctx, p); {
	case errors.Is(err, errForeign):
		s.cfg.Logger.Warn("not removing an RBD image", "pool", p.Name, "image", o.Image, "err", err)
		return nil
	case err != nil && !isGone(err):
		return err
	}
	return p.client.Remove(ctx, o.Image)
}

// image is the record of a volume's RBD image. It outlives the volume until the image is removed.
type image struct {
	Version int    `json:"version"` // counts the changes
	Pool    string `json:"pool"`
	owned
	Base   string `json:"base,omitempty"`   // the base image that counts this one as a clone
	Parent string `json:"parent,omitempty"` // the snapshot to clone
	Caps   string `json:"caps,omitempty"`
	// Filled indicates that the image has its initial content, which must never be written again.
	Filled bool `json:"filled,omitempty"`

	// See fence.go.
	Users       map[string]*user `json:"users,omitempty"`   // by host
	Retired     []string         `json:"retired,omitempty"` // users that are to be removed
	Takeovers   uint32           `json:"takeovers,omitempty"`
	Fencing     bool             `json:"fencing,omitempty"`
	ToBlocklist []string         `json:"toBlocklist,omitempty"` // addresses of clients
}

// task is work on an image. It fails at its next save if other work has changed the record.
type task struct {
	*image
	service       *Service
	pool          *pool
	account, name string
	volume        *records.Volume // nil if the volume is gone
}

var errChanged = errs.New(errs.Conflict, "", "the record of the RBD image has changed")

// commit runs plan if the record is as the task has read it.
func (t *task) commit(ctx context.Context, plan func(table.Tx) error) error {
	return t.service.update(ctx, t.account, func(tx table.Tx) error {
		now, err := images.Load(tx, t.name)
		if err != nil || now == nil || now.Version != t.Version {
			return cmp.Or[error](err, errChanged)
		}
		return plan(tx)
	})
}

func (t *task) save(ctx context.Context) error {
	next := *t.image
	next.Version++
	if err := t.commit(ctx, func(tx table.Tx) error { return images.Put(tx, t.name, &next) }); err != nil {
		return err
	}
	t.Version++
	return nil
}

// ImageSize returns the size of a volume's image in bytes.
func ImageSize(d *records.Volume) int64 {
	if d.Key.Encrypted() {
		return int64(d.SizeGiB)<<30 + disk.RBDHeaderSize
	}
	return int64(d.SizeGiB) << 30
}

func (t *task) create(ctx context.Context) error {
	if err := t.beginAttempt(ctx, t.pool, t.name); err != nil {
		return err
	}
	if err := t.save(ctx); err != nil {
		return err
	}
	c := t.pool.client
	err := c.Create(ctx, t.Image, t.Parent, ImageSize(t.volume),
		ceph.Use{Shared: t.volume.MultiAttach, Encrypted: t.volume.Key.Encrypted()})
	if errors.Is(err, ceph.ErrNotFound) && t.Parent != "" {
		return cmp.Or(t.checkParent(ctx), err)
	} else if err != nil {
		return err
	}
	info, err := c.Info(ctx, t.Image)
	if err != nil {
		return err
	}
	if t.Caps, err = c.Capabilities(ctx, t.Image, info); err != nil {
		return err
	}
	t.ID, t.Filled = info.ID, t.Parent != ""
	return t.save(ctx)
}

// checkParent handles a snapshot that someone has removed before it was cloned. A base image is imported again.
func (t *task) checkParent(ctx context.Context) error {
	if _, err := t.pool.client.Info(ctx, t.Parent); !errors.Is(err, ceph.ErrNotFound) {
		return err
	}
	if t.Base == "" {
		return invalid("The RBD snapshot to adopt no longer exists")
	}
	return t.service.updateBase(ctx, t.Base, func(b *base) error {
		if b.snapshot() == t.Parent {
			b.owned = owned{Abandoned: b.Abandoned}
		}
		return nil
	})
}

// reconcileVolume removes the images that a volume no longer needs, and the access of hosts that it has left.
func (s *Service) reconcileVolume(ctx context.Context, key string) (controller.Result, error) {
	account, id := key[:records.AccountIDLength], key[records.AccountIDLength:]
	var tasks []*task
	var work kv.Value
	err := s.cfg.Records.View(ctx, func(v kv.View) (err error) {
		if work, err = v.Get([]byte(records.CephWorkPrefix + key)); err != nil {
			return err
		}
		d, _, err := records.GetVolume(v, account, id)
		if records.IgnoreNotFound(err) != nil {
			return err
		}
		for row, err := range images.List(v, account, table.Range{Prefix: id}) {
			if err != nil {
				return err
			}
			tasks = append(tasks, &task{image: row.Record, service: s, account: account, name: row.Name, volume: d})
		}
		return nil
	})
	if err != nil {
		return controller.Result{}, records.IgnoreNotFound(err)
	}
	for _, t := range tasks {
		if err := t.reconcile(ctx); err != nil {
			return retryLater(err)
		}
	}
	var b kv.Batch
	b.IfRevision([]byte(records.CephWorkPrefix+key), work.Revision)
	b.Delete([]byte(records.CephWorkPrefix + key))
	return retryLater(s.cfg.Records.Commit(kv.WithReserve(ctx, kv.ReserveAll), &b))
}

// retryLater keeps conflicts, and the conditions that have their own line in the status, from counting as failures.
func retryLater(err error) (controller.Result, error) {
	switch {
	case errors.Is(err, incarnation.ErrUnconfirmed):
		return controller.Result{AgainAfter: checkInterval}, nil
	case errors.Is(err, errChanged), errors.Is(err, kv.ErrConditionFailed),
		errs.ReasonOf(err) == records.NoVolumeCapacity:
		return controller.Result{AgainAfter: recheckInterval}, nil
	}
	return controller.Result{}, err
}

func (t *task) reconcile(ctx context.Context) (err error) {
	if t.pool, err = t.service.openPool(ctx, t.Pool); err != nil {
		return err
	}
	d := t.volume
	if d == nil || !slices.Contains(d.RBDImages(), records.RBDImage{Pool: t.Pool, Name: t.name}) {
		return t.remove(ctx)
	}
	if err := t.fenceIfDue(ctx); err != nil {
		return err
	}
	for host := range t.Users {
		if host != d.Host && host != d.MirrorHost {
			t.retire(host)
		}
	}
	if len(t.Retired) == 0 {
		return nil
	}
	if err := t.removeRetired(ctx); err != nil {
		return err
	}
	return t.save(ctx)
}

func (t *task) remove(ctx context.Context) error {
	// Only the clients that Ceph still knows need an entry in the blocklist. The others have closed the image.
	for host := range t.Users {
		t.retire(host)
	}
	if err := t.fence(ctx); err != nil {
		return err
	}
	// A removal can take hours, and must not delay the revocation of other images' keys.
	if _, err := controller.AcquireSlow(ctx); err != nil {
		return err
	}
	if err := t.pool.witness.Check(ctx, t.service.cfg.Store); err != nil {
		return err
	}
	if err := t.service.removeOwned(ctx, t.pool, &t.owned); err != nil {
		return err
	}
	return t.commit(ctx, func(tx table.Tx) error {
		if err := releaseBase(tx, t.Base); err != nil {
			return err
		}
		return images.Delete(tx, t.name)
	})
}

package cephpool

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/ceph"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Op is what a host asks for.
type Op string

// The host that a volume is moving to may only ask for Open.
const (
	// Open creates the image if it is new, and returns the host's key.
	Open Op = "open"
	// OpenIdle is Open for an image that no client of the host has open for writing.
	OpenIdle Op = "open idle"
	// Reclaim is like OpenIdle, but first fences all clients, such as a killed emulator that still has the lock.
	Reclaim Op = "reclaim"
	// Register records the image's clients, so that they can be fenced later.
	Register Op = "register"
	// MarkFilled records that the image has its initial content.
	MarkFilled Op = "mark filled"
)

// Request is a host's request about an image of a volume.
type Request struct {
	Op              Op
	Account, Volume string
	Image           records.RBDImage
}

// Grant is the response to a request that opens an image.
type Grant struct {
	RBD    *hypervisor.RBD // nil while the base image is being imported; ask again
	Filled bool            // otherwise the host has to write the LUKS header and the content, if any
	Lost   bool            // the image of the volume no longer exists
}

// maxConflicts is how often a request is repeated because other work has changed the record.
const maxConflicts = 5

// Serve performs a request of a host.
func (s *Service) Serve(ctx context.Context, host string, r Request) (g Grant, err error) {
	ctx = controller.ForAccount(kv.AllowStale(ctx, false), r.Account)
	for range maxConflicts {
		if g, err = s.serve(ctx, host, r); !errors.Is(err, errChanged) {
			break
		}
	}
	return g, Explain(err)
}

// Explain gives the common failures of a pool a message for the owner of a volume.
func Explain(err error) error {
	switch {
	case errors.Is(err, incarnation.ErrUnconfirmed):
		return Unavailable("locked until the operator confirms this restored or cloned server", err)
	case errors.Is(err, ceph.ErrTimeout):
		return Unavailable("not responding", err)
	}
	return err
}

func (s *Service) serve(ctx context.Context, host string, r Request) (g Grant, err error) {
	t := &task{service: s, account: r.Account, name: r.Image.Name}
	var from *base
	err = s.update(ctx, r.Account, func(tx table.Tx) error {
		if err := t.load(tx, host, r); err != nil || t.ID != "" || t.Base == "" {
			return err
		}
		from, err = bases.Get(tx.View, "", t.Base)
		return err
	})
	if err != nil {
		return g, err
	}
	if r.Image == t.volume.RBDImage() && t.volume.HasFiles && !t.Filled { // never start again from the origin
		return Grant{Lost: true}, nil
	}
	err = s.calls.Do(ctx, func() (err error) {
		if t.pool, err = s.openPool(ctx, t.Pool); err != nil {
			return err
		}
		switch {
		case t.ID != "" || t.Base == "":
		case from != nil && from.Problem != "":
			return invalid("%s", from.Problem)
		case from != nil && from.ID != "" && !from.Deleting:
			t.Parent = from.snapshot()
		default:
			return t.pool.CheckCapacity()
		}
		g, err = t.perform(ctx, host, r.Op)
		return err
	})
	return g, err
}

// load authorizes a request and reads its records. It adds the record of a new image.
func (t *task) load(tx table.Tx, host string, r Request) error {
	d, revision, err := records.GetVolume(tx.View, r.Account, r.Volume)
	if err != nil || !slices.Contains(d.RBDImages(), r.Image) || d.Account != r.Account ||
		host != d.Host && (host != d.MirrorHost || r.Op != Open || d.Mirrored) {
		return cmp.Or[error](records.IgnoreNotFound(err),
			errs.New(errs.Denied, "", "A host may not open the image of a volume that is not assigned to it."))
	}
	t.volume = d
	if t.image, err = images.Get(tx.View, r.Account, t.name); t.image != nil || err != nil {
		return err
	}
	// A record that is added after its volume was deleted would never be removed.
	tx.Batch.IfRevision(records.VolumeRow(d.Account, d.ID), revision)
	t.image = &image{Pool: r.Image.Pool, Takeovers: d.Takeovers}
	if r.Image == d.RBDImage() && !d.HasFiles {
		if t.Base, err = useBase(tx, d); err != nil {
			return err
		}
	}
	return images.Put(tx, t.name, t.image)
}

func (t *task) perform(ctx context.Context, host string, op Op) (Grant, error) {
	if t.ID == "" {
		if err := t.create(ctx); err != nil {
			return Grant{}, err
		}
	}
	switch op {
	case Open, OpenIdle:
	case Register:
		return Grant{}, t.register(ctx, host)
	case MarkFilled:
		t.Filled = true
		return Grant{}, t.save(ctx)
	case Reclaim:
		if err := t.verify(ctx, t.pool); isGone(err) {
			return Grant{Lost: true}, nil
		} else if err != nil {
			return Grant{}, err
		}
		t.Fencing = true
	default:
		return Grant{}, errs.New(errs.Denied, "", "A host may not ask for %.64q.", op)
	}
	if err := t.fenceIfDue(ctx); err != nil {
		return Grant{}, err
	}
	return t.grant(ctx, host, op == OpenIdle)
}

func (t *task) grant(ctx context.Context, host string, idle bool) (Grant, error) {
	u, p := t.Users[host], t.pool
	if u == nil {
		u = &user{Name: p.Prefix + "-" + t.name + "-" + randomName()}
		if t.Users == nil {
			t.Users = map[string]*user{}
		}
		t.Users[host] = u
		if err := t.save(ctx); err != nil {
			return Grant{}, err
		}
	}
	mac := hmac.New(sha256.New, []byte(p.seed.Reveal()))
	mac.Write([]byte(u.Name))
	key := ceph.NewKey([16]byte(mac.Sum(nil)))
	if !u.Created {
		if err := p.client.AddUser(ctx, u.Name, key, t.Caps); err != nil {
			return Grant{}, err
		}
	}
	if !u.Created || idle && len(u.Clients) > 0 {
		u.Created, u.Clients = true, nil
		if err := t.save(ctx); err != nil {
			return Grant{}, err
		}
	}
	rbd := &hypervisor.RBD{Monitors: p.Monitors, Pool: p.Pool, Image: t.Image, User: u.Name, Key: key}
	return Grant{RBD: rbd, Filled: t.Filled}, nil
}

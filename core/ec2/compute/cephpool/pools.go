package cephpool

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/ceph"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const maxPools, maxMonitors = 16, 9

// Registration describes a pool as the operator does.
type Registration struct {
	Name     string   `json:"-"`
	Pool     string   `json:"pool"`
	Monitors []string `json:"monitors"`
	User     string   `json:"user"`
	Key      string   `json:"key"`
}

var (
	validBackend = regexp.MustCompile(`^[a-z][a-z0-9-]{0,31}$`)
	validMonitor = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9.-]{0,252}|\[[0-9a-fA-F:.]{2,45}\]):[1-9][0-9]{0,4}$`)
	validKey     = regexp.MustCompile(`^[A-Za-z0-9+/]{38,128}={0,2}$`)
)

func invalid(format string, args ...any) error { return errs.New(errs.Invalid, "", format, args...) }

func (r *Registration) validate() error {
	switch {
	case !validBackend.MatchString(r.Name) || slices.Contains([]string{"auto", "local", "mirror", "default"}, r.Name):
		return invalid("the name %.64q must have 1 to 32 lower-case letters, digits or dashes, and must not be auto, "+
			"default, local or mirror", r.Name)
	case !ceph.ValidName(r.Pool) || !ceph.ValidName(r.User):
		return invalid("--pool and --user must have 1 to 128 letters, digits, dots, dashes or underscores")
	case len(r.Monitors) == 0 || len(r.Monitors) > maxMonitors:
		return invalid("--monitors must have 1 to %d addresses", maxMonitors)
	case !validKey.MatchString(r.Key):
		return invalid("the key file must hold only the output of: ceph auth get-key client.%s", r.User)
	}
	for _, m := range r.Monitors {
		if !validMonitor.MatchString(m) {
			return invalid("the monitor %.64q must have the form HOST:PORT, for example 10.0.0.1:3300", m)
		}
	}
	return nil
}

func randomName() string { return strings.ToLower(rand.Text()[:8]) }

func sealContext(name string) string { return string(records.CephPools.Key("", name)) }

// Add registers a pool after trying the key, or replaces the monitors, the user and the key of a registered one.
func (s *Service) Add(ctx context.Context, r Registration) error {
	r.Pool, r.User = cmp.Or(r.Pool, r.Name), strings.TrimPrefix(r.User, "client.")
	if err := r.validate(); err != nil {
		return err
	}
	if err := incarnation.Check(ctx, s.cfg.Store); err != nil {
		return errs.New(errs.Conflict, "", "%v", err)
	}
	prefix := "aureole-" + randomName()
	client := &ceph.Client{Monitors: r.Monitors, Pool: r.Pool, User: r.User, Key: hypervisor.Key(r.Key)}
	status, err := client.Status(ctx)
	if err == nil {
		err = client.TryCapabilities(ctx, prefix)
	}
	if err != nil {
		return invalid("cannot use the pool; check the monitors, the key and its capabilities: %v", err)
	}
	seal := func(secret string) []byte { return s.cfg.Sealer.Seal(sealContext(r.Name), iam.NewSecret(secret)) }
	return s.update(ctx, "", func(tx table.Tx) error {
		all, err := listPools(tx.View)
		if err != nil {
			return err
		}
		p := &records.CephPool{Name: r.Name, Pool: r.Pool, FSID: status.FSID, Prefix: prefix}
		switch n := slices.IndexFunc(all, func(p *records.CephPool) bool { return p.Name == r.Name }); {
		case n < 0 && len(all) >= maxPools:
			return invalid("a region can have at most %d Ceph pools", maxPools)
		case n < 0:
			p.SealedSeed = seal(rand.Text())
		case all[n].Pool != p.Pool || all[n].FSID != p.FSID:
			return invalid("%s is the pool %s of the Ceph cluster %s; choose another name", r.Name, all[n].Pool,
				all[n].FSID)
		default:
			p.Prefix, p.SealedSeed = all[n].Prefix, all[n].SealedSeed
		}
		p.Monitors, p.User, p.SealedKey = r.Monitors, r.User, seal(r.Key)
		return records.CephPools.Put(tx, r.Name, p)
	})
}

func listPools(v kv.View) (all []*records.CephPool, _ error) {
	for row, err := range records.CephPools.List(v, "", table.Range{}) {
		if err != nil {
			return nil, err
		}
		all = append(all, row.Record)
	}
	return all, nil
}

// Pools returns the registered pools, sorted by name. It does not call Ceph.
func (s *Service) Pools(ctx context.Context) (all []*records.CephPool, err error) {
	err = s.tables.View(ctx, func(v kv.View) (err error) {
		all, err = listPools(v)
		return err
	})
	return all, err
}

// Remove forgets a pool that nothing uses. It reads the volumes of all accounts.
func (s *Service) Remove(ctx context.Context, name string) error {
	left := 0
	err := s.update(ctx, "", func(tx table.Tx) error {
		p, err := records.CephPools.Load(tx, name)
		if p == nil {
			return cmp.Or(err, noPool(name))
		}
		if err := checkUnused(tx, name); err != nil {
			return err
		}
		if left, err = expireBases(tx, func(b *base) bool { return b.Pool == name }); left > 0 || err != nil {
			return err
		}
		return records.CephPools.Delete(tx, name)
	})
	if err == nil && left > 0 {
		return errs.New(errs.Conflict, "", "%d base images are now being removed from the pool; try again soon", left)
	}
	return err
}

func checkUnused(tx table.Tx, name string) error {
	inUse := func(volume string) error {
		return errs.New(errs.Conflict, "", "the pool %s still holds %s; move or delete its volumes first", name, volume)
	}
	types, revision, err := records.GetVolumeTypes(tx.View)
	if err != nil {
		return err
	}
	tx.Batch.IfRevision([]byte(records.VolumeTypesRow), revision)
	for volumeType, backend := range types.Backends {
		if backend == name {
			return errs.New(errs.Conflict, "", "the volume type %s is mapped to the pool %s; change that with "+
				"aureole admin volume map", volumeType, name)
		}
	}
	for row, err := range images.List(tx.View, "", table.Range{}) {
		if err != nil {
			return err
		}
		if row.Record.Pool == name {
			return inUse(row.Name[records.AccountIDLength:])
		}
	}
	return records.Scan(tx.View, records.VolumePrefix, func(_ []byte, d *records.Volume) error {
		if d.Pool == name || d.Change.To == name {
			return inUse(d.ID)
		}
		return nil
	})
}

func noPool(name string) error {
	return errs.New(errs.NotFound, "", "there is no Ceph pool %.64q; see aureole admin ceph list", name)
}

// pool is a registered pool with its secrets.
type pool struct {
	*records.CephPool
	client  *ceph.Client
	seed    iam.Secret
	witness incarnation.Witness
}

func (s *Service) readPool(ctx context.Context, name string) (*pool, error) {
	p, err := records.CephPools.Get(s.cfg.Records.Latest(ctx), "", name)
	if p == nil {
		return nil, cmp.Or(err, noPool(name))
	}
	key, err := s.cfg.Sealer.Open(sealContext(name), p.SealedKey)
	if err != nil {
		return nil, err
	}
	seed, err := s.cfg.Sealer.Open(sealContext(name), p.SealedSeed)
	c := &ceph.Client{Monitors: p.Monitors, Pool: p.Pool, User: p.User, Key: hypervisor.Key(key.Reveal())}
	return &pool{p, c, seed, incarnation.Witness{
		Name:  "Ceph pool " + name,
		Read:  func(ctx context.Context) (string, error) { return c.ReadObject(ctx, p.Prefix) },
		Write: func(ctx context.Context, token string) error { return c.WriteObject(ctx, p.Prefix, token) },
	}}, err
}

// openPool returns a pool if this region may change it. Every change in Ceph and every key needs this check.
func (s *Service) openPool(ctx context.Context, name string) (*pool, error) {
	p, err := s.readPool(ctx, name)
	if err != nil {
		return nil, err
	}
	if p.Health.State == records.CephDown { // saves the wait for a timeout
		return nil, Unavailable(records.CephDown, errors.New(p.Health.Detail))
	}
	return p, p.witness.Check(ctx, s.cfg.Store)
}

const (
	// A pool is checked every checkInterval, and every recheckInterval while it refuses work.
	checkInterval, recheckInterval = 30 * time.Second, 3 * time.Second
	// slowProbe is the time in which a healthy pool reads and writes a small object.
	slowProbe = 10 * time.Second
)

// checkPool records the health of a pool, and renews the region's token in it.
func (s *Service) checkPool(ctx context.Context, name string) (controller.Result, error) {
	p, err := s.readPool(ctx, name)
	if errs.KindOf(err) == errs.NotFound {
		return controller.Result{}, nil
	} else if err != nil {
		return controller.Result{}, err
	}
	var health records.CephHealth
	if err := controller.Idle(ctx, func() error { health = s.probe(ctx, p); return ctx.Err() }); err != nil {
		return controller.Result{}, err
	}
	if health.State != p.Health.State {
		err = s.update(ctx, "", func(tx table.Tx) error {
			now, err := records.CephPools.Load(tx, name)
			if now == nil {
				return err
			}
			now.Health = health
			return records.CephPools.Put(tx, name, now)
		})
	}
	if p.CheckCapacity() != nil {
		return controller.Result{AgainAfter: recheckInterval}, err
	}
	return controller.Result{AgainAfter: checkInterval}, err
}

func (s *Service) probe(ctx context.Context, p *pool) (health records.CephHealth) {
	status, err := p.client.Status(ctx)
	if err != nil {
		return records.CephHealth{State: records.CephDown, Detail: err.Error()}
	}
	failing := func(codes ...string) string {
		for _, code := range codes {
			if check, ok := status.Health.Checks[code]; ok && !check.Muted {
				return code + ": " + check.Summary.Message
			}
		}
		return ""
	}
	if detail := failing("POOL_FULL", "POOL_BACKFILLFULL", "POOL_NEARFULL"); detail != "" { // about any pool
		switch full, nearly, err := p.client.Fullness(ctx); {
		case err != nil:
			return records.CephHealth{State: records.CephDown, Detail: err.Error()}
		case full:
			return records.CephHealth{State: records.CephFull, Detail: detail}
		case nearly:
			health = records.CephHealth{State: records.CephNearFull, Detail: detail}
		}
	}
	limited, cancel := context.WithTimeout(ctx, slowProbe)
	defer cancel()
	switch err := p.witness.Renew(limited, s.cfg.Store); {
	case limited.Err() != nil:
		return records.CephHealth{State: records.CephSlow, Detail: fmt.Sprint("a small write took over ", slowProbe)}
	case err != nil && !errors.Is(err, incarnation.ErrUnconfirmed): // a copy has its own line in the status
		return records.CephHealth{State: records.CephDown, Detail: err.Error()}
	}
	if detail := failing("PG_AVAILABILITY", "SLOW_OPS"); detail != "" {
		return records.CephHealth{State: records.CephSlow, Detail: detail}
	}
	return health
}

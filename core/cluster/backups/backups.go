// Package backups runs scheduled backups, records the last successful one, and restores buckets and KMS keys into a
// running server.
//
// # Guarantees
//
//   - Scheduled backups are fully encrypted.
//   - A complete backup is pruned only after a newer one is complete, so failed runs cannot remove the last good one.
//   - An unconfirmed copy takes no backups, because the original server may still use the same backup destination.
//
// The package needs the control shard and snapshots. It must not depend on the backup format.
package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
	"github.com/aureole-cloud/aureole/storage/platform"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// Config configures a Service.
type Config struct {
	Store         kv.Store
	Sealer        *iam.Sealer
	Keys          *kms.Service
	Objects       *object.Service
	Snapshots     *recovery.Snapshotter
	DataDir       string
	BinaryVersion string   // version of the binary
	Settings      []string // of this node, without secrets
	Network       platform.Network

	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Service creates and lists the backups of a server. It is safe for concurrent use.
type Service struct {
	cfg       Config
	restoring lock.Mutex
}

// New returns a Service, which makes no backup until Run is called.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Destination is a backup destination (a directory or a bucket) with its credentials.
type Destination struct {
	Location   string            `json:"location"`            // an absolute path, or s3://BUCKET/PREFIX
	Endpoint   string            `json:"endpoint,omitempty"`  // endpoint of the S3 service; "" is Amazon's
	Variables  map[string]string `json:"variables,omitempty"` // AWS variables, such as AWS_ACCESS_KEY_ID
	Passphrase string            `json:"passphrase,omitempty"`
}

// String describes the destination without its secrets.
func (p Destination) String() string {
	name := strings.TrimRight(p.Location, "/")
	if u, err := url.Parse(p.Endpoint); err == nil && u.Host != "" {
		name += " at " + u.Host
	}
	return name
}

func (p Destination) target(network platform.Network) (backup.Target, error) {
	if !recovery.IsBucket(p.Location) && !filepath.IsAbs(p.Location) {
		return nil, fmt.Errorf("%q is neither an absolute path nor s3://BUCKET/PREFIX", p.Location)
	}
	if recovery.IsBucket(p.Location) && p.Variables["AWS_ACCESS_KEY_ID"] == "" {
		return nil, errors.New("the server needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the bucket")
	}
	return recovery.OpenTarget(p.Location, recovery.Access{
		Endpoint: p.Endpoint, Env: func(name string) string { return p.Variables[name] }, Network: network,
	})
}

// state is the only row of this package.
type state struct {
	Status
	Sealed []byte // the schedule's Destination, encrypted
}

var states = table.Table[state]{
	Prefix: "backup.s", Secrets: func(s *state) []*[]byte { return []*[]byte{&s.Sealed} },
	NoAuthority: true,
}

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(states.Declaration(), table.Declaration{Families: controlstore.Unowned(states.Prefix)})
}

func load(ctx context.Context, store kv.Store) (*state, error) {
	v, err := store.Get(ctx, kv.Control, states.Key("", ""))
	if errors.Is(err, kv.ErrNotFound) {
		return new(state), nil
	} else if err != nil {
		return nil, err
	}
	return states.Decode(v.Data)
}

func update(ctx context.Context, store kv.Store, change func(*state)) error {
	return table.Store{KV: store}.Update(ctx, "", func(tx table.Tx) error {
		s, err := states.Load(tx, "")
		if err != nil {
			return err
		}
		s = cmp.Or(s, new(state))
		change(s)
		return states.Put(tx, "", s)
	})
}

// PrepareCopy adjusts a metadata store that was restored from m, so that the restored server does not modify anything
// that the original server may still use.
func PrepareCopy(ctx context.Context, store kv.Store, m *backup.Manifest, from Destination) error {
	if err := incarnation.MarkRestored(ctx, store); err != nil {
		return err
	}
	return update(ctx, store, func(s *state) {
		if m.Complete() {
			s.Last = new(Describe(m, from))
		}
	})
}

// ConvertSuspensions makes a server that an older build has restored, and that still waits for the operator, an
// unconfirmed copy.
func ConvertSuspensions(ctx context.Context, store kv.Store) error {
	ctx = kv.WithReserve(ctx, kv.ReserveAll)
	if err := cold.ConvertSuspension(ctx, store); err != nil {
		return err
	}
	if s, err := load(ctx, store); err != nil || s.Schedule == nil || !s.Schedule.Suspended {
		return err
	}
	if err := incarnation.MarkRestored(ctx, store); err != nil {
		return err
	}
	return update(ctx, store, func(s *state) {
		if s.Schedule != nil {
			s.Schedule.Suspended = false
		}
	})
}

// References implements recovery.Options.References.
func References(ctx context.Context, view kv.View, visit func(blobref.Ref, string) error) error {
	return collector.References(ctx, view, func(r collector.Reference) error {
		return visit(r.Ref, r.Bucket+"/"+r.Key)
	})
}

// refused wraps err as an invalid request by the operator.
func refused(err error) error { return errs.New(errs.Invalid, "", "%v", err) }

// checkOriginal returns an error in an unconfirmed copy.
func (s *Service) checkOriginal() error {
	if err := incarnation.Paused(s.cfg.Store); err != nil {
		return errs.New(errs.Conflict, "", "backups are paused: %v", err)
	}
	return nil
}

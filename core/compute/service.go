package compute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/kms"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Objects gives access to S3: to a bucket of the system, which holds the images, and to the buckets of users, for imports.
type Objects interface {
	// Put stores an object of the system's bucket, durably.
	Put(ctx context.Context, key string, body io.Reader, size int64) error
	// Get opens an object of the system's bucket.
	Get(ctx context.Context, key string) (body io.ReadCloser, size int64, err error)
	// Delete removes an object of the system's bucket. It is no error if there is none.
	Delete(ctx context.Context, key string) error
	// Open opens an object of a user's bucket with the permissions of who.
	Open(ctx context.Context, who iam.Principal, bucket, key string) (body io.ReadCloser, size int64, err error)
}

// Inspector examines and converts the files of disk images. The server in cmd implements it with the tools of the
// hypervisor.
type Inspector interface {
	// Inspect returns the format and the virtual size of the disk image in a local file. It returns a DiskError if
	// machines cannot run from the image.
	Inspect(ctx context.Context, path string) (format string, virtual int64, err error)
	// Convert writes the disk image from to the file to, compactly and in a format that machines run from. It returns that
	// format.
	Convert(ctx context.Context, from, to string) (format string, err error)
	// Open opens a disk image that machines run from, for the blocks that hold data.
	Open(ctx context.Context, path string) (Blocks, error)
	// Pack converts the disk image from, whose format is have, to a file of the format want: qcow2, raw, vmdk or vhd.
	Pack(ctx context.Context, from, have, to, want string) error
}

// Config holds what a Service needs.
type Config struct {
	Store   kv.Store
	Network *network.Service
	// Types returns the instance type of that name.
	Types func(name string) (InstanceType, bool)
	// Keys finds a key pair of an account in the view of the transaction. Its error is returned to the client.
	Keys      func(v kv.View, account, name string) (KeyPair, error)
	IAM       *iam.Service
	KMS       *kms.Service // for encrypted volumes
	Objects   Objects
	Inspector Inspector
	Logger    *slog.Logger // nil discards the log
	Scratch   string       // folder for images while they are converted
	// Upload writes an object to a user's bucket with the permissions of who.
	Upload func(ctx context.Context, who iam.Principal, to Location, body io.Reader, tagged []Tag) error
	// Disabled returns why this cloud cannot run machines at the moment, or an empty string if it can. A nil function
	// means that it always can. Without machines, instances can be read but not made or changed.
	Disabled func() string
	Quotas   Quotas
	// Console reads the last most bytes of an instance's serial console from its host. It is nil if there are no consoles.
	Console func(ctx context.Context, host, instance string, most int) (Console, error)
	// Screenshot gets a JPEG picture of an instance's display from its host, or nothing if it has none.
	Screenshot func(ctx context.Context, host, instance string, wake bool) ([]byte, error)
	// Silent reports whether a host does not answer at the moment. It may be nil.
	Silent func(host string) bool
	// Visible is how long terminated instances stay visible; 0 means an hour.
	Visible time.Duration
}

// InstanceType describes the resources of an instance type.
type InstanceType struct {
	Name          string
	VCPUs         int
	MemoryMiB     int
	Architectures []string
	Credits       string // default CPU credit option of burstable types; empty for others
}

func (t *InstanceType) supports(architecture string) bool {
	return slices.Contains(t.Architectures, architecture)
}

// KeyPair is a public key that may log in to the guest.
type KeyPair struct {
	Name    string
	OpenSSH string
}

// Quotas are the limits of every account.
type Quotas struct {
	Instances int64 // that are not terminated
	VCPUs     int64 // of instances that are not stopped
	Volumes   int64
}

// DefaultQuotas returns the quotas of a server without configured ones.
func DefaultQuotas() Quotas { return Quotas{Instances: 10_000, VCPUs: 20_000, Volumes: 20_000} }

// Service manages the instances, volumes and images of the cloud. It is safe for concurrent use. Close it before its
// store.
type Service struct {
	cfg    Config
	kv     kv.Store
	chunks *chunk.Store
	log    *slog.Logger
	stop   context.CancelFunc

	known      recordCache[*Instance] // decoded instances, for listings
	knownHosts recordCache[*Host]
	work       sync.WaitGroup
}

// Open returns a running Service. In the background it removes terminated instances after their time and runs imports,
// also those that a crash interrupted.
func Open(ctx context.Context, c Config) (*Service, error) {
	switch {
	case c.Store == nil, c.Network == nil, c.Types == nil, c.Keys == nil, c.Objects == nil, c.IAM == nil:
		return nil, errors.New("compute: a part is missing in the configuration")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Quotas == (Quotas{}) {
		c.Quotas = DefaultQuotas()
	}
	c.Quotas.Volumes = cmp.Or(c.Quotas.Volumes, DefaultQuotas().Volumes)
	if c.Visible == 0 {
		c.Visible = time.Hour
	}
	chunks, err := chunk.New(c.Store, c.Objects)
	if err != nil {
		return nil, err
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	s := &Service{cfg: c, kv: c.Store, chunks: chunks, log: c.Logger, stop: stop}
	if err := s.adoptDisks(ctx); err != nil {
		stop()
		return nil, controlstore.Failed("compute.Open", err)
	}
	s.coordinate(background, func(ctx context.Context) { s.runEvery(ctx, reapEvery, s.reap) })
	s.coordinate(background, func(ctx context.Context) { s.follow(ctx, rowImport, s.runImports) })
	s.coordinate(background, func(ctx context.Context) { s.follow(ctx, rowExport, s.runExports) })
	s.coordinate(background, func(ctx context.Context) { s.follow(ctx, rowCopy, s.runCopies) })
	s.coordinate(background, func(ctx context.Context) { s.follow(ctx, rowFree, s.freeChunks) })
	s.coordinate(background, s.watchLeases)
	s.coordinate(background, s.tendHosts)
	s.coordinate(background, func(ctx context.Context) { s.follow(ctx, rowHost, s.rescueVolumes) })
	return s, nil
}

// coordinate starts background work that one node of a cluster does for all.
func (s *Service) coordinate(ctx context.Context, work func(context.Context)) {
	s.work.Go(func() { kv.Coordinate(ctx, s.kv, work) })
}

// Close stops the background work and waits until it has ended. The instances keep running.
func (s *Service) Close() {
	s.stop()
	s.work.Wait()
}

// maxTries is how often a change is tried if other commits conflict with it.
const maxTries = 64

// transact calls decide with a snapshot and an empty batch, and commits the batch. If another commit conflicts, it begins
// again with a new snapshot, so decide may run several times. An empty batch is not committed. When transact returns, the
// cache of the network has the committed changes.
func (s *Service) transact(ctx context.Context, op string, decide func(v kv.View, b *kv.Batch) error) error {
	for try := 0; ; try++ {
		err := s.try(ctx, decide)
		if err == nil {
			return nil
		}
		if !errors.Is(err, kv.ErrConditionFailed) {
			return controlstore.Failed(op, err)
		}
		if try == maxTries {
			return errs.Wrap(op, errs.Unavailable, err)
		}
		if err := s.cfg.Network.CatchUp(ctx); err != nil {
			return controlstore.Failed(op, err)
		}
	}
}

func (s *Service) try(ctx context.Context, decide func(v kv.View, b *kv.Batch) error) error {
	var b kv.Batch
	err := s.view(ctx, func(v kv.View) error { return decide(v, &b) })
	if err != nil || len(b.Ops) == 0 {
		return err
	}
	res, err := s.kv.Commit(ctx, kv.Control, &b)
	if err != nil {
		return err
	}
	return s.cfg.Network.Await(ctx, res.Index)
}

// view calls f with a snapshot of the control shard.
func (s *Service) view(ctx context.Context, f func(kv.View) error) error {
	v, err := s.kv.View(ctx, kv.Control)
	if err != nil {
		return err
	}
	return errors.Join(f(v), v.Close())
}

// runEvery calls f at once and then after every period, until ctx is done.
func (s *Service) runEvery(ctx context.Context, period time.Duration, f func(context.Context) error) {
	t := time.NewTicker(period)
	defer t.Stop()
	for {
		if err := f(ctx); err != nil && ctx.Err() == nil {
			s.log.Error("background work failed; it is tried again", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// checkHypervisor returns an error if this cloud cannot run machines.
func (s *Service) checkHypervisor() error {
	if s.cfg.Disabled == nil {
		return nil
	}
	why := s.cfg.Disabled()
	if why == "" {
		return nil
	}
	return &errs.E{Kind: errs.Unavailable, Reason: Unavailable, Msg: fmt.Sprintf("This server runs no machines: %s.", why)}
}

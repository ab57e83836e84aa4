package hostapi

import (
	"cmp"
	"context"
	"errors"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	// maxReporting limits the host reports that a node processes concurrently, so that lease renewals do not queue
	// behind them.
	maxReporting = 256
	// Denying a call may cost a scan of many rows. To throttle such calls, a denied call holds its concurrency slot for
	// refusalFactor times as long as it took.
	refusalFactor = 30
	// reportTimeout bounds a report, and transferTimeout a step of a transfer.
	reportTimeout, transferTimeout = 30 * time.Second, 10 * time.Minute
)

// Shares looks up which rows each host may see. *hostaccess.Guard implements it.
type Shares interface {
	HasRow(ctx context.Context, host string, key []byte) (bool, error)
	Serves(ctx context.Context, host, account string) (bool, error)
	RecordServed(host, account string)
}

// Files reads the image files. *systembucket.Bucket implements it.
type Files interface {
	ReadRange(ctx context.Context, key string, offset, length int64) (data []byte, size int64, err error)
}

// Config holds the dependencies and settings of a Server.
type Config struct {
	Compute *controlplane.Services
	Files   Files
	Shares  func() Shares // is called only after a host has joined
}

// Server serves the calls on a node that has the metadata store. It is safe for concurrent use.
type Server struct {
	cfg       Config
	kinds     map[string]reportKind
	reporting *semaphore.Weighted
	grants    *lru.Cache[content, grant]
}

// NewServer returns a Server.
func NewServer(c Config) *Server {
	grants, _ := lru.New[content, grant](maxGrants) // fails only for a size below 1
	return &Server{cfg: c, kinds: reportKinds(c.Compute), reporting: semaphore.NewWeighted(maxReporting),
		grants: grants}
}

// Serve registers the call handlers on a node.
func (s *Server) Serve(n *peer.Node) {
	reportCall().Serve(n, handler(reportTimeout, s.report))
	readCall().Serve(n, handler(transferTimeout, s.read))
	uploadCall().Serve(n, handler(transferTimeout, s.upload))
	cephCall().Serve(n, handler(transferTimeout, s.serveCeph))
}

func handler[R any](
	timeout time.Duration, serve func(ctx context.Context, host string, r *R) (Outcome, error),
) func(context.Context, peer.Caller, *R) (Outcome, error) {
	return func(ctx context.Context, from peer.Caller, r *R) (Outcome, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		began := time.Now()
		out, err := serve(ctx, from.ID, r)
		if errors.Is(err, errNotOwn) || errs.KindOf(err) == errs.Denied {
			controller.Sleep(ctx, min(refusalFactor*time.Since(began), timeout/refusalFactor))
		}
		return outcome(out, err)
	}
}

func malformed(kind string) error {
	return errs.New(errs.Denied, "", "A compute-only node may not make this call of the kind %.64q.", kind)
}

func (s *Server) report(ctx context.Context, host string, r *Report) (out Outcome, err error) {
	kind, ok := s.kinds[r.Kind]
	if !ok || max(len(r.Text), len(r.Observation.Text)) > maxText || len(r.Data) > records.MaxVariables ||
		max(len(r.Statuses), len(r.Layers)) > statusesPerCall || r.Number < 0 ||
		r.Account != "" && len(r.Account) != records.AccountIDLength {
		return out, malformed(r.Kind)
	}
	if err := s.reporting.Acquire(ctx, 1); err != nil {
		return out, err
	}
	defer s.reporting.Release(1)
	// Commits under d.Context require the revision that the host has read, and leave their index in d.Index.
	d := &cluster.Delegation{Row: kind.subject.row(host, r), Revision: r.Revision}
	if err := s.checkSubject(ctx, host, kind.subject, r, d.Row); err != nil {
		return out, err
	}
	err = kind.apply(d.Context(ctx), host, r, &out)
	out.Index = d.Index
	return out, err
}

// subject is the type of resource that a report refers to.
type subject int

const (
	anInstance subject = iota
	aVolume
	theHost
	aFastRestore // Text holds the zone
	anImage
	ownRows // no single row; the handler changes only rows that name the host
)

// row returns the key of the row that Report.Revision refers to, or nil.
func (of subject) row(host string, r *Report) []byte {
	switch of {
	case anInstance:
		return records.InstanceRow(r.Account, r.ID)
	case aVolume:
		return records.VolumeRow(r.Account, r.ID)
	case theHost:
		return records.HostRow(host)
	case aFastRestore:
		return records.FastRestoreRow(r.Account, r.ID, r.Text)
	}
	return nil
}

// checkSubject returns nil if a host may report on a resource. The report's commit requires the same revision.
func (s *Server) checkSubject(ctx context.Context, host string, of subject, r *Report, row []byte) error {
	if of == anImage {
		return s.checkImage(ctx, host, r)
	} else if row == nil {
		return nil
	}
	v, err := s.cfg.Compute.Records.Latest(ctx).Get(row)
	switch {
	case records.IgnoreNotFound(err) != nil:
		return err
	case of != theHost && controlstore.Field("ho")(row, v.Data) != host:
		// "ho" is the Host field; a missing row also fails here.
		return errNotOwn
	case v.Revision != r.Revision:
		return cluster.ErrOutdated
	case of == anInstance:
		if i, err := records.ProgressOf(v.Data); err == nil && i.State != records.Terminated {
			s.cfg.Shares().RecordServed(host, r.Account)
		}
	}
	return nil
}

// checkImage lets a host report that it has warmed an image that is replicated to it. Only a host that serves the
// image's owner may report a failure, which disables fast launch on all hosts.
func (s *Server) checkImage(ctx context.Context, host string, r *Report) error {
	ok, err := s.cfg.Shares().HasRow(ctx, host, records.ImageRow(r.ID))
	if ok && r.Text != "" {
		ok, err = s.cfg.Shares().Serves(ctx, host, r.Account)
	}
	if !ok {
		return cmp.Or[error](err, errNotOwn)
	}
	return err
}

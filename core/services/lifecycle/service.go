package lifecycle

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Region  string
	Tables  table.Store
	Records *records.Store
	IAM     *iam.Service
	Regions *region.Service
	// Unreachable reports whether a host does not respond.
	Unreachable func(host string) bool
	// EC2 performs an EC2 action for a principal. The error of a refused request has the kind errs.Invalid, or
	// errs.Limit for a quota, and its code as the reason.
	EC2 func(ctx context.Context, who iam.Principal, action string, parameters map[string]string) error
}

// Service runs the policies of all accounts.
type Service struct{ cfg Config }

// NewService returns a Service, which takes the paired region's requests for copies.
func NewService(cfg Config) *Service {
	s := &Service{cfg}
	copyCall.Handle(cfg.Regions, s.receive)
	return s
}

// Run executes policies and expires backups until ctx is done, on one node of a cluster.
func (s *Service) Run(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	type step func(ctx context.Context, account, id string) (again time.Duration, _ error)
	// A key is an account followed by the id of a policy.
	forRows := func(name, prefix, work string, f step) controller.Starter {
		return controller.New(controller.Config[string]{
			Name: name, Logger: log, Metrics: metrics, Workers: 4, MinBackoff: time.Second, MaxBackoff: time.Minute,
			Sources: []controller.Source[string]{s.watch(prefix)}, RateLimited: true,
			Account: func(_ context.Context, key string) (string, error) { return key[:records.AccountIDLength], nil },
			Reconcile: func(ctx context.Context, key string) (controller.Result, error) {
				account, id := key[:records.AccountIDLength], key[records.AccountIDLength:]
				// Compromise recovery can suspend this work. It names the work by the prefix and the policy ID.
				if controller.Suspended(ctx, account, work+id) {
					return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
				}
				again, err := f(ctx, account, id)
				return controller.Result{AgainAfter: again}, err
			},
		})
	}
	runs := forRows("lifecycle-policies", policies.Prefix, policyWork, s.reconcilePolicy)
	expiring := forRows("lifecycle-expiry", expiries.Prefix, expiryWork, s.reconcileExpiry)
	kv.Coordinate(ctx, s.cfg.Tables.KV, func(term context.Context) { controller.RunTogether(term, runs, expiring) })
}

// watch returns a controller source that enqueues each existing or written key under prefix, with the prefix removed.
func (s *Service) watch(prefix string) controller.Source[string] {
	list := func(ctx context.Context, add func(string)) error {
		return s.cfg.Tables.View(ctx, func(v kv.View) error {
			it := v.Scan(records.PrefixRange(prefix))
			for ok := it.First(); ok; ok = it.Next() {
				add(string(it.Key()[len(prefix):]))
			}
			return it.Close()
		})
	}
	return controller.Watch(s.cfg.Tables.KV, list, func(commit kv.Event, add func(string)) {
		for _, put := range commit.Puts {
			if key, ok := bytes.CutPrefix(put.Key, []byte(prefix)); ok {
				add(string(key))
			}
		}
	})
}

// actor makes API calls on behalf of a policy.
type actor struct {
	*Service
	account, role string
	source        string // the ARN of the policy
}

func (a *actor) assumeRole(ctx context.Context) (iam.Principal, error) {
	session, err := a.cfg.IAM.AssumeServiceRole(ctx, iam.ServiceRole{
		Service: Principal, Account: a.account, Role: a.role, Session: "DataLifecycleManager",
		Context: map[string][]string{"aws:sourcearn": {a.source}},
	})
	if errs.KindOf(err) == errs.Denied {
		err = errs.New(errs.Denied, "", "The role %s does not exist, or does not trust %s.", a.role, Principal)
	}
	return session.Principal, err
}

// parameters holds the request parameters of an EC2 action.
type parameters map[string]string

// tag adds tags for new resources of the given types.
func (p parameters) tag(list []tags.Tag, resourceTypes ...string) {
	for n, resourceType := range resourceTypes {
		for m, t := range list {
			prefix := fmt.Sprintf("TagSpecification.%d.", n+1)
			item := fmt.Sprintf("%sTag.%d.", prefix, m+1)
			p[prefix+"ResourceType"], p[item+"Key"], p[item+"Value"] = resourceType, t.Key, t.Value
		}
	}
}

func (a *actor) call(ctx context.Context, action string, p parameters) error {
	who, err := a.assumeRole(ctx)
	if err != nil {
		return err
	}
	return a.cfg.EC2(ctx, who, action, p)
}

// remove deletes a backup's image and snapshots, unless one of them is locked. A snapshot stays if its owner has made
// an image of it.
func (a *actor) remove(ctx context.Context, parts []*part) error {
	for _, p := range parts {
		if p.locked {
			return nil
		}
	}
	for _, p := range parts {
		action, name := "DeleteSnapshot", "SnapshotId"
		if p.image {
			action, name = "DeregisterImage", "ImageId"
		}
		err := a.call(ctx, action, parameters{name: p.id})
		if reason := errs.ReasonOf(err); err != nil && reason != records.SnapshotInUse &&
			reason != records.SnapshotNotFound {
			return err
		}
	}
	return nil
}

// problems collects the failures of one attempt, so that no target holds up the others.
type problems struct {
	first    string // first failure, worded for the policy's owner
	count    int
	operator error // first server fault or quota error, for the operator
}

// explain returns an error as a sentence for the owner of a policy.
func explain(err error) string {
	if errors.Is(err, region.ErrUnavailable) {
		return "The paired region is unavailable."
	} else if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
		return fmt.Sprintf("%.380s", e.Msg)
	}
	return "An internal error has occurred."
}

func concernsOperator(err error) bool { return errs.OfServer(err) || errs.KindOf(err) == errs.Limit }

func (p *problems) record(subject string, err error) {
	if err == nil {
		return
	}
	p.first, p.count = cmp.Or(p.first, subject+": "+explain(err)), p.count+1
	if p.operator == nil && concernsOperator(err) {
		p.operator = &errs.E{Op: subject, Kind: errs.Internal, Err: err} // a kind that the status shows
	}
}

func (p *problems) String() string {
	if p.count > 1 {
		return fmt.Sprintf("%s (and %d more)", p.first, p.count-1)
	}
	return p.first
}

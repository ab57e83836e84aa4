package fleet

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Store   kv.Store
	Tables  table.Store
	Compute *compute.Service
	Records *records.Store
	IAM     *iam.Service
	Policy  *ec2policy.Authorizer
	Launch  *launch.Service
}

// Service manages the fleets of all accounts. It is safe for concurrent use.
type Service struct{ cfg Config }

// NewService returns a Service. Its fleets launch instances only while [Service.Run] runs.
func NewService(cfg Config) *Service {
	return &Service{cfg}
}

// Request is a request to create fleets.
type Request struct {
	Spec
	Caller ec2policy.Caller
	Token  idempotency.Token
	Kind   ids.Kind // ids.Fleet, ids.SpotFleet or ids.SpotRequest
	Count  int      // number of identical fleets; at least 1
	Tags   tags.Set
}

// Create stores fleets and returns their IDs. It fails if any launch that the fleet might try is invalid or denied to
// the caller. A lack of capacity is not an error. A repeated client token returns the IDs of the first call.
func (s *Service) Create(ctx context.Context, r Request) (made []string, _ error) {
	err := s.update(ctx, r.Caller.AccountID, func(tx *records.Tx) (err error) {
		var repeated bool
		if made, repeated, err = r.Token.Lookup(tx.View); repeated || err != nil {
			return err
		}
		if err := s.pin(ctx, r.Caller.AccountID, &r.Plan, nil); err != nil {
			return err
		}
		if err := s.check(ctx, r.Caller, &r.Spec); err != nil {
			return err
		}
		all := make([]*Fleet, r.Count)
		for n := range all {
			id := string(r.Kind) + "-" + uuid.NewString()
			if r.Kind == ids.SpotRequest {
				id = ids.New(r.Kind)
			}
			all[n], made = &Fleet{configuration: configure(r.Caller, r.Spec), ID: id, Tags: r.Tags}, append(made, id)
			all[n].log(Event{Type: FleetChange, SubType: "active"})
		}
		r.Token.Record(tx.Batch, made...)
		return s.insert(tx, all)
	})
	return made, err
}

func configure(caller ec2policy.Caller, spec Spec) configuration {
	return configuration{spec, caller.Author()}
}

func (spec *Spec) checkPeriod() error {
	if end := spec.ValidUntil; !end.IsZero() && (!end.After(time.Now()) || !end.After(spec.ValidFrom)) {
		return records.InvalidValuef("The parameter validUntil must be in the future, and after validFrom.")
	}
	return nil
}

// check performs a dry run of each launch that a fleet may try.
func (s *Service) check(ctx context.Context, caller ec2policy.Caller, spec *Spec) error {
	if spec.ReplaceUnhealthy && !spec.Maintain {
		return records.InvalidCombinationf("ReplaceUnhealthyInstances needs a fleet of the type maintain.")
	}
	choices, err := s.cfg.Launch.Choices(ctx, caller.Principal, spec.Plan)
	if err != nil {
		return err
	}
	for _, spot := range []bool{false, true} {
		for n := 0; n < len(choices) && spec.Target(spot).Capacity > 0; n++ {
			if err := s.cfg.Launch.Check(ctx, choices[n].Request(caller, spot, 1, 1)); err != nil {
				return err
			}
		}
	}
	return spec.checkPeriod()
}

// Modify applies change to the Spec of an active fleet of type maintain, and validates the result as Create does. From
// then on the fleet acts with the caller's permissions. change may be called several times.
func (s *Service) Modify(
	ctx context.Context, caller ec2policy.Caller, id string, change func(Spec) (Spec, error),
) error {
	return s.change(ctx, caller.AccountID, []string{id}, func(_ *records.Tx, f *Fleet) error {
		// End is empty while the fleet is active.
		if f.End != "" || !f.Maintain {
			return errs.New(errs.Conflict, "FleetNotInModifiableState",
				"Only an active fleet of the type maintain can be modified.").On(id)
		}
		spec, err := change(f.Spec)
		if err == nil {
			err = s.pin(ctx, f.Account, &spec.Plan, f)
		}
		if err != nil {
			return err
		}
		// A new configuration also clears the last failure and its backoff.
		f.configuration, f.Problem, f.NotBefore = configure(caller, spec), nil, time.Time{}
		f.log(Event{Type: FleetChange, SubType: modified})
		return s.check(ctx, caller, &spec)
	})
}

// Cancel cancels fleets atomically. With terminate, the same commit terminates their instances, which the caller must
// be allowed to do. A fleet that has ended can be cancelled again.
func (s *Service) Cancel(ctx context.Context, caller ec2policy.Caller, terminate bool, list ...string) error {
	list = slices.Compact(slices.Sorted(slices.Values(list)))
	return s.change(ctx, caller.AccountID, list, func(tx *records.Tx, f *Fleet) error {
		if err := f.observe(tx); err != nil {
			return err
		}
		if f.End == "" || terminate && !f.Terminating {
			f.Terminating = terminate
			f.end(Cancelled)
		}
		for n := 0; terminate && n < len(f.Members); n++ {
			if err := s.terminate(ctx, tx, caller, f, &f.Members[n], "The fleet was cancelled."); err != nil {
				return err
			}
		}
		return nil
	})
}

// Get returns a fleet, or an error of kind errs.NotFound. id must be well-formed.
func (s *Service) Get(ctx context.Context, account, id string) (f *Fleet, _ error) {
	err := controlstore.View(ctx, s.cfg.Store, "fleet.Get", func(v kv.View) (err error) {
		f, err = s.get(v, account, id)
		return err
	})
	return f, err
}

// Each calls yield with an account's fleets of one kind, sorted by ID, beginning after the ID after, until yield
// returns false or an error.
func (s *Service) Each(
	ctx context.Context, account string, kind ids.Kind, after string, yield func(*Fleet) (bool, error),
) error {
	return controlstore.View(ctx, s.cfg.Store, "fleet.Each", func(v kv.View) error {
		selected := table.Range{Prefix: string(kind)}
		if strings.HasPrefix(after, string(kind)) {
			selected.After = after
		}
		for row, err := range fleets.List(v, account, selected) {
			if err != nil {
				return err
			}
			f, err := s.open(row.Record, row.Revision)
			if err != nil {
				return err
			}
			if more, err := yield(f); !more || err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Service) update(ctx context.Context, account string, plan func(*records.Tx) error) error {
	return s.cfg.Records.UpdateTx(ctx, "fleet.Update", account, plan)
}

// change calls edit with each of the fleets, and writes those that edit has made dirty in one commit.
func (s *Service) change(
	ctx context.Context, account string, list []string, edit func(*records.Tx, *Fleet) error,
) error {
	return s.update(ctx, account, func(tx *records.Tx) error {
		for _, id := range list {
			f, err := s.get(tx.View, account, id)
			if err == nil {
				err = edit(tx, f)
			}
			if err == nil && f.dirty {
				err = s.put(tx, f, maxConfiguration)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

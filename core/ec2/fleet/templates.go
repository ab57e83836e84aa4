package fleet

import (
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/launch"
)

// pin makes a plan refer to its templates by their IDs, because a user could otherwise delete a template and recreate
// it with other content under the same name. A name that the fleet already used keeps its ID. before is nil for a new
// fleet.
func (s *Service) pin(ctx context.Context, account string, plan *launch.Plan, before *Fleet) error {
	plan.Templates = slices.Clone(plan.Templates)
	for n := range plan.Templates {
		t := &plan.Templates[n]
		// checked is when the fleet last validated this name, or zero for a new name. Pin rejects a template created
		// later.
		var checked time.Time
		if before != nil {
			known := before.templates()
			if i := slices.IndexFunc(known, func(k launch.FleetTemplate) bool { return k.Name() == t.Name() }); i >= 0 {
				t.ID, checked = known[i].ID, before.configured()
			}
		}
		if err := s.cfg.Launch.Pin(ctx, account, t, checked); err != nil {
			return err
		}
	}
	return nil
}

// templates returns the fleet's launch templates. It converts records from an older release, which stored a persistent
// Spot request's template among its parameters and did not resolve template names to IDs.
func (f *Fleet) templates() []launch.FleetTemplate {
	if all := f.Templates; len(all) == 1 && all[0].Specification == nil && len(all[0].Overrides) == 1 {
		return []launch.FleetTemplate{launch.SingleLaunch(all[0].Overrides[0])}
	}
	return f.Templates
}

// configured returns when the fleet was created or last modified, as far as its history tells.
func (f *Fleet) configured() time.Time {
	for _, e := range slices.Backward(f.History) {
		if e.SubType == modified {
			return e.Time
		}
	}
	return f.Created
}

const modified = "modify_successful"

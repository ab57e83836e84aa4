package ec2api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

const (
	maxFleetChoices = 1000
	onDemand        = "on-demand"
)

var fleetTagKinds = []string{"fleet", "instance", "volume", "network-interface"}

// fleetChoice is one way to launch the instances of a fleet.
type fleetChoice struct {
	params   query.Params // of RunInstances
	priority float64      // the lowest is tried first
	shown    *model.LaunchTemplateAndOverridesResponse
}

// createFleet launches an instant fleet: it tries RunInstances with one choice after the other, until it has enough instances.
func (s *Server) createFleet(ctx context.Context, c *Call, in *model.CreateFleetRequest) (*model.CreateFleetResult, error) {
	if err := checkFleet(in); err != nil {
		return nil, err
	}
	choices, err := s.fleetChoices(ctx, c)
	if err != nil {
		return nil, err
	}
	token, options := c.Token(), model.Val(in.OnDemandOptions)
	id := "fleet-" + uuid.NewSHA1(uuid.Nil, []byte(c.Account()+cmp.Or(token.Token, c.RequestID))).String()
	if err := s.pruneFleets(ctx, c, id); err != nil {
		return nil, err
	}
	out := &model.CreateFleetResult{FleetId: &id, Errors: []model.CreateFleetError{}, Instances: []model.CreateFleetInstance{}}
	left, tagged := *in.TargetCapacitySpecification.TotalTargetCapacity, fleetTags(c)
	least := min(left, max(1, model.Val(options.MinTargetCapacity)))
	for _, choice := range choices {
		if left <= 0 || len(out.Instances) > 0 && model.Val(options.SingleInstanceType) {
			break
		}
		token.Action = fmt.Sprint(c.Action, len(out.Instances)) // a retry finds the same launches, whichever choices fail then
		p := override(tagged, choice.params, nil)
		p["MinCount"], p["MaxCount"] = strconv.Itoa(least), strconv.Itoa(left)
		p["DryRun"] = c.form.Get("DryRun")
		made, err := s.launch(ctx, c, p, &launchOrigin{token: token, tags: []tags.Tag{{Key: "aws:ec2:fleet-id", Value: id}}})
		if err == nil {
			left, least = left-len(made), 1
			out.Instances = append(out.Instances, choice.launched(made))
			continue
		}
		e := queryerr.From(err)
		if len(out.Instances) == 0 && slices.Contains([]string{
			queryerr.UnauthorizedOperation, queryerr.DryRunOperation, queryerr.InternalError, queryerr.Unavailable, "IdempotentParameterMismatch",
		}, e.Code) {
			return nil, err
		}
		out.Errors = append(out.Errors, model.CreateFleetError{
			LaunchTemplateAndOverrides: choice.shown, Lifecycle: new(onDemand), ErrorCode: &e.Code, ErrorMessage: &e.Message,
		})
	}
	return out, s.storeFleet(ctx, c, in, out)
}

func checkFleet(in *model.CreateFleetRequest) error {
	target := model.Val(in.TargetCapacitySpecification)
	switch n := model.Val(target.TotalTargetCapacity); {
	case model.Val(in.Type) != "instant":
		return queryerr.Unsupported("Only fleets of the type instant are built.")
	case n < 1 || n > compute.MaxRun || *cmp.Or(target.OnDemandTargetCapacity, &n) > n:
		return queryerr.New("InvalidTargetCapacitySpecification", "The total target capacity must be between 1 and %d, and not below that on demand.", compute.MaxRun)
	}
	for _, kind := range fleetTagKinds {
		if _, err := tagsFor(in.TagSpecifications, kind, fleetTagKinds...); err != nil {
			return err
		}
	}
	return nil
}

// fleetTags returns the parameters that give the tags of a fleet's request to a launch.
func fleetTags(c *Call) query.Params {
	p := query.Params{}
	for number, spec := range c.form.Params().Take("TagSpecification").Members() {
		if spec["ResourceType"] != "fleet" {
			p.Put("TagSpecification."+number, spec)
		}
	}
	return p
}

// fleetChoices returns each template with each of its overrides. There are no prices, so they are in the order of their
// priorities, and else in that of the request.
func (s *Server) fleetChoices(ctx context.Context, c *Call) (all []fleetChoice, _ error) {
	for _, config := range c.form.Params().Take("LaunchTemplateConfigs").Items() {
		spec, overrides := config.Take("LaunchTemplateSpecification"), config.Take("Overrides").Items()
		t, v, err := s.templateVersion(ctx, c, spec)
		if err != nil {
			return nil, err
		}
		version := strconv.FormatInt(v.Number, 10)
		if len(overrides) == 0 {
			overrides = []query.Params{{}}
		}
		if len(all)+len(overrides) > maxFleetChoices {
			return nil, queryerr.High("overrides", len(all)+len(overrides), maxFleetChoices)
		}
		for _, p := range overrides {
			typed, err := decodeParams[model.FleetLaunchTemplateOverridesRequest](p)
			if err != nil {
				return nil, err
			}
			delete(p, "Priority")
			delete(p, "WeightedCapacity")
			p.Put("Placement.AvailabilityZone", p.Take("AvailabilityZone"))
			p.Put("Placement.AvailabilityZoneId", p.Take("AvailabilityZoneId"))
			p.Put("LaunchTemplate", query.Params{"LaunchTemplateId": t.ID, "Version": version})
			shown := &model.LaunchTemplateAndOverridesResponse{LaunchTemplateSpecification: &model.FleetLaunchTemplateSpecification{LaunchTemplateId: &t.ID, Version: &version}}
			if err := copyMembers(&shown.Overrides, typed); err != nil {
				return nil, err
			}
			all = append(all, fleetChoice{p, *cmp.Or(typed.Priority, new(math.MaxFloat64)), shown})
		}
	}
	slices.SortStableFunc(all, func(a, b fleetChoice) int { return cmp.Compare(a.priority, b.priority) })
	return all, nil
}

// launch performs RunInstances for the sender of c, who needs the permissions for that.
func (s *Server) launch(ctx context.Context, c *Call, p query.Params, origin *launchOrigin) (_ []model.Instance, err error) {
	run := &Call{Request: c.Request, origin: origin}
	run.Action = "RunInstances"
	if run.form, err = query.EC2.Form(run.Action, p); err != nil {
		return nil, err
	}
	out, err := s.actions[run.Action].run(ctx, s, run)
	if err != nil {
		return nil, err
	}
	return out.(*model.Reservation).Instances, nil
}

// launched returns the entry for the instances of one launch.
func (f *fleetChoice) launched(made []model.Instance) model.CreateFleetInstance {
	first, o := &made[0], f.shown.Overrides
	o.InstanceType, o.SubnetId, o.AvailabilityZone, o.ImageId = first.InstanceType, first.SubnetId, first.Placement.AvailabilityZone, first.ImageId
	out := model.CreateFleetInstance{LaunchTemplateAndOverrides: f.shown, Lifecycle: new(onDemand), InstanceType: first.InstanceType}
	for i := range made {
		out.InstanceIds = append(out.InstanceIds, *made[i].InstanceId)
	}
	return out
}

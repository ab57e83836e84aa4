package ec2api

import (
	"cmp"
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// runInstances launches instances. The request has been checked against the model; core reads its parameters by name,
// because it merges them with those of a launch template.
func (s *Server) runInstances(ctx context.Context, c *Call, _ *model.RunInstancesRequest) (*model.Reservation, error) {
	res, err := s.cfg.Launch.Run(ctx, launch.Request{
		Caller: s.caller(c), Parameters: c.params(), Token: c.Token(), Record: s.cfg.Fleets.RecordSpot,
		// An in-process caller, such as CloudFormation, passes its aws: tags in the context.
		SystemTags: tags.FromMap(preset.Of(ctx).Tags),
	})
	// A server without a hypervisor has no images, so a script that looks one up passes no valid id. Report the missing
	// hypervisor instead.
	if strings.HasPrefix(string(errs.ReasonOf(err)), "InvalidAMIID.") && s.cfg.CheckHypervisor != nil {
		err = cmp.Or(s.cfg.CheckHypervisor(), err)
	}
	if err != nil {
		return nil, s.encodeDenial(c, err)
	}
	out := &model.Reservation{
		Groups: []model.GroupIdentifier{}, Instances: make([]model.Instance, 0, len(res.Instances)),
		OwnerId: new(res.Account), ReservationId: new(res.ID),
	}
	for _, i := range res.Instances {
		shown := *c.encodeInstance(i, res.InstanceTags)
		withoutPublic(&shown)
		out.Instances = append(out.Instances, shown)
	}
	return out, nil
}

// withoutPublic removes automatically assigned public addresses from an instance. AWS returns them in descriptions of
// instances, but not in the response to the launch.
func withoutPublic(i *model.Instance) {
	own := func(a *model.InstanceNetworkInterfaceAssociation) *model.InstanceNetworkInterfaceAssociation {
		if a == nil || *a.IpOwnerId == automatic {
			return nil
		}
		return a
	}
	for n := range i.NetworkInterfaces {
		eni := &i.NetworkInterfaces[n]
		eni.Association = own(eni.Association)
		for k := range eni.PrivateIpAddresses {
			eni.PrivateIpAddresses[k].Association = own(eni.PrivateIpAddresses[k].Association)
		}
	}
	if len(i.NetworkInterfaces) == 0 || i.NetworkInterfaces[0].Association == nil {
		i.PublicIpAddress, i.PublicDnsName = nil, new("")
	}
}

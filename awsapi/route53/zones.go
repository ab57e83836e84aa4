package route53

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/route53/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
)

// zoneCall is a request with the zone that it names.
type zoneCall struct {
	*hostedzone.Zone
	tx table.Tx
}

type zoneListing = listing[hostedzone.Zone]

func loadZone(tx table.Tx, id string) (*hostedzone.Zone, error) {
	z, err := hostedzone.Zones.Load(tx, bare(id))
	if z == nil && err == nil {
		return nil, hostedzone.Refuse("NoSuchHostedZone", "No hosted zone found with ID: %s", errs.Clip(bare(id)))
	}
	return z, err
}

func findZone[In any](_ context.Context, r *awsjson.Request, in In) (zoneCall, error) {
	// Each request type has only one of the two fields.
	id := bare(awshttp.Text(in, "Id") + awshttp.Text(in, "HostedZoneId"))
	z, err := loadZone(r.Tx, id)
	require(r, "hostedzone/"+id, opt.Value(z).Tags, in)
	if r.Action == "route53:AssociateVPCWithHostedZone" {
		r.Require(iam.Request{Action: "ec2:DescribeVpcs"})
	}
	return zoneCall{z, r.Tx}, err
}

func findZones[In any](_ context.Context, r *awsjson.Request, in In) (zoneListing, error) {
	return findAll(r, &hostedzone.Zones, in)
}

func findNewZone(_ context.Context, r *awsjson.Request, in *model.CreateHostedZoneRequest) (table.Tx, error) {
	r.Require(iam.Request{Context: conditions(in)})
	if in.VPC != nil {
		r.Require(iam.Request{Action: "ec2:DescribeVpcs"})
	}
	return r.Tx, nil
}

func parseName(text string, reason errs.Reason) (hostedzone.Name, error) {
	name, ok := hostedzone.ParseName(text)
	if !ok {
		return "", hostedzone.Refuse(reason, "'%s' is not a valid domain name.", errs.Clip(text))
	}
	return name, nil
}

func (s service) checkVPC(v *model.VPC) error {
	if v != nil && (*v.VPCId == "" || v.VPCRegion != s.zones.Region) {
		return hostedzone.Refuse("InvalidVPCId", "The VPC ID is invalid, or not in the region %s.", s.zones.Region)
	}
	return nil
}

func encodeZone(z *hostedzone.Zone) model.HostedZone {
	return model.HostedZone{
		Id: new("/hostedzone/" + z.ID), Name: new(string(z.Name)), CallerReference: &z.Reference,
		Config:                 &model.HostedZoneConfig{Comment: opt.NonZero(z.Comment), PrivateZone: new(z.Private())},
		ResourceRecordSetCount: &z.Count,
	}
}

func delegationOf(z *hostedzone.Zone) *model.DelegationSet {
	switch {
	case z.Private():
		return nil
	case z.DelegationSet == "":
		return &model.DelegationSet{NameServers: z.NameServers}
	}
	return &model.DelegationSet{Id: new("/delegationset/" + z.DelegationSet), NameServers: z.NameServers}
}

func (s service) createHostedZone(
	_ context.Context, tx table.Tx, in *model.CreateHostedZoneRequest,
) (*model.CreateHostedZoneResponse, error) {
	name, err := parseName(*in.Name, "InvalidDomainName")
	if err = cmp.Or(err, s.checkVPC(in.VPC)); err != nil {
		return nil, err
	}
	config := opt.Value(in.HostedZoneConfig)
	z := &hostedzone.Zone{
		Name: name, Reference: in.CallerReference, Comment: opt.Value(config.Comment),
		NameServers: s.zones.NameServers, DelegationSet: bare(opt.Value(in.DelegationSetId)),
	}
	if in.VPC == nil && opt.Value(config.PrivateZone) || in.VPC != nil && z.DelegationSet != "" {
		return nil, invalid("A private hosted zone must have a VPC, and cannot have a delegation set.")
	}
	if z.DelegationSet != "" {
		set, err := loadSet(tx, z.DelegationSet)
		if err != nil {
			return nil, err
		}
		z.NameServers = set.NameServers
	}
	err = s.zones.Create(tx, z, opt.Value(opt.Value(in.VPC).VPCId))
	return &model.CreateHostedZoneResponse{
		HostedZone: new(encodeZone(z)), ChangeInfo: zoneCall{z, tx}.change(nil), DelegationSet: delegationOf(z),
		VPC: in.VPC, Location: location("/hostedzone/" + z.ID),
	}, err
}

func (s service) getHostedZone(
	_ context.Context, c zoneCall, _ *model.GetHostedZoneRequest,
) (*model.GetHostedZoneResponse, error) {
	out := &model.GetHostedZoneResponse{HostedZone: new(encodeZone(c.Zone)), DelegationSet: delegationOf(c.Zone)}
	for _, id := range c.VPCs {
		out.VPCs = append(out.VPCs, model.VPC{VPCId: &id, VPCRegion: s.zones.Region})
	}
	return out, nil
}

func updateHostedZoneComment(
	_ context.Context, c zoneCall, in *model.UpdateHostedZoneCommentRequest,
) (*model.UpdateHostedZoneCommentResponse, error) {
	c.Comment = opt.Value(in.Comment)
	return &model.UpdateHostedZoneCommentResponse{HostedZone: new(encodeZone(c.Zone))},
		hostedzone.Zones.Put(c.tx, c.ID, c.Zone)
}

func deleteHostedZone(
	_ context.Context, c zoneCall, _ *model.DeleteHostedZoneRequest,
) (*model.DeleteHostedZoneResponse, error) {
	return &model.DeleteHostedZoneResponse{ChangeInfo: c.change(nil)}, c.Delete(c.tx)
}

// getDNSSEC exists for Terraform, which calls it before it empties a zone.
func getDNSSEC(context.Context, zoneCall, *model.GetDNSSECRequest) (*model.GetDNSSECResponse, error) {
	return &model.GetDNSSECResponse{
		Status: &model.DNSSECStatus{ServeSignature: new("NOT_SIGNING")}, KeySigningKeys: []model.KeySigningKey{},
	}, nil
}

func (s service) associateVPC(
	_ context.Context, c zoneCall, in *model.AssociateVPCWithHostedZoneRequest,
) (*model.AssociateVPCWithHostedZoneResponse, error) {
	if !c.Private() {
		return nil, hostedzone.Refuse("PublicZoneVPCAssociation", "A public zone cannot be associated with a VPC.")
	}
	if err := s.checkVPC(in.VPC); err != nil {
		return nil, err
	}
	return &model.AssociateVPCWithHostedZoneResponse{ChangeInfo: c.change(in.Comment)},
		s.zones.Associate(c.tx, c.Zone, *in.VPC.VPCId)
}

func (s service) disassociateVPC(
	_ context.Context, c zoneCall, in *model.DisassociateVPCFromHostedZoneRequest,
) (*model.DisassociateVPCFromHostedZoneResponse, error) {
	if err := s.checkVPC(in.VPC); err != nil {
		return nil, err
	}
	return &model.DisassociateVPCFromHostedZoneResponse{ChangeInfo: c.change(in.Comment)},
		c.Disassociate(c.tx, *in.VPC.VPCId)
}

func getHostedZoneCount(
	_ context.Context, l zoneListing, _ *model.GetHostedZoneCountRequest,
) (*model.GetHostedZoneCountResponse, error) {
	return &model.GetHostedZoneCountResponse{HostedZoneCount: new(int64(len(l.all)))}, nil
}

func zoneID(z *hostedzone.Zone) string { return z.ID }

func listHostedZones(
	_ context.Context, l zoneListing, in *model.ListHostedZonesRequest,
) (*model.ListHostedZonesResponse, error) {
	l.all = slices.DeleteFunc(l.all, func(z *hostedzone.Zone) bool {
		// The only valid HostedZoneType is PrivateHostedZone.
		return in.HostedZoneType != "" && !z.Private() ||
			in.DelegationSetId != "" && z.DelegationSet != bare(in.DelegationSetId)
	})
	page, next := l.page(in.Marker, zoneID)
	return &model.ListHostedZonesResponse{
		HostedZones: opt.Map(page, encodeZone), Marker: opt.NonZero(in.Marker), MaxItems: l.maxItems(),
		IsTruncated: new(next.ID != ""), NextMarker: opt.NonZero(next.ID),
	}, nil
}

func listHostedZonesByName(
	_ context.Context, l zoneListing, in *model.ListHostedZonesByNameRequest,
) (*model.ListHostedZonesByNameResponse, error) {
	position, from := func(z *hostedzone.Zone) string { return z.Name.Reversed() + " " + z.ID }, ""
	if in.DNSName+in.HostedZoneId != "" {
		name, err := parseName(in.DNSName, "InvalidDomainName")
		if err != nil {
			return nil, err
		}
		from = position(&hostedzone.Zone{Name: name, ID: bare(in.HostedZoneId)})
	}
	page, next := l.page(from, position)
	return &model.ListHostedZonesByNameResponse{
		HostedZones: opt.Map(page, encodeZone), DNSName: opt.NonZero(in.DNSName),
		HostedZoneId: opt.NonZero(in.HostedZoneId), MaxItems: l.maxItems(), IsTruncated: new(next.ID != ""),
		NextDNSName: opt.NonZero(string(next.Name)), NextHostedZoneId: opt.NonZero(next.ID),
	}, nil
}

func (s service) listHostedZonesByVPC(
	_ context.Context, l zoneListing, in *model.ListHostedZonesByVPCRequest,
) (*model.ListHostedZonesByVPCResponse, error) {
	l.all = slices.DeleteFunc(l.all, func(z *hostedzone.Zone) bool {
		return in.VPCRegion != s.zones.Region || !slices.Contains(z.VPCs, in.VPCId)
	})
	page, next := l.page(in.NextToken, zoneID)
	owner := &model.HostedZoneOwner{OwningAccount: &l.tx.Account}
	return &model.ListHostedZonesByVPCResponse{
		MaxItems: l.maxItems(), NextToken: opt.NonZero(next.ID),
		HostedZoneSummaries: opt.Map(page, func(z *hostedzone.Zone) model.HostedZoneSummary {
			return model.HostedZoneSummary{HostedZoneId: &z.ID, Name: new(string(z.Name)), Owner: owner}
		}),
	}, nil
}

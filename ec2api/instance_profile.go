package ec2api

import (
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

var profileAssociationFilters = filter.Set[model.IamInstanceProfileAssociation]{Fields: map[string]func(
	*model.IamInstanceProfileAssociation,
) []string{
	"instance-id": func(a *model.IamInstanceProfileAssociation) []string { return nonEmpty(*a.InstanceId) },
	"state":       func(a *model.IamInstanceProfileAssociation) []string { return nonEmpty(*a.State) },
}}

// passProfile returns the profile that a request names, if the caller may pass its role to an instance. It returns nil
// if the request names no profile.
func (s *Server) passProfile(
	ctx context.Context, c *Call, spec *model.IamInstanceProfileSpecification, instance string,
) (*records.Profile, error) {
	if spec == nil {
		return nil, nil
	}
	ref := ec2policy.ProfileRef{Name: opt.Value(spec.Name), ARN: opt.Value(spec.Arn)}
	p, err := s.cfg.Policy.PassProfile(ctx, s.caller(c), ref, instance)
	return p, s.encodeDenial(c, err)
}

func encodeProfile(i *records.Instance) *model.IamInstanceProfile {
	if p := i.ActiveProfile(); p != nil {
		return &model.IamInstanceProfile{Arn: new(p.ARN), Id: new(p.ID)}
	}
	return nil
}

func encodeProfileAssociation(i *records.Instance, state string) *model.IamInstanceProfileAssociation {
	return &model.IamInstanceProfileAssociation{
		AssociationId: new(i.Profile.Association), InstanceId: new(i.ID), IamInstanceProfile: encodeProfile(i),
		State: &state,
	}
}

// profileAssociations returns the listing of an account's associations.
func (s *Server) profileAssociations(
	ctx context.Context, c *Call, asked ...string,
) (listing[model.IamInstanceProfileAssociation], error) {
	l := listing[model.IamInstanceProfileAssociation]{
		items: []model.IamInstanceProfileAssociation{}, kind: ids.IAMProfileAssociation, asked: asked,
		filters: profileAssociationFilters,
		id:      func(a *model.IamInstanceProfileAssociation) string { return *a.AssociationId },
	}
	all, err := s.cfg.Compute.Instances(ctx, c.Account())
	for _, i := range all {
		if i.ActiveProfile() != nil {
			l.items = append(l.items, *encodeProfileAssociation(i, "associated"))
		}
	}
	return l, err
}

// associatedInstance returns the ID of the instance that an instance profile association belongs to.
func (s *Server) associatedInstance(ctx context.Context, c *Call, association string) (string, error) {
	l, err := s.profileAssociations(ctx, c, association)
	if err != nil {
		return "", err
	}
	found, err := l.named()
	if err != nil {
		return "", err
	}
	return *found[0].InstanceId, nil
}

// setProfile changes the profile of an instance, which is given by its id or by its current association. A nil spec
// removes the profile.
func (s *Server) setProfile(
	ctx context.Context, c *Call, id, association string, spec *model.IamInstanceProfileSpecification,
) (_ *model.IamInstanceProfileAssociation, err error) {
	if association == "" {
		err = ids.Require(ids.Instance, id)
	} else {
		id, err = s.associatedInstance(ctx, c, association)
	}
	if err != nil {
		return nil, err
	}
	p, err := s.passProfile(ctx, c, spec, id)
	if err != nil {
		return nil, err
	}
	before, after, err := s.cfg.Compute.SetProfile(ctx, c.Account(), id, association, p)
	switch {
	case err != nil:
		return nil, err
	case p == nil:
		return encodeProfileAssociation(before, "disassociating"), nil
	}
	return encodeProfileAssociation(after, "associating"), nil
}

func (s *Server) associateIamInstanceProfile(
	ctx context.Context, c *Call, in *model.AssociateIamInstanceProfileRequest,
) (*model.AssociateIamInstanceProfileResult, error) {
	// Never pass a nil specification, which would mean disassociate.
	a, err := s.setProfile(ctx, c, opt.Value(in.InstanceId), "", new(opt.Value(in.IamInstanceProfile)))
	return &model.AssociateIamInstanceProfileResult{IamInstanceProfileAssociation: a}, err
}

func (s *Server) replaceIamInstanceProfileAssociation(
	ctx context.Context, c *Call, in *model.ReplaceIamInstanceProfileAssociationRequest,
) (*model.ReplaceIamInstanceProfileAssociationResult, error) {
	a, err := s.setProfile(ctx, c, "", opt.Value(in.AssociationId), new(opt.Value(in.IamInstanceProfile)))
	return &model.ReplaceIamInstanceProfileAssociationResult{IamInstanceProfileAssociation: a}, err
}

func (s *Server) disassociateIamInstanceProfile(
	ctx context.Context, c *Call, in *model.DisassociateIamInstanceProfileRequest,
) (*model.DisassociateIamInstanceProfileResult, error) {
	a, err := s.setProfile(ctx, c, "", opt.Value(in.AssociationId), nil)
	return &model.DisassociateIamInstanceProfileResult{IamInstanceProfileAssociation: a}, err
}

func (s *Server) describeIamInstanceProfileAssociations(
	ctx context.Context, c *Call, in *model.DescribeIamInstanceProfileAssociationsRequest,
) (*model.DescribeIamInstanceProfileAssociationsResult, error) {
	l, err := s.profileAssociations(ctx, c, in.AssociationIds...)
	if err != nil {
		return nil, err
	}
	page, next, err := l.page(c)
	return &model.DescribeIamInstanceProfileAssociationsResult{
		IamInstanceProfileAssociations: page, NextToken: next,
	}, err
}

// importer returns the principal that reads and writes S3 for an import or an export: the named role, by default
// vmimport. If the request names no role and the account has no vmimport, the principal is the caller, unlike at AWS.
func (s *Server) importer(ctx context.Context, c *Call, roleName *string) (iam.Principal, error) {
	const service, usual = "vmie.amazonaws.com", "vmimport"
	name := cmp.Or(opt.Value(roleName), usual)
	r, err := s.iam.Role(ctx, c.Account(), name)
	if errs.KindOf(err) == errs.NotFound && opt.Value(roleName) == "" {
		return c.Who, nil
	}
	var session iam.Credential
	if err == nil {
		if err := s.cfg.Policy.PassRole(ctx, s.caller(c), r.ARN, service, nil); err != nil {
			return iam.Principal{}, s.encodeDenial(c, err)
		}
		session, err = s.iam.AssumeServiceRole(ctx, iam.ServiceRole{
			Service: service, Account: c.Account(), Role: r.ARN, Session: usual,
			Context: map[string][]string{"sts:externalid": {usual}},
		})
	}
	// A failure to read IAM data is not the caller's mistake, and is returned unchanged.
	if err != nil && !errors.Is(err, iam.ErrUnreadable) {
		err = queryerr.New("InvalidParameter",
			"The service role %s provided does not exist or does not have sufficient permissions", errs.Clip(name))
	}
	return session.Principal, err
}

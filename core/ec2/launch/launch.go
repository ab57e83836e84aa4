package launch

import (
	"cmp"
	"context"
	"maps"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Policy    *ec2policy.Authorizer
	Templates *launchtemplate.Service
	Network   *network.Service
	Compute   *compute.Service
	Images    *image.Service
	Types     *instancetype.Catalogue
	// ImageParameter returns the image ID stored in one of the caller's SSM parameters, or "". It may be nil.
	ImageParameter func(ctx context.Context, who iam.Principal, name string) (string, error)
}

// Service launches instances. It is safe for concurrent use.
type Service struct{ cfg Config }

// NewService returns a Service.
func NewService(cfg Config) *Service { return &Service{cfg} }

// Request describes one instance launch.
type Request struct {
	Caller ec2policy.Caller
	// Parameters override the launch template that their LaunchTemplate field refers to, if any.
	Parameters Parameters
	// Token must identify the request as it was sent, so that a retry matches even if $Latest has changed since.
	Token idempotency.Token
	// SystemTags are tags with the prefix "aws:" that the calling service puts on the instances.
	SystemTags []tags.Tag
	// Market, unless nil, replaces the InstanceMarketOptions of the parameters and of the template.
	Market Parameters
	// Owner is the ID of the stored fleet, Spot request or Auto Scaling group that the launch is for, if any.
	Owner string
	// Record is required for a launch that may ask for Spot Instances.
	Record Recorder
}

// Recorder adds rows and conditions to the commit that makes the instances of a launch. It may be called several times.
type Recorder func(tx *records.Tx, l *Launch, made []*records.Instance) error

// Launch is a resolved launch.
type Launch struct {
	// Parameters are the request's parameters merged with the template's.
	Parameters Parameters
	// Input is passed to package compute. Its Profile is set only after the PassRole check for Profile.
	Input   compute.RunInput
	Profile ec2policy.ProfileRef
	Spot    SpotOptions // if Input.Spot is set
	Request Request     // request that was resolved

	templates       []string   // the ID of the template; after a failed lookup, the identifier from the request
	fromTemplate    Parameters // nil without a template
	tags            tags.Specifications
	describesEBS    []bool // whether each of Input.Disks has an Ebs field
	listsInterfaces bool
}

// Result holds the resources that a launch has created.
type Result struct {
	*compute.Reservation
	InstanceTags tags.Set
}

// Run resolves a launch, authorizes it and creates its instances. A policy denial is returned as an [ec2policy.Denial].
func (s *Service) Run(ctx context.Context, r Request) (Result, error) {
	call := iam.BeginServiceCall(ctx, &r.Caller.Principal, "ec2:RunInstances")
	l, invalid := s.Resolve(ctx, r)
	result, err := s.run(ctx, r, l, invalid)
	// call is nil unless the launch is to be audited as a service's own call.
	if call != nil {
		call.End(l.auditFields(), result.auditFields(), err)
	}
	return result, err
}

// auditFields returns the request parameters for the audit record of a launch by a service.
func (l *Launch) auditFields() map[string]any {
	m := map[string]any{"MinCount": l.Input.Min, "MaxCount": l.Input.Max}
	for name, value := range map[string]string{
		"ImageId": l.Input.Image, "InstanceType": l.Input.Type, "KeyName": l.Input.Key, "RequesterId": l.Request.Owner,
		"IamInstanceProfile": cmp.Or(l.Profile.ARN, l.Profile.Name), "LaunchTemplateId": cmp.Or(l.templates...),
		"LaunchTemplateVersion": l.Request.Parameters["LaunchTemplate.Version"],
	} {
		if value != "" {
			m[name] = value
		}
	}
	return m
}

// auditFields returns the response elements for the audit record.
func (r Result) auditFields() map[string]any {
	if r.Reservation == nil {
		return nil
	}
	var instances []any
	for _, i := range r.Instances {
		instances = append(instances, map[string]any{"InstanceId": i.ID})
	}
	return map[string]any{"ReservationId": r.ID, "InstancesSet": map[string]any{"Items": instances}}
}

// run performs a launch. invalid is the error of Resolve, which only an authorized caller may see.
func (s *Service) run(ctx context.Context, r Request, l *Launch, invalid error) (Result, error) {
	if err := s.Authorize(ctx, r.Caller, l); err != nil {
		return Result{}, err
	}
	if err := s.cfg.Network.Ensure(ctx, r.Caller.AccountID); err != nil { // creates the account's default VPC
		return Result{}, err
	}
	if invalid != nil {
		return Result{}, invalid
	}
	in := l.Input
	if l.Profile != (ec2policy.ProfileRef{}) {
		var err error
		if in.Profile, err = s.cfg.Policy.PassProfile(ctx, r.Caller, l.Profile, ec2policy.Any); err != nil {
			return Result{}, err
		}
	}
	// If compute chooses the zone, authorize the launch again with that zone's default subnet.
	in.AllowZone = func(zone string) error {
		placed := *l
		placed.Input.Zone = zone
		return s.Authorize(ctx, r.Caller, &placed)
	}
	if ids.Check(ids.SpotRequest, r.Owner) == nil {
		in.Spot.Request = r.Owner
	} else {
		in.Fleet = r.Owner
	}
	if r.Record != nil {
		in.Record = func(tx *records.Tx, made []*records.Instance) error { return r.Record(tx, l, made) }
	}
	reservation, err := s.cfg.Compute.Run(ctx, r.Caller.Principal, &in)
	return Result{reservation, in.InstanceTags}, err
}

// Resolve merges a request with its launch template and parses the result. On error it still returns as much of the
// launch as could be resolved: authorize that launch before showing the error to the caller.
func (s *Service) Resolve(ctx context.Context, r Request) (*Launch, error) {
	l := &Launch{Parameters: Parameters{}, Request: r}
	maps.Copy(l.Parameters, r.Parameters)
	templateTags, err := s.applyTemplate(ctx, r.Caller.AccountID, l)
	if err == nil {
		err = s.ReplaceImageAlias(ctx, r.Caller.Principal, l.Parameters)
	}
	if r.Market != nil {
		l.Parameters.Take("InstanceMarketOptions")
		l.Parameters.Put("InstanceMarketOptions", r.Market)
	}
	err = cmp.Or(err, s.parse(l))
	// The defaults are read once, so that the instances get the options that were authorized.
	metadata, unread := s.cfg.Compute.WithMetadataDefaults(ctx, r.Caller.AccountID, l.Input.Metadata)
	l.Input.Metadata, l.Input.Token, err = metadata, r.Token, cmp.Or(err, unread)
	if system := append(templateTags, r.SystemTags...); len(system) > 0 {
		l.Input.InstanceTags = l.Input.InstanceTags.WithReserved(system)
	}
	return l, err
}

// TemplateRef returns the template of an account that the parameters name by LaunchTemplateId or LaunchTemplateName.
func (p Parameters) TemplateRef(account string) (launchtemplate.Ref, error) {
	r := launchtemplate.Ref{Account: account, ID: p["LaunchTemplateId"], Name: p["LaunchTemplateName"]}
	switch {
	case r.ID == "" && r.Name == "":
		return r, missing("launch template ID or launch template name")
	case r.ID != "" && r.Name != "":
		return r, invalidCombination("Either provide launch template ID or launch template name, not both.")
	}
	return r, requireOptionalID(ids.LaunchTemplate, r.ID)
}

// TemplateVersion resolves a launch template specification to a template ID and a version.
func (s *Service) TemplateVersion(
	ctx context.Context, account string, spec Parameters,
) (string, *launchtemplate.Version, error) {
	ref, err := spec.TemplateRef(account)
	if err != nil {
		return "", nil, err
	}
	t, version, err := s.cfg.Templates.Get(ctx, ref, spec["Version"])
	if err != nil {
		return "", nil, err
	}
	return t.ID, &version, nil
}

// TemplateID returns the ID of the template with a name, or the name if there is no such template.
func (s *Service) TemplateID(ctx context.Context, account, name string) string {
	t, _, _ := s.cfg.Templates.Get(ctx, launchtemplate.Ref{Account: account, Name: name}, "$Default")
	return cmp.Or(t.ID, name)
}

// applyTemplate merges the parameters of a launch with those of its template, if it names one. It returns the tags
// that AWS puts on the instances of a template.
func (s *Service) applyTemplate(ctx context.Context, account string, l *Launch) ([]tags.Tag, error) {
	p := l.Parameters
	spec := p.Take("LaunchTemplate")
	if spec == nil {
		return nil, nil
	}
	id, version, err := s.TemplateVersion(ctx, account, spec)
	if err != nil {
		l.templates = []string{spec["LaunchTemplateId"]}
		if name := spec["LaunchTemplateName"]; name != "" {
			l.templates = append(l.templates, s.TemplateID(ctx, account, name))
		}
		return nil, err
	}
	base := Parameters{}
	maps.Copy(base, version.Parameters)
	base.Put("RamdiskId", base.Take("RamDiskId")) // the only name that templates spell differently from RunInstances
	// Find the template's primary interface. A missing DeviceIndex means 0.
	for number, eni := range base.members()["NetworkInterface"].members() {
		if cmp.Or(eni["DeviceIndex"], "0") != "0" {
			continue
		}
		primary := "NetworkInterface." + number
		base[primary+".DeviceIndex"] = "0"
		if p.members()["NetworkInterface"] == nil {
			// the request's instance-level settings apply to this interface
			p[primary+".DeviceIndex"] = "0"
			for _, name := range []string{"SubnetId", "SecurityGroupId", "PrivateIpAddress", "Ipv6AddressCount"} {
				p.Put(primary+"."+name, p.Take(name))
			}
			p.Put(primary+".Ipv6Addresses", p.Take("Ipv6Address"))
		}
		break
	}
	l.templates, l.fromTemplate, l.Parameters = []string{id}, base, merge(base, p, itemKeys)
	return []tags.Tag{
		{Key: "aws:ec2launchtemplate:id", Value: id},
		{Key: "aws:ec2launchtemplate:version", Value: strconv.FormatInt(version.Number, 10)},
	}, nil
}

// ReplaceImageAlias resolves an ImageId of the form "resolve:ssm:NAME" in place. NAME is a public SSM parameter or one
// of the caller's.
func (s *Service) ReplaceImageAlias(ctx context.Context, who iam.Principal, p Parameters) error {
	name, ok := strings.CutPrefix(p["ImageId"], "resolve:ssm:")
	if !ok {
		return nil
	}
	id, err := s.imageOfParameter(ctx, who, name)
	if errs.KindOf(err) == errs.Denied {
		return errs.New(errs.Invalid, "SsmAccessDenied",
			"User: %s is not authorized to perform: ssm:GetParameters on the parameter %s", who.ARN, errs.Clip(name))
	} else if err != nil {
		return err
	}
	if id == "" {
		return errs.New(errs.Invalid, "SsmInvalidParameter",
			"The following supplied parameters are not valid: %s", errs.Clip(name))
	}
	p["ImageId"] = id
	return nil
}

func (s *Service) imageOfParameter(ctx context.Context, who iam.Principal, name string) (string, error) {
	if !strings.HasPrefix(name, "/aws/") && s.cfg.ImageParameter != nil {
		return s.cfg.ImageParameter(ctx, who, name)
	}
	images, err := s.cfg.Images.ImageParameters(ctx)
	return opt.Value(images[name]).ID, err
}

package iam

import (
	"cmp"
	"context"
	"encoding/hex"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Error reasons about service-linked roles.
const (
	UnmodifiableEntity  errs.Reason = "UnmodifiableEntity"
	PolicyNotAttachable errs.Reason = "PolicyNotAttachable"
)

// linkedPath is the path prefix of service-linked roles, and is the path of their policies.
const linkedPath = "/aws-service-role/"

// linkedRoles describes the role of each service: the end of its name, its policy, and whether an account may have
// several with different suffixes.
var linkedRoles = map[string]struct {
	name, policy string
	suffix       bool
}{
	"autoscaling.amazonaws.com":          {"AutoScaling", "AutoScalingServiceRolePolicy", true},
	"cloudtrail.amazonaws.com":           {"CloudTrail", "CloudTrailServiceRolePolicy", false},
	"ec2fleet.amazonaws.com":             {"EC2Fleet", "AWSEC2FleetServiceRolePolicy", false},
	"eks-nodegroup.amazonaws.com":        {"AmazonEKSNodegroup", "AWSServiceRoleForAmazonEKSNodegroup", false},
	"eks.amazonaws.com":                  {"AmazonEKS", "AmazonEKSServiceRolePolicy", false},
	"elasticloadbalancing.amazonaws.com": {"ElasticLoadBalancing", "AWSElasticLoadBalancingServiceRolePolicy", false},
	"events.amazonaws.com":               {"CloudWatchEvents", "CloudWatchEventsServiceRolePolicy", false},
	"organizations.amazonaws.com":        {"Organizations", "AWSOrganizationsServiceTrustPolicy", false},
	"spot.amazonaws.com":                 {"EC2Spot", "AWSEC2SpotServiceRolePolicy", false},
	"spotfleet.amazonaws.com":            {"EC2SpotFleet", "AWSEC2SpotFleetServiceRolePolicy", false},
	"ssm.amazonaws.com":                  {"AmazonSSM", "AmazonSSMServiceRolePolicy", false},
}

// LinkedRoleName returns the path and the name of a service's role. The suffix may be empty.
func LinkedRoleName(service, suffix string) (path, name string) {
	name = "AWSServiceRoleFor" + linkedRoles[service].name
	if suffix != "" {
		name += "_" + suffix
	}
	return linkedPath + service + "/", name
}

// LinkedRoles manages service-linked roles. Only its service can assume such a role. The account can change only its
// description and tags.
type LinkedRoles struct{ iam *Service }

// Create creates the role of a service, with its policy.
func (l *LinkedRoles) Create(ctx context.Context, account, service, suffix, description string) (Role, error) {
	s := l.iam
	template, ok := linkedRoles[service]
	if !ok {
		return Role{}, invalidInput("Cannot find Service Linked Role template for %s", service)
	}
	if suffix != "" && !template.suffix {
		return Role{}, invalidInput("Custom suffix is not allowed for %s", service)
	}
	trust := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"` + service +
		`"},"Action":"sts:AssumeRole"}]}`
	r := &roleRecord{Description: description, Trust: []byte(trust), MaxSession: DefaultSession, Service: service}
	if err := r.check(); err != nil {
		return Role{}, err
	}
	path, name := LinkedRoleName(service, suffix)
	h := Holder{KindRole, account, name}
	err := s.update(ctx, account, "iam.CreateServiceLinkedRole", func(b *kv.Batch) error {
		if _, ok := s.cache.dir.accounts[account]; !ok {
			return noAccount(account)
		}
		if s.cache.dir.lookup(h) != nil {
			return invalidInput("Service role name %s has been taken in this account, please try a different suffix.",
				name)
		}
		putPolicy(b, h, KindPolicy.ARN(awsAccount, linkedPath, template.policy), nil)
		return s.planEntity(b, h, Options{Path: path}, r)
	})
	return Role{r.entity(), description, trust, r.MaxSession, nil}, err
}

// Assume returns a session of a service's role in an account. If suffix is empty, it creates the role when it is
// missing.
func (l *LinkedRoles) Assume(ctx context.Context, account, service, suffix string) (Principal, error) {
	path, name := LinkedRoleName(service, suffix)
	r, err := l.iam.Role(ctx, account, name)
	if errs.KindOf(err) == errs.NotFound && suffix == "" {
		_, refusal := l.Create(ctx, account, service, "", "") // another call may create the role first
		if r, err = l.iam.Role(ctx, account, name); err != nil {
			err = cmp.Or(refusal, err)
		}
	}
	if err != nil {
		return Principal{}, err
	}
	if r.Path != path {
		return Principal{}, invalidInput("The service-linked role %s cannot be created, because another role has "+
			"that name.", name)
	}
	ses := session{Parent: r.ID, Name: linkedRoles[service].name}
	return l.iam.Principal(ctx, PrincipalRef{AccountID: account, Session: ses.encode()})
}

// Delete deletes a role with its policy, and returns the ID of the finished task. The task is not stored: its ID is the
// role's path and name, followed by an authentication tag that clients cannot forge.
func (l *LinkedRoles) Delete(ctx context.Context, h Holder) (task string, err error) {
	err = changeAny(ctx, l.iam, h, func(d *directory, b *kv.Batch, r *roleRecord) error {
		if r.Service == "" {
			return KindRole.NotFound(h.Name)
		}
		d.planDelete(b, r.common())
		task = "task" + r.Path + r.Name + "/" + hex.EncodeToString(l.iam.sealer.Seal(taskContext+r.arn, Secret{}))
		return nil
	})
	return task, err
}

const taskContext = "iam.deletion "

// RoleOfTask returns the ARN of the role that the ID of a deletion task names. It fails unless Delete issued that ID to
// the account.
func (l *LinkedRoles) RoleOfTask(account, task string) (arn string, err error) {
	end := max(strings.LastIndexByte(task, '/'), 0)
	role, isTask := strings.CutPrefix(task[:end], "task/")
	arn = KindRole.ARN(account, "/", role)
	seal, _ := hex.DecodeString(strings.TrimPrefix(task[end:], "/")) // invalid hex fails authentication below
	if _, err := l.iam.sealer.open(taskContext+arn, seal); err != nil || !isTask {
		return arn, notFound("Cannot find deletion task with id %s.", errs.Clip(task))
	}
	return arn, nil
}

// checkNotLinked returns an error for a service-linked role.
func checkNotLinked(r record) error {
	if role, ok := r.(*roleRecord); ok && role.Service != "" {
		return errs.New(errs.Invalid, UnmodifiableEntity,
			"Cannot perform the operation on the protected role '%s' - this role is only modifiable by AWS", role.Name)
	}
	return nil
}

// checkRolePath prevents ordinary roles from using the ARNs of service-linked roles, which policies may refer to.
func checkRolePath(path string) error {
	if strings.HasPrefix(path, linkedPath) {
		return invalidInput("Path prefix '%s' can only be used for AWS Service linked Roles", linkedPath)
	}
	return nil
}

// checkNotReserved returns an error for the policy of a service-linked role.
func checkNotReserved(h Holder, arn string) error {
	if strings.HasPrefix(arn, KindPolicy.ARN(awsAccount, linkedPath, "")) {
		return errs.New(errs.Invalid, PolicyNotAttachable, "Cannot attach AWS reserved policy to an IAM %s.", h.Kind)
	}
	return nil
}

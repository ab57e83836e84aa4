// Package instanceconnect serves EC2 Instance Connect: temporary SSH keys
// (https://docs.aws.amazon.com/ec2-instance-connect/latest/APIReference/), and WebSockets to the SSH port and the
// serial console of an instance. docs/reference/instance-connect.md has the protocol.
//
// Every action checks permission on the instance before it reveals anything about the instance. The package only
// translates requests, and does not depend on how a guest is reached.
package instanceconnect

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/instanceconnect/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

const invalidArgs errs.Reason = "InvalidArgsException"

// Resources provides the ARNs and the condition keys of EC2's resources. *ec2policy.Authorizer implements it.
type Resources interface {
	ARN(account, resourceType, id string) string
	Describe(ctx context.Context, account string, resources []ec2policy.Resource) error
}

type service struct {
	cfg       awshttp.Config
	resources Resources
	guests    *connect.Service
	userName  *regexp.Regexp
}

// New returns the EC2 Instance Connect front end.
func New(c awshttp.Config, resources Resources, guests *connect.Service) (awshttp.Service, error) {
	s := &service{c, resources, guests, regexp.MustCompile(`^\w[\w@.-]{0,30}[\w$.-]?$`)}
	m := model.Service() // AWS's model has no WebSockets
	m.Operations["OpenTunnel"] = awsjson.Operation{Route: "GET /openTunnel", Status: 101}
	m.Operations["OpenSerialConsole"] = awsjson.Operation{Route: "GET /openSerialConsole", Status: 101}
	actions := map[string]awsjson.Action{
		"SendSSHPublicKey":  awsjson.Do(s.findUser, s.sendSSHPublicKey),
		"OpenTunnel":        awsjson.Do(s.findTunnel, open),
		"OpenSerialConsole": awsjson.Do(s.findConsole, open),
	}
	for name, action := range actions {
		actions[name] = func(ctx context.Context, r *awsjson.Request) (any, error) {
			out, err := action(ctx, r)
			return out, exceptionOf(err)
		}
	}
	return awsjson.New(c, awsjson.API{Model: m, Invalid: string(invalidArgs), Actions: actions})
}

// exceptionOf converts an error of the packages connect and compute.
func exceptionOf(err error) error {
	e, ok := errors.AsType[*errs.E](err)
	if !ok {
		return err
	}
	x := *e
	switch {
	case e.Kind == errs.NotFound:
		x.Reason = "EC2InstanceNotFoundException"
	case e.Reason == connect.NotRunning, e.Reason == connect.NoMetadata:
		x.Reason = "EC2InstanceStateInvalidException"
	case e.Reason == connect.NotReachable:
		x.Reason = "EC2InstanceUnavailableException"
	case e.Reason == connect.Simulated:
		x.Reason = "EC2InstanceTypeInvalidException"
	case e.Reason == connect.TooManySessions:
		x.Reason = "LimitExceededException"
	case e.Reason == connect.TooManyKeys:
		x.Reason = "ThrottlingException"
	}
	return &x
}

// permission describes the permission that a request requires.
type permission struct {
	action, instance string
	keys             ec2policy.Keys // condition keys of the request
}

// policyRequest returns the request for IAM, with the condition keys that the instance has now.
func (s *service) policyRequest(ctx context.Context, account string, p permission) (iam.Request, error) {
	instance := []ec2policy.Resource{{Type: "instance", ID: p.instance, Keys: ec2policy.Keys{}}}
	keys := instance[0].Keys
	maps.Copy(keys, p.keys)
	keys.Set("region", s.cfg.Region)
	err := s.resources.Describe(ctx, account, instance)
	return iam.Request{Action: p.action, Resource: s.resources.ARN(account, "instance", p.instance), Context: keys}, err
}

// call is a request with its instance.
type call struct {
	*awsjson.Request
	permission permission
	instance   *records.Instance
}

// find finds an instance of the caller's account, and requires a permission on it.
func (s *service) find(ctx context.Context, r *awsjson.Request, p permission) (call, error) {
	i, absent := s.guests.Instance(ctx, r.Who.AccountID, p.instance)
	if absent == nil && p.action == openTunnel {
		p.keys["ec2-instance-connect:privateipaddress"] = []string{i.PrivateIP}
	} else if err := ec2policy.StoreFailure(absent); absent != nil && err != nil {
		return call{}, err
	}
	q, err := s.policyRequest(ctx, r.Who.AccountID, p)
	if err != nil {
		return call{}, err
	}
	r.Require(q)
	return call{r, p, i}, absent
}

func (s *service) findUser(ctx context.Context, r *awsjson.Request, in *model.SendSSHPublicKeyRequest) (call, error) {
	if !s.userName.MatchString(in.InstanceOSUser) {
		return call{}, errs.New(errs.Invalid, invalidArgs, "InstanceOSUser is not a valid name of a user.")
	}
	return s.find(ctx, r, permission{r.Action, in.InstanceId, ec2policy.Keys{"ec2:osuser": {in.InstanceOSUser}}})
}

func (s *service) sendSSHPublicKey(
	ctx context.Context, c call, in *model.SendSSHPublicKeyRequest,
) (*model.SendSSHPublicKeyResponse, error) {
	i := c.instance
	if in.AvailabilityZone != "" && in.AvailabilityZone != i.Zone {
		return nil, errs.New(errs.Invalid, invalidArgs, "The instance '%s' is in the zone %s.", i.ID, i.Zone)
	}
	// The key is written out again, so that no option and no second line gets into authorized_keys.
	line, err := keypair.ParsePublicLine([]byte(in.SSHPublicKey), "")
	if err != nil {
		return nil, errs.New(errs.Invalid, invalidArgs, "SSHPublicKey is not a valid RSA or ED25519 public key.")
	}
	err = s.guests.SendKey(ctx, i, connect.Key{User: in.InstanceOSUser, OpenSSH: strings.TrimSpace(line)})
	return &model.SendSSHPublicKeyResponse{RequestId: &c.ID, Success: new(true)}, err
}

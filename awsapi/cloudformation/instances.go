package cloudformation

import (
	"context"
	"encoding/base64"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Without keys, cfn-init and cfn-signal send the instance's identity document and its signature. These never expire,
// and guests show them to other parties. So they count only in a connection from that very instance.

const (
	instanceScheme = "CFN_V1"
	// instanceRole is the role that AWS's audit shows for an instance itself. No role of IAM can have this name.
	instanceRole = "aws:ec2-instance"
)

func denied(message string) error { return errs.New(errs.Denied, iam.AccessDenied, "%s", message) }

// identifyInstance returns a principal for the audit log and for the policy of a VPC endpoint. IAM does not know it.
func (s *service) identifyInstance(ctx context.Context, from httpd.Origin, action, text string) (iam.Principal, error) {
	if action != "SignalResource" && action != "DescribeStackResource" {
		return iam.Principal{}, denied("An identity document is valid only for SignalResource and DescribeStackResource.")
	}
	first, second, _ := strings.Cut(text, ":")
	document, _ := base64.StdEncoding.DecodeString(first) // malformed input fails verification later
	signature, _ := base64.StdEncoding.DecodeString(second)
	account, id, err := s.env.IdentifyGuest(ctx, from.Addr, document, signature)
	if err != nil {
		return iam.Principal{}, err
	} else if id == "" {
		return iam.Principal{}, denied("An identity document is valid only with its signature, and only if its own " +
			"instance sends it to the endpoint that the metadata service has under services/endpoint.")
	}
	return iam.Principal{
		AccountID: account, RoleName: instanceRole, UserID: account + ":" + instanceRole + ":" + id,
		ARN: "arn:aws:sts::" + account + ":assumed-role/" + instanceRole + "/" + id,
	}, nil
}

// onStackOrOwn is like onStack, and also admits an instance to the stack that has launched it.
func onStackOrOwn[In any](ctx context.Context, c *call, in In) (*call, error) {
	if c.Who.RoleName != instanceRole {
		return onStack(ctx, c, in)
	}
	id := c.Who.ARN[strings.LastIndexByte(c.Who.ARN, '/')+1:]
	tagged, err := c.env.Instances.Tags(ctx, c.Account(), id)
	if err != nil {
		return nil, err
	}
	if c.stack, err = c.stacks.Find(ctx, c.Account(), c.Input().Get("StackName")); err != nil {
		return nil, err
	}
	if own, _ := tagged.Get("aws:cloudformation:stack-id"); c.stack == nil || c.stack.ARN != own {
		return nil, denied("Instance " + id + " is not allowed to call " + c.Action + " for this stack.")
	}
	keys := c.ConditionKeys(c.env.Region)
	keys["aws:principalaccount"] = []string{c.Account()}
	if p := c.Who.EndpointPolicy; p != nil && p.Document.Evaluate(&policy.Request{
		Principal: policy.Principal{AccountID: c.Account(), ARN: c.Who.ARN}, Action: "cloudformation:" + c.Action,
		Resource: c.stack.ARN, ResourceAccount: c.Account(), Context: keys,
	}) != policy.Allowed {
		return nil, denied("The policy of the VPC endpoint does not allow cloudformation:" + c.Action + ".")
	}
	c.RequireNothing()
	return c, nil
}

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

// Without access keys, cfn-init and cfn-signal authenticate with the signed instance identity document. The document
// never expires, and guests present it to third parties, so it is accepted only on a connection from the instance
// itself.

const (
	instanceScheme = "CFN_V1"
	// instanceRole is the role name that CloudTrail shows for an instance's own identity. No IAM role can have this
	// name.
	instanceRole = "aws:ec2-instance"
)

func denied(message string) error { return errs.New(errs.Denied, iam.AccessDenied, "%s", message) }

// identifyInstance authenticates an instance by its identity document. The returned principal does not exist in IAM; it
// is used for the audit log and for VPC endpoint policies.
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

// onStackOrOwn is like onStack, but also lets an instance access the stack that launched it.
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
	// The instance has no IAM policies; the checks above are its whole authorization.
	c.RequireNothing()
	return c, nil
}

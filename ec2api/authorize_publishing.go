package ec2api

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// publishImage is the permission to choose the images that public SSM parameters resolve to for all tenants.
const publishImage = "aureole:PublishImage"

func (s *Server) inOperatorAccount(c *Call) bool {
	_, root := s.iam.Root()
	return root.Principal.AccountID == c.Account()
}

// authorizePublishing returns an error if the call may change the value of a public parameter through one of its
// resources, and the caller may not publish.
func (s *Server) authorizePublishing(ctx context.Context, c *Call, r ec2policy.Resource) error {
	if r.Type != "image" || !s.inOperatorAccount(c) {
		return nil
	}
	affected := r.RequestTags
	switch c.Action {
	case "CreateTags", "DeleteTags", "ModifyImageAttribute", "ResetImageAttribute", "EnableImage", "DisableImage",
		"DeregisterImage", "RestoreImageFromRecycleBin":
		affected = slices.Concat(affected, r.Tags)
	}
	// An image is published by a tag whose key is the name of the public parameter.
	if !slices.ContainsFunc(affected, image.IsParameter) {
		return nil
	}
	if c.Origin.Guest {
		return queryerr.New(queryerr.UnauthorizedOperation, "A VPC endpoint does not serve %s.", publishImage)
	}
	// Exposed means that the request crossed an untrusted network without TLS.
	if c.Origin.Exposed {
		return queryerr.New(queryerr.UnauthorizedOperation, "%s %s", publishImage, httpd.NeedsTLS)
	}
	keys := c.ConditionKeys(s.cfg.Region)
	err := s.iam.Authorize(ctx, iam.Request{Principal: c.Who, Action: publishImage, Resource: "*", Context: keys})
	if err != nil {
		return &ec2policy.Denial{Action: publishImage, ARN: "*", Keys: keys, Err: err}
	}
	return nil
}

package iam

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
)

// IAM is global in AWS, so a stack in any region can create roles. Here, the secondary region of a shared account
// forwards such changes to the account's home, which remains the only writer. Both regions authorize the caller.
// Users, groups and identity providers are left out, so that no credential is ever created over the link.

// forwardable reports whether an action changes a role, an instance profile or a managed policy.
func forwardable(action string) bool {
	switch action {
	case "CreateRole", "UpdateRole", "UpdateRoleDescription", "DeleteRole", "UpdateAssumeRolePolicy",
		"PutRolePermissionsBoundary", "DeleteRolePermissionsBoundary", "PutRolePolicy", "DeleteRolePolicy",
		"AttachRolePolicy", "DetachRolePolicy", "TagRole", "UntagRole",
		"CreatePolicy", "DeletePolicy", "CreatePolicyVersion", "SetDefaultPolicyVersion", "DeletePolicyVersion",
		"TagPolicy", "UntagPolicy",
		"CreateInstanceProfile", "DeleteInstanceProfile", "AddRoleToInstanceProfile", "RemoveRoleFromInstanceProfile",
		"TagInstanceProfile", "UntagInstanceProfile":
		return true
	}
	return false
}

// homeRegion forwards changes to the home region of an account.
type homeRegion struct {
	awsapi.Forwarder[map[string]string]
	regions *region.Service
}

func newHomeRegion(env awsapi.Environment) *homeRegion {
	// Only the home accepts a call, so that two regions that both follow cannot pass it back and forth.
	accepts := func(account, action string) bool { return forwardable(action) && env.Regions.IsHome(account) }
	return &homeRegion{awsapi.NewForwarder[map[string]string](env, "iam", accepts), env.Regions}
}

// perform performs an authorized call in the home region, and fetches the change so that the caller can use it here.
func (h *homeRegion) perform(ctx context.Context, c *call, out any) error {
	input := c.Input().Params()
	delete(input, "DelegateAccount") // already applied to c.Who
	author := iam.Author{Principal: c.Who.Ref(), Keys: c.ConditionKeys("us-east-1")}
	err := h.Forward(ctx, author, c.Action, input, out)
	if errors.Is(err, region.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		return &queryerr.Error{Status: 503, Code: "ServiceUnavailable", Cause: err, Message: "The account's home " +
			`region is unavailable. Try again, or ask the operator to run "aureole region home" in this region.`}
	} else if err != nil {
		return err
	}
	_ = h.regions.CatchUp(ctx, c.Account()) // the change is made; after a failure, the background job fetches it
	return nil
}

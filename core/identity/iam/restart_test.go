package iam_test

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestAddedPoliciesAndLinkedRolesOutlastARestart(t *testing.T) {
	const aws = "arn:aws:iam::aws:policy/"
	ctx, c := t.Context(), newCloud()
	store := c.store(t)
	s := open(t, c.config(t, store))
	_, root := s.Root()
	account := root.Principal.AccountID
	user, key, err := s.CreateUser(ctx, "sam", iam.CreateUserOptions{AccountID: account})
	testutil.Must(t, err)
	sam, who := user.Holder(), testutil.MustGet(s.Secret(ctx, key.ID))(t).Principal
	testutil.Must(t, s.AttachPolicy(ctx, sam, aws+"PowerUserAccess"))
	noValues := strings.Replace(string(document("Deny", "*")), `"Action"`, `"Condition":{"Bool":{"a":[]}},"Action"`, 1)
	for what, err := range map[string]error{
		"attaching a new policy":   s.AttachPolicy(ctx, sam, aws+"SecurityAudit"),
		"a condition of no values": s.PutPolicy(ctx, sam, "p", []byte(noValues)),
		"a session with a new policy": second(s.Sessions.FederationToken(ctx, who, "guest", 900,
			iam.SessionOptions{PolicyARNs: []string{aws + "SecurityAudit"}}, nil)),
		"a new policy as a boundary": s.SetBoundary(ctx, sam, aws+"AmazonSSMFullAccess"),
		"adding a policy":            s.AddedPolicies.Put(ctx, "Added", "", document("Allow", "s3:*")),
		"a service-linked role":      second(s.LinkedRoles.Create(ctx, account, "spot.amazonaws.com", "", "")),
		"tags that differ in case": second(s.CreateInstanceProfile(ctx, account, "p",
			iam.Options{Tags: []iam.Tag{{Key: "a"}, {Key: "A"}}})),
	} {
		if err != nil {
			t.Errorf("%s failed: %v", what, err)
		}
	}

	// All of it is there after a restart.
	s = open(t, c.config(t, store))
	if added := s.AddedPolicies.List(ctx); len(added) != 1 || added[0].ARN != aws+"Added" {
		t.Errorf("after a restart the added policies are %v, want Added", added)
	}
	role := testutil.MustGet(s.Role(ctx, account, "AWSServiceRoleForEC2Spot"))(t)
	for service, want := range map[string]bool{"spot.amazonaws.com": true, "ec2.amazonaws.com": false} {
		_, err := s.AssumeServiceRole(ctx, iam.ServiceRole{
			Service: service, Account: account, Role: role.ARN, Session: "s",
		})
		if (err == nil) != want {
			t.Errorf("%s assumes the role of spot.amazonaws.com: got %v, want success to be %t", service, err, want)
		}
	}
	testutil.MustGet(s.LinkedRoles.Delete(ctx, role.Holder()))(t)
}

package server

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/dlm"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/lifecycle"
)

// openLifecycle runs the lifecycle policies, and lets the paired region copy snapshots and images. r must have all
// services.
func (s *Server) openLifecycle(r *awshttp.Router) {
	authorize := func(ctx context.Context, account string, c *snapshot.Claim) (iam.Principal, error) {
		return s.ec2.policy.AuthorizeCopy(s.actingAs(ctx, "ec2"), account, c)
	}
	s.ec2.compute.Snapshots.ServeCopies(authorize)
	s.ec2.compute.Images.ServeCopies(authorize)
	policies := lifecycle.NewService(lifecycle.Config{
		Region: s.cfg.Region, Tables: s.tables(), Records: s.ec2.compute.Records, IAM: s.identity.iam,
		Regions: s.identity.regions, EC2: dlm.CallEC2(r), Unreachable: s.host.calls.Unreachable,
	})
	s.background("lifecycle policies", func(ctx context.Context) {
		policies.Run(ctx, s.log.With("part", "dlm"), &s.controllers)
	})
}

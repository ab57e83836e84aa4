package iam

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
)

func (s *server) createServiceLinkedRole(
	ctx context.Context, c *call, in *model.CreateServiceLinkedRoleRequest,
) (*model.CreateServiceLinkedRoleResponse, error) {
	r, err := s.iam.LinkedRoles.Create(ctx, c.Account(), *in.AWSServiceName, val(in.CustomSuffix), val(in.Description))
	return &model.CreateServiceLinkedRoleResponse{Role: encodeNewRole(r)}, err
}

func (s *server) deleteServiceLinkedRole(
	ctx context.Context, c *call, _ *model.DeleteServiceLinkedRoleRequest,
) (*model.DeleteServiceLinkedRoleResponse, error) {
	task, err := s.iam.LinkedRoles.Delete(ctx, c.target)
	return &model.DeleteServiceLinkedRoleResponse{DeletionTaskId: &task}, err
}

// getServiceLinkedRoleDeletionStatus always reports success. Deletion is synchronous, and authorization has already
// checked that the task exists.
func (s *server) getServiceLinkedRoleDeletionStatus(
	context.Context, *call, *model.GetServiceLinkedRoleDeletionStatusRequest,
) (*model.GetServiceLinkedRoleDeletionStatusResponse, error) {
	return &model.GetServiceLinkedRoleDeletionStatusResponse{Status: new("SUCCEEDED")}, nil
}

package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (s *Server) attachNetworkInterface(
	ctx context.Context, c *Call, in *model.AttachNetworkInterfaceRequest,
) (*model.AttachNetworkInterfaceResult, error) {
	if err := ids.Require(ids.Instance, *in.InstanceId); err != nil {
		return nil, err
	}
	id, err := s.cfg.Compute.AttachInterface(ctx, c.Account(), *in.NetworkInterfaceId, *in.InstanceId, *in.DeviceIndex)
	return &model.AttachNetworkInterfaceResult{AttachmentId: &id, NetworkCardIndex: new(0)}, err
}

func (s *Server) detachNetworkInterface(
	ctx context.Context, c *Call, in *model.DetachNetworkInterfaceRequest,
) (*model.Done, error) {
	return &model.Done{}, s.cfg.Compute.DetachInterface(ctx, c.Account(), *in.AttachmentId, opt.Value(in.Force))
}

package ec2api

import (
	"context"
	"encoding/base64"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// getConsoleOutput returns the end of what an instance wrote to its serial console. With or without the parameter
// Latest, it returns the latest output.
func (s *Server) getConsoleOutput(
	ctx context.Context, c *Call, in *model.GetConsoleOutputRequest,
) (*model.GetConsoleOutputResult, error) {
	id := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	out, err := s.cfg.Compute.ConsoleOutput(ctx, c.Account(), id)
	if err != nil {
		return nil, err
	}
	return &model.GetConsoleOutputResult{
		InstanceId: new(id), Output: opt.NonZero(base64.StdEncoding.EncodeToString(out.Output)),
		Timestamp: new(out.Time),
	}, nil
}

func (s *Server) getConsoleScreenshot(
	ctx context.Context, c *Call, in *model.GetConsoleScreenshotRequest,
) (*model.GetConsoleScreenshotResult, error) {
	id := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	// Waking the display affects the guest, so a dry run must not do it.
	picture, err := s.cfg.Compute.Screenshot(ctx, c.Account(), id, opt.Value(in.WakeUp) && !opt.Value(in.DryRun))
	return &model.GetConsoleScreenshotResult{
		InstanceId: &id, ImageData: new(base64.StdEncoding.EncodeToString(picture)),
	}, err
}

// getPasswordData returns an empty password. Only agents in Windows guests create one.
func (s *Server) getPasswordData(
	ctx context.Context, c *Call, in *model.GetPasswordDataRequest,
) (*model.GetPasswordDataResult, error) {
	id := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	i, err := s.cfg.Compute.Instance(ctx, c.Account(), id)
	if err != nil {
		return nil, err
	}
	return &model.GetPasswordDataResult{
		InstanceId: new(id), PasswordData: new(""), Timestamp: new(records.Time(i.Launched)),
	}, nil
}

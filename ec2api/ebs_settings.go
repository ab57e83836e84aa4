package ec2api

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

const unblocked = "unblocked"

// getEbsEncryptionByDefault returns whether all new volumes are encrypted.
func (s *Server) getEbsEncryptionByDefault(
	ctx context.Context, c *Call, _ *model.GetEbsEncryptionByDefaultRequest,
) (*model.GetEbsEncryptionByDefaultResult, error) {
	all, err := s.cfg.Compute.Settings(ctx, c.Account())
	return &model.GetEbsEncryptionByDefaultResult{EbsEncryptionByDefault: &all.Encrypt}, err
}

// enableEbsEncryptionByDefault turns on encryption for all new volumes and copies of snapshots.
func (s *Server) enableEbsEncryptionByDefault(
	ctx context.Context, c *Call, _ *model.EnableEbsEncryptionByDefaultRequest,
) (*model.EnableEbsEncryptionByDefaultResult, error) {
	err := s.cfg.Compute.ChangeSettings(ctx, c.Account(), func(all *records.Settings) { all.Encrypt = true })
	return &model.EnableEbsEncryptionByDefaultResult{EbsEncryptionByDefault: new(true)}, err
}

// disableEbsEncryptionByDefault leaves encryption to each request.
func (s *Server) disableEbsEncryptionByDefault(
	ctx context.Context, c *Call, _ *model.DisableEbsEncryptionByDefaultRequest,
) (*model.DisableEbsEncryptionByDefaultResult, error) {
	err := s.cfg.Compute.ChangeSettings(ctx, c.Account(), func(all *records.Settings) { all.Encrypt = false })
	return &model.DisableEbsEncryptionByDefaultResult{EbsEncryptionByDefault: new(false)}, err
}

// getEbsDefaultKmsKeyID returns the account's default KMS key for EBS encryption.
func (s *Server) getEbsDefaultKmsKeyID(
	ctx context.Context, c *Call, _ *model.GetEbsDefaultKmsKeyIdRequest,
) (*model.GetEbsDefaultKmsKeyIdResult, error) {
	all, err := s.cfg.Compute.Settings(ctx, c.Account())
	return &model.GetEbsDefaultKmsKeyIdResult{KmsKeyId: new(cmp.Or(all.Key, volumekey.DefaultKey))}, err
}

// modifyEbsDefaultKmsKeyID sets the account's default KMS key for EBS encryption.
func (s *Server) modifyEbsDefaultKmsKeyID(
	ctx context.Context, c *Call, in *model.ModifyEbsDefaultKmsKeyIdRequest,
) (*model.ModifyEbsDefaultKmsKeyIdResult, error) {
	arn, err := s.cfg.Compute.SetDefaultKey(ctx, c.Who, opt.Value(in.KmsKeyId))
	return &model.ModifyEbsDefaultKmsKeyIdResult{KmsKeyId: &arn}, err
}

// resetEbsDefaultKmsKeyID resets the default key to the AWS managed key.
func (s *Server) resetEbsDefaultKmsKeyID(
	ctx context.Context, c *Call, _ *model.ResetEbsDefaultKmsKeyIdRequest,
) (*model.ResetEbsDefaultKmsKeyIdResult, error) {
	err := s.cfg.Compute.ChangeSettings(ctx, c.Account(), func(all *records.Settings) { all.Key = "" })
	return &model.ResetEbsDefaultKmsKeyIdResult{KmsKeyId: new(volumekey.DefaultKey)}, err
}

// getSnapshotBlockPublicAccessState returns whether snapshots can be public.
func (s *Server) getSnapshotBlockPublicAccessState(
	ctx context.Context, c *Call, _ *model.GetSnapshotBlockPublicAccessStateRequest,
) (*model.GetSnapshotBlockPublicAccessStateResult, error) {
	all, err := s.cfg.Compute.Settings(ctx, c.Account())
	return &model.GetSnapshotBlockPublicAccessStateResult{
		State: new(cmp.Or(all.BlockSnapshots, unblocked)), ManagedBy: new("account"),
	}, err
}

// enableSnapshotBlockPublicAccess blocks new public sharing of snapshots, or all public sharing.
func (s *Server) enableSnapshotBlockPublicAccess(
	ctx context.Context, c *Call, in *model.EnableSnapshotBlockPublicAccessRequest,
) (*model.EnableSnapshotBlockPublicAccessResult, error) {
	if opt.Value(in.State) == unblocked {
		return nil, queryerr.Value("state", unblocked)
	}
	err := s.cfg.Compute.ChangeSettings(ctx, c.Account(), func(all *records.Settings) {
		all.BlockSnapshots = opt.Value(in.State)
	})
	return &model.EnableSnapshotBlockPublicAccessResult{State: in.State}, err
}

// disableSnapshotBlockPublicAccess allows public snapshots.
func (s *Server) disableSnapshotBlockPublicAccess(
	ctx context.Context, c *Call, _ *model.DisableSnapshotBlockPublicAccessRequest,
) (*model.DisableSnapshotBlockPublicAccessResult, error) {
	err := s.cfg.Compute.ChangeSettings(ctx, c.Account(), func(all *records.Settings) { all.BlockSnapshots = "" })
	return &model.DisableSnapshotBlockPublicAccessResult{State: new(unblocked)}, err
}

// getImageBlockPublicAccessState returns whether images can be made public.
func (s *Server) getImageBlockPublicAccessState(
	ctx context.Context, c *Call, _ *model.GetImageBlockPublicAccessStateRequest,
) (*model.GetImageBlockPublicAccessStateResult, error) {
	all, err := s.cfg.Compute.Settings(ctx, c.Account())
	state := unblocked
	if all.BlockImages {
		state = "block-new-sharing"
	}
	return &model.GetImageBlockPublicAccessStateResult{
		ImageBlockPublicAccessState: &state, ManagedBy: new("account"),
	}, err
}

// enableImageBlockPublicAccess keeps images from becoming public.
func (s *Server) enableImageBlockPublicAccess(
	ctx context.Context, c *Call, in *model.EnableImageBlockPublicAccessRequest,
) (*model.EnableImageBlockPublicAccessResult, error) {
	err := s.cfg.Compute.ChangeSettings(ctx, c.Account(), func(all *records.Settings) { all.BlockImages = true })
	return &model.EnableImageBlockPublicAccessResult{ImageBlockPublicAccessState: in.ImageBlockPublicAccessState}, err
}

// disableImageBlockPublicAccess allows public images.
func (s *Server) disableImageBlockPublicAccess(
	ctx context.Context, c *Call, _ *model.DisableImageBlockPublicAccessRequest,
) (*model.DisableImageBlockPublicAccessResult, error) {
	err := s.cfg.Compute.ChangeSettings(ctx, c.Account(), func(all *records.Settings) { all.BlockImages = false })
	return &model.DisableImageBlockPublicAccessResult{ImageBlockPublicAccessState: new(unblocked)}, err
}

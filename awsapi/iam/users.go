package iam

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) createUser(
	ctx context.Context, c *call, in *model.CreateUserRequest,
) (*model.CreateUserResponse, error) {
	o := decodeOptions(in.Path, in.Tags, in.PermissionsBoundary)
	u, _, err := s.iam.CreateUser(ctx, *in.UserName,
		iam.CreateUserOptions{AccountID: c.Account(), NoAccessKey: true, Options: o})
	return &model.CreateUserResponse{User: encodeWholeUser(u)}, err
}

func (s *server) getUser(ctx context.Context, c *call, _ *model.GetUserRequest) (*model.GetUserResponse, error) {
	u, err := s.iam.User(ctx, c.Account(), c.target.Name)
	return &model.GetUserResponse{User: encodeWholeUser(u)}, err
}

func (s *server) listUsers(ctx context.Context, c *call, _ *model.ListUsersRequest) (*model.ListUsersResponse, error) {
	all, err := s.iam.ListUsers(ctx, c.Account())
	// Owner marks the root user, which is not an IAM user.
	all = slices.DeleteFunc(all, func(u iam.User) bool { return u.Owner })
	out := new(model.ListUsersResponse)
	out.Users, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName, encodeUser)
	return out, err
}

func (s *server) deleteUser(ctx context.Context, c *call, _ *model.DeleteUserRequest) (*noResult, error) {
	return nil, s.iam.Delete(ctx, c.target)
}

func (s *server) updateUser(ctx context.Context, c *call, in *model.UpdateUserRequest) (*noResult, error) {
	return nil, c.rename(ctx, in.NewUserName, in.NewPath)
}

func decodeOptions(path *string, tags []model.Tag, boundary *string) iam.Options {
	return iam.Options{Path: val(path), Tags: decodeTags(tags), Boundary: val(boundary)}
}

func encodeUser(u iam.User) model.User {
	if u.Owner { // like AWS, without a name
		return model.User{UserId: &u.Account.ID, Arn: &u.ARN, CreateDate: &u.Created}
	}
	return model.User{
		Path: &u.Path, UserName: &u.Name, UserId: &u.ID, Arn: &u.ARN, CreateDate: &u.Created,
		PasswordLastUsed: opt.NonZero(u.PasswordUsed),
	}
}

// encodeWholeUser encodes a user, including the fields that user listings omit.
func encodeWholeUser(u iam.User) *model.User {
	out := encodeUser(u)
	out.Tags, out.PermissionsBoundary = encodeTags(u.Tags), encodeBoundary(u.Boundary)
	return &out
}

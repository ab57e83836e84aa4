package iam

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) createGroup(
	ctx context.Context, c *call, in *model.CreateGroupRequest,
) (*model.CreateGroupResponse, error) {
	g, err := s.iam.CreateGroup(ctx, c.Account(), *in.GroupName, val(in.Path))
	return &model.CreateGroupResponse{Group: new(encodeGroup(g))}, err
}

func (s *server) getGroup(ctx context.Context, c *call, _ *model.GetGroupRequest) (*model.GetGroupResponse, error) {
	all, err := s.iam.ListUsers(ctx, c.Account())
	all = slices.DeleteFunc(all, func(u iam.User) bool { return !slices.Contains(u.Groups, c.target.Name) })
	out := &model.GetGroupResponse{Group: new(encodeGroup(iam.Group{Entity: c.entity}))}
	out.Users, out.IsTruncated, out.Marker = page(c, all, byName, encodeUser)
	return out, err
}

func (s *server) listGroups(
	ctx context.Context, c *call, _ *model.ListGroupsRequest,
) (*model.ListGroupsResponse, error) {
	all, err := s.iam.ListGroups(ctx, c.Account())
	out := new(model.ListGroupsResponse)
	out.Groups, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName, encodeGroup)
	return out, err
}

func (s *server) deleteGroup(ctx context.Context, c *call, _ *model.DeleteGroupRequest) (*noResult, error) {
	return nil, s.iam.Delete(ctx, c.target)
}

func (s *server) addUserToGroup(ctx context.Context, c *call, in *model.AddUserToGroupRequest) (*noResult, error) {
	return nil, s.iam.AddToGroup(ctx, c.Account(), c.target.Name, *in.UserName)
}

func (s *server) removeUserFromGroup(
	ctx context.Context, c *call, in *model.RemoveUserFromGroupRequest,
) (*noResult, error) {
	return nil, s.iam.RemoveFromGroup(ctx, c.Account(), c.target.Name, *in.UserName)
}

func (s *server) listGroupsForUser(
	ctx context.Context, c *call, _ *model.ListGroupsForUserRequest,
) (*model.ListGroupsForUserResponse, error) {
	all, err := s.iam.ListGroups(ctx, c.Account())
	all = slices.DeleteFunc(all, func(g iam.Group) bool { return !slices.Contains(g.Members, c.target.Name) })
	out := new(model.ListGroupsForUserResponse)
	out.Groups, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName, encodeGroup)
	return out, err
}

func (s *server) updateGroup(ctx context.Context, c *call, in *model.UpdateGroupRequest) (*noResult, error) {
	return nil, c.rename(ctx, in.NewGroupName, in.NewPath)
}

func encodeGroup(g iam.Group) model.Group {
	return model.Group{Path: &g.Path, GroupName: &g.Name, GroupId: &g.ID, Arn: &g.ARN, CreateDate: &g.Created}
}

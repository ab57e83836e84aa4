package iam

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func decodeTags(tags []model.Tag) []iam.Tag {
	return opt.Map(tags, func(t model.Tag) iam.Tag { return iam.Tag{Key: *t.Key, Value: *t.Value} })
}

// encodeTags returns nil if there are no tags.
func encodeTags(tags []iam.Tag) []model.Tag {
	return append([]model.Tag(nil), opt.Map(tags, encodeTag)...)
}

func encodeTag(t iam.Tag) model.Tag { return model.Tag{Key: &t.Key, Value: &t.Value} }

// listTags lists the tags of an entity of any kind. The results of these actions have the same members.
func listTags[In any](_ context.Context, c *call, _ *In) (*model.ListUserTagsResponse, error) {
	// A key may be too long for a marker, so the marker holds its prefix and its hash.
	key := func(t iam.Tag) string { return fmt.Sprintf("%.48s\x00%.8x", t.Key, sha256.Sum256([]byte(t.Key))) }
	out := new(model.ListUserTagsResponse)
	out.Tags, out.IsTruncated, out.Marker = page(c, c.entity.Tags, key, encodeTag)
	return out, nil
}

func (s *server) tagUser(ctx context.Context, c *call, in *model.TagUserRequest) (*noResult, error) {
	return nil, s.iam.Tag(ctx, c.target, decodeTags(in.Tags))
}

func (s *server) untagUser(ctx context.Context, c *call, in *model.UntagUserRequest) (*noResult, error) {
	return nil, s.iam.Untag(ctx, c.target, in.TagKeys)
}

func (s *server) tagRole(ctx context.Context, c *call, in *model.TagRoleRequest) (*noResult, error) {
	return nil, s.iam.Tag(ctx, c.target, decodeTags(in.Tags))
}

func (s *server) untagRole(ctx context.Context, c *call, in *model.UntagRoleRequest) (*noResult, error) {
	return nil, s.iam.Untag(ctx, c.target, in.TagKeys)
}

func (s *server) tagPolicy(ctx context.Context, c *call, in *model.TagPolicyRequest) (*noResult, error) {
	return nil, s.iam.Tag(ctx, c.target, decodeTags(in.Tags))
}

func (s *server) untagPolicy(ctx context.Context, c *call, in *model.UntagPolicyRequest) (*noResult, error) {
	return nil, s.iam.Untag(ctx, c.target, in.TagKeys)
}

func (s *server) tagInstanceProfile(
	ctx context.Context, c *call, in *model.TagInstanceProfileRequest,
) (*noResult, error) {
	return nil, s.iam.Tag(ctx, c.target, decodeTags(in.Tags))
}

func (s *server) untagInstanceProfile(
	ctx context.Context, c *call, in *model.UntagInstanceProfileRequest,
) (*noResult, error) {
	return nil, s.iam.Untag(ctx, c.target, in.TagKeys)
}

func (s *server) tagOpenIDConnectProvider(
	ctx context.Context, c *call, in *model.TagOpenIDConnectProviderRequest,
) (*noResult, error) {
	return nil, s.iam.Tag(ctx, c.target, decodeTags(in.Tags))
}

func (s *server) untagOpenIDConnectProvider(
	ctx context.Context, c *call, in *model.UntagOpenIDConnectProviderRequest,
) (*noResult, error) {
	return nil, s.iam.Untag(ctx, c.target, in.TagKeys)
}

func (s *server) tagServerCertificate(
	ctx context.Context, c *call, in *model.TagServerCertificateRequest,
) (*noResult, error) {
	return nil, s.iam.Tag(ctx, c.target, decodeTags(in.Tags))
}

func (s *server) untagServerCertificate(
	ctx context.Context, c *call, in *model.UntagServerCertificateRequest,
) (*noResult, error) {
	return nil, s.iam.Untag(ctx, c.target, in.TagKeys)
}

// tagAction translates a Resource Groups Tagging API change into an action of this service and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	kind, _, _ := strings.Cut(change.Resource.Resource, "/")
	title := map[string]string{
		"user": "User", "role": "Role", "policy": "Policy", "instance-profile": "InstanceProfile",
		"oidc-provider": "OpenIDConnectProvider", "server-certificate": "ServerCertificate", "mfa": "MFADevice",
	}[kind]
	p := change.Params("Tags.member", "TagKeys.member.%d")
	switch kind {
	case "policy", "oidc-provider":
		p[title+"Arn"] = change.Resource.String()
	case "mfa":
		p["SerialNumber"] = change.Resource.String()
	case "user", "role", "instance-profile", "server-certificate":
		p[title+"Name"] = path.Base(change.Resource.Resource)
	default:
		return "", nil
	}
	return change.Choose("Tag", "Untag") + title, p
}

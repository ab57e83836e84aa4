package iam

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
)

func (s *server) createOpenIDConnectProvider(
	ctx context.Context, c *call, in *model.CreateOpenIDConnectProviderRequest,
) (*model.CreateOpenIDConnectProviderResponse, error) {
	// Local allows a provider at a non-public address, which only a root user may create.
	p, err := s.iam.CreateProvider(ctx, c.Account(), oidc.Provider{
		URL: *in.Url, ClientIDs: in.ClientIDList, Thumbprints: in.ThumbprintList, Local: c.Who.Root,
	}, decodeTags(in.Tags))
	return &model.CreateOpenIDConnectProviderResponse{OpenIDConnectProviderArn: &p.ARN, Tags: encodeTags(p.Tags)}, err
}

func (s *server) getOpenIDConnectProvider(
	ctx context.Context, c *call, _ *model.GetOpenIDConnectProviderRequest,
) (*model.GetOpenIDConnectProviderResponse, error) {
	p, err := s.iam.Provider(ctx, c.target)
	return &model.GetOpenIDConnectProviderResponse{
		Url: new(strings.TrimPrefix(p.URL, "https://")), ClientIDList: opt.Map(p.ClientIDs, same),
		ThumbprintList: opt.Map(p.Thumbprints, same), CreateDate: &p.Created, Tags: opt.Map(p.Tags, encodeTag),
	}, err
}

func (s *server) listOpenIDConnectProviders(
	ctx context.Context, c *call, _ *model.ListOpenIDConnectProvidersRequest,
) (*model.ListOpenIDConnectProvidersResponse, error) {
	encode := func(p iam.Entity) model.OpenIDConnectProviderListEntry {
		return model.OpenIDConnectProviderListEntry{Arn: &p.ARN}
	}
	return &model.ListOpenIDConnectProvidersResponse{
		OpenIDConnectProviderList: opt.Map(c.entities(ctx, iam.KindProvider), encode),
	}, nil
}

func (s *server) addClientIDToOpenIDConnectProvider(
	ctx context.Context, c *call, in *model.AddClientIDToOpenIDConnectProviderRequest,
) (*noResult, error) {
	return nil, s.iam.SetClientID(ctx, c.target, *in.ClientID, true)
}

func (s *server) removeClientIDFromOpenIDConnectProvider(
	ctx context.Context, c *call, in *model.RemoveClientIDFromOpenIDConnectProviderRequest,
) (*noResult, error) {
	return nil, s.iam.SetClientID(ctx, c.target, *in.ClientID, false)
}

func (s *server) updateOpenIDConnectProviderThumbprint(
	ctx context.Context, c *call, in *model.UpdateOpenIDConnectProviderThumbprintRequest,
) (*noResult, error) {
	return nil, s.iam.SetThumbprints(ctx, c.target, in.ThumbprintList)
}

func (s *server) deleteOpenIDConnectProvider(
	ctx context.Context, c *call, _ *model.DeleteOpenIDConnectProviderRequest,
) (*noResult, error) {
	return nil, s.iam.Delete(ctx, c.target)
}

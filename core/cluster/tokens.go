package cluster

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
)

// AllTokens represents every token in RevokeTokens.
const AllTokens = "all"

// Tokens returns the unexpired join tokens, oldest first.
func (n *Node) Tokens(ctx context.Context) ([]membership.TokenInfo, error) {
	r, err := membership.ReadRoster(ctx, n.store.KV)
	if err != nil {
		return nil, controlstore.Failed("admin.cluster", err)
	}
	return r.Tokens(), nil
}

// RevokeTokens revokes the join token with the given ID, or AllTokens, and returns the revoked tokens. Nodes that have
// joined with these tokens stay in the cluster.
func (n *Node) RevokeTokens(ctx context.Context, id string) (revoked []membership.TokenInfo, err error) {
	err = membership.ChangeRoster(ctx, n.store.KV, func(r *membership.Roster) error {
		revoked = slices.DeleteFunc(r.Tokens(), func(t membership.TokenInfo) bool {
			return id != AllTokens && t.ID != id
		})
		if len(revoked) == 0 && id != AllTokens {
			return errs.New(errs.NotFound, "", "there is no such token, or it has expired")
		}
		r.RevokeToken(id)
		if id == AllTokens {
			r.Invitations = nil
		}
		return nil
	})
	return revoked, controlstore.Failed("admin.cluster", err)
}

package adminapi

import (
	"context"
	"net/http"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// MFAUser identifies an IAM or root user. If AccountID is empty, Name must be unique across all accounts.
type MFAUser struct {
	Name      string `json:"name"`
	AccountID string `json:"account,omitempty"`
}

// MFAReset specifies whose MFA devices were deleted.
type MFAReset struct {
	ARN     string   `json:"arn"`
	Deleted []string `json:"deleted"` // serial numbers
}

func (h *handler) resetMFA(r *http.Request) (any, error) {
	var u MFAUser
	if err := readJSON(r, &u); err != nil {
		return nil, err
	}
	of, serials, err := h.IAM.MFA.Reset(r.Context(), iam.Holder{Kind: iam.KindUser, Account: u.AccountID, Name: u.Name})
	return MFAReset{of.ARN, append([]string{}, serials...)}, err
}

// ResetMFA deletes the MFA devices of a user, and revokes the user's sessions.
func (c *Client) ResetMFA(ctx context.Context, u MFAUser) (done MFAReset, err error) {
	return done, c.call(ctx, http.MethodPost, "mfa/reset", u, &done)
}

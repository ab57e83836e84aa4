package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
)

// Account is an account.
type Account struct {
	ID     string `json:"id"`
	Name   string `json:"name,omitempty"`
	Email  string `json:"email,omitempty"`
	Closed bool   `json:"closed"`

	CanonicalID string `json:"canonicalId,omitempty"`
	Root        *User  `json:"root,omitempty"` // nil if it was deleted
}

func (h *handler) createAccount(r *http.Request) (any, error) {
	ctx := r.Context()
	var n NewUser
	if err := readJSON(r, &n); err != nil {
		return nil, err
	}
	if _, err := h.IAM.Account(ctx, n.AccountID); err == nil {
		return nil, errs.New(errs.Exists, "", "The account %s already exists.", n.AccountID)
	}
	u, key, err := h.IAM.CreateUser(ctx, n.Name, iam.CreateUserOptions{
		AccountID: n.AccountID, AccessKeyID: n.AccessKeyID, Secret: iam.NewSecret(n.SecretAccessKey),
		DisplayName: n.DisplayName, Email: n.Email,
	})
	made := accountRoot(u)
	made.AccessKeyID, made.SecretAccessKey = key.ID, key.Secret.Reveal()
	return made, err
}

func accountRoot(u iam.User) User {
	return User{
		Name: u.Name, ID: u.ID, ARN: u.ARN, AccountID: u.Account.ID, CanonicalID: u.Account.CanonicalID,
		DisplayName: u.Account.DisplayName, Created: u.Created.UTC(), AccessKeyIDs: u.AccessKeys,
	}
}

// accountID returns the id of an existing account. "" means the root's.
func (h *handler) accountID(ctx context.Context, id string) (string, error) {
	if id == "" {
		_, cred := h.IAM.Root()
		return cred.Principal.AccountID, nil
	}
	a, err := h.IAM.Account(ctx, id)
	return a.ID, err
}

func (h *handler) deleteRoot(r *http.Request) (any, error) {
	return nil, h.IAM.DeleteRoot(r.Context(), r.PathValue("id"))
}

func (h *handler) listAccounts(r *http.Request) (any, error) {
	ctx := r.Context()
	var all []Account
	for _, a := range h.IAM.Accounts(ctx) {
		shown := Account{ID: a.ID, Name: a.DisplayName, Email: a.Email, Closed: a.Closed, CanonicalID: a.CanonicalID}
		if u, err := h.IAM.User(ctx, a.ID, "arn:aws:iam::"+a.ID+":root"); err == nil {
			shown.Root = new(accountRoot(u))
		}
		all = append(all, shown)
	}
	return all, nil
}

func (h *handler) setAccountClosed(r *http.Request) (any, error) {
	a := Account{ID: r.PathValue("id")}
	if err := readJSON(r, &a.Closed); err != nil {
		return nil, err
	}
	return a, h.IAM.SetClosed(r.Context(), a.ID, a.Closed)
}

// CreateAccount creates an account, its root and an access key.
func (c *Client) CreateAccount(ctx context.Context, root NewUser) (u User, err error) {
	return u, c.call(ctx, http.MethodPost, "accounts", root, &u)
}

// ListAccounts returns all accounts.
func (c *Client) ListAccounts(ctx context.Context) (all []Account, err error) {
	return all, c.call(ctx, http.MethodGet, "accounts", nil, &all)
}

// SetAccountClosed closes an account or opens it again.
func (c *Client) SetAccountClosed(ctx context.Context, id string, closed bool) (a Account, err error) {
	return a, c.call(ctx, http.MethodPut, "accounts/"+url.PathEscape(id)+"/closed", closed, &a)
}

// AccountMirror says whether the new volumes of an account are mirrored.
type AccountMirror struct {
	ID     string `json:"id"`
	Mirror bool   `json:"mirror"`
}

func (h *handler) setAccountMirror(r *http.Request) (any, error) {
	a := AccountMirror{ID: r.PathValue("id")}
	if err := readJSON(r, &a.Mirror); err != nil {
		return nil, err
	}
	if _, err := h.IAM.Account(r.Context(), a.ID); err != nil {
		return nil, err
	}
	return a, h.Compute.ChangeSettings(r.Context(), a.ID, func(all *records.Settings) { all.Mirror = a.Mirror })
}

// SetAccountMirror says whether the new volumes of an account are mirrored.
func (c *Client) SetAccountMirror(ctx context.Context, id string, on bool) (a AccountMirror, err error) {
	return a, c.call(ctx, http.MethodPut, "accounts/"+url.PathEscape(id)+"/mirror", on, &a)
}

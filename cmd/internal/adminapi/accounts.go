package adminapi

import (
	"context"
	"net/http"
	"net/url"
)

// AccountBackend is the part of Backend for accounts and their roots, which are no users to IAM.
type AccountBackend interface {
	CreateAccount(ctx context.Context, root NewUser) (User, error)
	DeleteRoot(ctx context.Context, account string) error
	ListAccounts(ctx context.Context) []Account
	SetAccountClosed(ctx context.Context, id string, closed bool) error
	SetAccountMirror(ctx context.Context, id string, on bool) error
}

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
	var root NewUser
	if err := readJSON(r, &root); err != nil {
		return nil, err
	}
	return h.Backend.CreateAccount(r.Context(), root)
}

func (h *handler) deleteRoot(r *http.Request) (any, error) {
	return nil, h.Backend.DeleteRoot(r.Context(), r.PathValue("id"))
}

func (h *handler) listAccounts(r *http.Request) (any, error) {
	return h.Backend.ListAccounts(r.Context()), nil
}

func (h *handler) setAccountClosed(r *http.Request) (any, error) {
	a := Account{ID: r.PathValue("id")}
	if err := readJSON(r, &a.Closed); err != nil {
		return nil, err
	}
	return a, h.Backend.SetAccountClosed(r.Context(), a.ID, a.Closed)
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
	return a, h.Backend.SetAccountMirror(r.Context(), a.ID, a.Mirror)
}

// SetAccountMirror says whether the new volumes of an account are mirrored.
func (c *Client) SetAccountMirror(ctx context.Context, id string, on bool) (a AccountMirror, err error) {
	return a, c.call(ctx, http.MethodPut, "accounts/"+url.PathEscape(id)+"/mirror", on, &a)
}

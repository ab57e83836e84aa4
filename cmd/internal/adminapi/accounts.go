package adminapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Account is an account.
type Account struct {
	ID     string `json:"id"`
	Name   string `json:"name,omitempty"`
	Email  string `json:"email,omitempty"`
	Closed bool   `json:"closed"`

	CanonicalID string `json:"canonicalId,omitempty"`
	Root        *Root  `json:"root,omitempty"` // nil if it was deleted
}

// NewAccount describes an account and its root. Empty ids and keys are generated.
type NewAccount struct {
	Name            string `json:"name"` // name of the root
	AccountID       string `json:"account,omitempty"`
	AccessKeyID     string `json:"accessKey,omitempty"`
	SecretAccessKey string `json:"secretKey,omitempty"`
	DisplayName     string `json:"displayName,omitempty"`
	Email           string `json:"email,omitempty"`
}

// Root is the root user of an account. AccessKeyID and SecretAccessKey are set only in the response to its creation.
type Root struct {
	Name            string    `json:"name"`
	ID              string    `json:"id"`
	ARN             string    `json:"arn"`
	AccountID       string    `json:"account"`
	CanonicalID     string    `json:"canonicalId,omitempty"`
	DisplayName     string    `json:"displayName,omitempty"` // display name of the account
	Created         time.Time `json:"created"`
	AccessKeyIDs    []string  `json:"accessKeys,omitempty"`
	AccessKeyID     string    `json:"accessKey,omitempty"`
	SecretAccessKey string    `json:"secretKey,omitempty"`
}

func (h *handler) createAccount(r *http.Request) (any, error) {
	ctx := r.Context()
	var n NewAccount
	if err := readJSON(r, &n); err != nil {
		return nil, err
	}
	// CreateUser below also creates the account, so first rule out an existing one.
	if _, err := h.IAM.Account(ctx, n.AccountID); err == nil {
		return nil, errs.New(errs.Exists, "",
			"The account %s already exists; to add a user to it, run aws iam create-user.",
			n.AccountID)
	} else if errors.Is(err, iam.ErrUnreadable) {
		return nil, err
	}
	if err := h.checkNoPublisher(ctx, n.AccountID); err != nil {
		return nil, err
	}
	u, key, err := h.IAM.CreateUser(ctx, n.Name, iam.CreateUserOptions{
		AccountID: n.AccountID, AccessKeyID: n.AccessKeyID, Secret: iam.NewSecret(n.SecretAccessKey),
		DisplayName: n.DisplayName, Email: n.Email,
	})
	made := accountRoot(u)
	made.AccessKeyID, made.SecretAccessKey = key.ID, key.Secret.Reveal()
	return made, err
}

func accountRoot(u iam.User) Root {
	return Root{
		Name: u.Name, ID: u.ID, ARN: u.ARN, AccountID: u.Account.ID, CanonicalID: u.Account.CanonicalID,
		DisplayName: u.Account.DisplayName, Created: u.Created.UTC(), AccessKeyIDs: u.AccessKeys,
	}
}

// accountID returns the id of an existing account. An empty id means the account of the server's root.
func (h *handler) accountID(ctx context.Context, id string) (string, error) {
	if id == "" {
		_, cred := h.IAM.Root()
		return cred.Principal.AccountID, nil
	}
	a, err := h.IAM.Account(ctx, id)
	if errs.KindOf(err) == errs.NotFound {
		err = errs.New(errs.NotFound, iam.NoSuchEntity,
			"There is no account with the id %q. Give the 12-digit id from aureole admin account list.", errs.Clip(id))
	}
	return a.ID, err
}

func (h *handler) deleteRoot(r *http.Request) (any, error) {
	return nil, h.IAM.DeleteRoot(r.Context(), r.PathValue("id"))
}

func (h *handler) listAccounts(r *http.Request) (any, error) {
	ctx := r.Context()
	var all []Account
	for a, err := range h.IAM.Accounts(ctx, "") {
		if err != nil {
			return nil, err
		}
		shown := Account{ID: a.ID, Name: a.DisplayName, Email: a.Email, Closed: a.Closed, CanonicalID: a.CanonicalID}
		if u, err := h.IAM.Owner(ctx, a); err == nil {
			shown.Root = new(accountRoot(u))
		} else if errors.Is(err, iam.ErrUnreadable) {
			return nil, err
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
	if _, err := h.accountID(r.Context(), a.ID); err != nil {
		return nil, err
	}
	return a, h.IAM.SetClosed(r.Context(), a.ID, a.Closed)
}

// CreateAccount creates an account, its root and an access key.
func (c *Client) CreateAccount(ctx context.Context, root NewAccount) (u Root, err error) {
	return u, c.call(ctx, http.MethodPost, "accounts", root, &u)
}

// ListAccounts returns all accounts.
func (c *Client) ListAccounts(ctx context.Context) (all []Account, err error) {
	return all, c.call(ctx, http.MethodGet, "accounts", nil, &all)
}

// DeleteRoot deletes the root user of an account with its access keys. account may be empty.
func (c *Client) DeleteRoot(ctx context.Context, account, name string) error {
	root, err := c.rootNamed(ctx, account, name)
	if err != nil {
		return err
	}
	return c.call(ctx, http.MethodDelete, "accounts/"+root.AccountID+"/root", nil, nil)
}

// SetAccountClosed closes or reopens an account.
func (c *Client) SetAccountClosed(ctx context.Context, id string, closed bool) (a Account, err error) {
	return a, c.call(ctx, http.MethodPut, "accounts/"+url.PathEscape(id)+"/closed", closed, &a)
}

// AccountMirror indicates whether the new volumes of an account are mirrored.
type AccountMirror struct {
	ID     string `json:"id"`
	Mirror bool   `json:"mirror"`
}

func (h *handler) setAccountMirror(r *http.Request) (any, error) {
	a := AccountMirror{ID: r.PathValue("id")}
	if err := readJSON(r, &a.Mirror); err != nil {
		return nil, err
	}
	if _, err := h.accountID(r.Context(), a.ID); err != nil {
		return nil, err
	}
	return a, h.Compute.ChangeSettings(r.Context(), a.ID, func(all *records.Settings) { all.Mirror = a.Mirror })
}

// SetAccountMirror sets whether the new volumes of an account are mirrored.
func (c *Client) SetAccountMirror(ctx context.Context, id string, on bool) (a AccountMirror, err error) {
	return a, c.call(ctx, http.MethodPut, "accounts/"+url.PathEscape(id)+"/mirror", on, &a)
}

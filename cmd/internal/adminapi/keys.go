package adminapi

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// NewKey describes a key to create in KMS.
type NewKey struct {
	AccountID   string `json:"account,omitempty"` // "" means the root's account, and a key that all accounts may use
	Alias       string `json:"alias,omitempty"`
	Description string `json:"description,omitempty"`
}

// KeyChange is a change of a key.
type KeyChange struct {
	Verb      string `json:"-"` // rotate, reset, disable or enable
	AccountID string `json:"account,omitempty"`
	Key       string `json:"key"` // id, ARN or alias
}

// Key is a KMS key, without its key material.
type Key struct {
	ID          string    `json:"id"`
	ARN         string    `json:"arn,omitempty"`
	AccountID   string    `json:"account,omitempty"`
	Aliases     []string  `json:"aliases,omitempty"`
	Description string    `json:"description,omitempty"`
	Spec        string    `json:"spec"`
	Managed     bool      `json:"managed"`
	Shared      bool      `json:"shared"`
	Enabled     bool      `json:"enabled"`
	Created     time.Time `json:"created"`
	Rotated     time.Time `json:"rotated"`
	Versions    int       `json:"versions"`
}

func (h *handler) createKey(r *http.Request) (any, error) {
	ctx := r.Context()
	var n NewKey
	if err := readJSON(r, &n); err != nil {
		return nil, err
	}
	account, err := h.accountID(ctx, n.AccountID)
	if err != nil {
		return nil, err
	}
	k, err := h.Keys.CreateKey(ctx, kms.NewKey{
		Account: account, Alias: n.Alias, Description: n.Description, Shared: n.AccountID == "",
	})
	return adminKey(&k), err
}

func (h *handler) listKeys(r *http.Request) (any, error) {
	ctx := r.Context()
	all, err := h.Keys.ListKeys(ctx, r.URL.Query().Get("account"))
	out := make([]Key, 0, len(all))
	for i := range all {
		out = append(out, adminKey(&all[i]))
	}
	return out, err
}

func (h *handler) changeKey(r *http.Request) (any, error) {
	c := KeyChange{Verb: r.PathValue("verb")}
	switch c.Verb {
	case "rotate", "reset", "disable", "enable":
	default:
		return nil, errs.New(errs.NotFound, "", "the key action must be rotate, reset, disable or enable, not %q",
			c.Verb)
	}
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	ctx := r.Context()
	account, err := h.accountID(ctx, c.AccountID)
	if err != nil {
		return nil, err
	}
	var k kms.Key
	switch c.Verb {
	case "rotate":
		k, err = h.Keys.RotateKey(ctx, account, c.Key)
	case "reset":
		if k, err = h.Keys.Resolve(ctx, account, c.Key); err == nil {
			// The zero Policy restores the default key policy.
			err = h.Keys.PutPolicy(ctx, k, kms.Policy{})
		}
	default:
		k, err = h.Keys.SetEnabled(ctx, account, c.Key, c.Verb == "enable")
	}
	return adminKey(&k), err
}

func adminKey(k *kms.Key) Key {
	return Key{
		ID: k.ID, ARN: k.ARN, AccountID: k.Account, Aliases: slices.Clone(k.Aliases), Description: k.Description,
		Managed: k.Managed, Shared: k.Shared, Enabled: k.Enabled, Created: k.Created, Rotated: k.Rotated,
		Versions: k.Versions, Spec: k.Spec,
	}
}

// CreateKey creates a key in KMS.
func (c *Client) CreateKey(ctx context.Context, n NewKey) (k Key, err error) {
	return k, c.call(ctx, http.MethodPost, "keys", n, &k)
}

// ListKeys returns the keys of an account, or of all accounts if account is empty.
func (c *Client) ListKeys(ctx context.Context, account string) (ks []Key, err error) {
	return ks, c.call(ctx, http.MethodGet, "keys?account="+url.QueryEscape(account), nil, &ks)
}

// ChangeKey rotates, disables or enables a key.
func (c *Client) ChangeKey(ctx context.Context, ch KeyChange) (k Key, err error) {
	return k, c.call(ctx, http.MethodPost, "keys/"+url.PathEscape(ch.Verb), ch, &k)
}

package adminapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/closure"
)

// Inventory is an account with a summary of its resources.
type Inventory struct {
	Account
	closure.Inventory
}

// Deletion is the progress of an account's deletion.
type Deletion struct {
	ID      string `json:"id"`
	Done    bool   `json:"done"`              // the account no longer exists
	Waiting string `json:"waiting,omitempty"` // what is being deleted, and the last error
	// Retained indicates that only the resources listed in Waiting remain. The server repeats the deletion daily.
	Retained bool `json:"retained,omitempty"`
}

// existingAccount returns the account named in the request path, and its closure record. An account that is being
// deleted is returned even if IAM no longer has it.
func (h *handler) existingAccount(r *http.Request) (Account, *closure.Record, error) {
	ctx, id := r.Context(), r.PathValue("id")
	// Keep this error for later: it has the helpful message for an unknown account.
	_, unknown := h.accountID(ctx, id)
	if iam.CheckAccountID(id) != nil {
		return Account{}, nil, unknown
	}
	record, err := closure.Read(ctx, h.Closures.Store, id)
	if err != nil {
		return Account{}, nil, err
	}
	a, err := h.IAM.Account(ctx, id)
	if err != nil && record.State != closure.Deleting {
		return Account{}, nil, cmp.Or(unknown, err)
	}
	// If err is set, the deletion has already removed the account from IAM.
	return Account{ID: id, Name: a.DisplayName, Email: a.Email, Closed: a.Closed || err != nil}, record, nil
}

func (h *handler) accountInventory(r *http.Request) (any, error) {
	a, _, err := h.existingAccount(r)
	if err != nil {
		return nil, err
	}
	has, err := h.Closures.Survey(r.Context(), a.ID)
	if err != nil {
		return nil, err
	}
	return Inventory{a, *has}, nil
}

func (h *handler) deleteAccount(r *http.Request) (any, error) {
	keyDays, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("sharedKeyDays"), "0"))
	if err != nil {
		return nil, errs.New(errs.Invalid, "", "sharedKeyDays must be a number of days.")
	}
	a, record, err := h.existingAccount(r)
	if err == nil && a.Closed && record.State == "" { // an older version has closed the account
		err = h.IAM.SetClosed(r.Context(), a.ID, true)
	}
	if err == nil {
		err = h.Closures.Delete(r.Context(), a.ID, keyDays)
	}
	return Deletion{ID: a.ID}, err
}

func (h *handler) accountDeletion(r *http.Request) (any, error) {
	a, record, err := h.existingAccount(r)
	switch {
	case errs.KindOf(err) == errs.NotFound:
		return Deletion{ID: errs.Clip(r.PathValue("id")), Done: true}, nil
	case err != nil:
		return nil, err
	case record.State != closure.Deleting && record.State != closure.Retained:
		return nil, errs.New(errs.Conflict, "", "The account %s is not being deleted.", a.ID)
	}
	return Deletion{ID: a.ID, Waiting: record.Waiting, Retained: record.State == closure.Retained}, nil
}

// AccountInventory returns a summary of an account's resources.
func (c *Client) AccountInventory(ctx context.Context, id string) (has Inventory, err error) {
	return has, c.call(ctx, http.MethodGet, "accounts/"+url.PathEscape(id)+"/inventory", nil, &has)
}

// DeleteAccount starts the deletion of a closed account. The server completes it in the background. sharedKeyDays is
// the waiting period for KMS keys that other accounts may use; with 0, an account that has such keys is not deleted.
func (c *Client) DeleteAccount(ctx context.Context, id string, sharedKeyDays int) error {
	path := "accounts/" + url.PathEscape(id) + "?sharedKeyDays=" + strconv.Itoa(sharedKeyDays)
	return c.call(ctx, http.MethodDelete, path, nil, new(Deletion))
}

// AccountDeletion returns the progress of DeleteAccount.
func (c *Client) AccountDeletion(ctx context.Context, id string) (d Deletion, err error) {
	return d, c.call(ctx, http.MethodGet, "accounts/"+url.PathEscape(id)+"/deletion", nil, &d)
}

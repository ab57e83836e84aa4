package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/closure"
)

// Release selects the suspended background work to resume. Exactly one of the fields must be set.
type Release struct {
	Resources []string `json:"resources,omitempty"`
	All       bool     `json:"all,omitempty"`
}

// Recovery is the result of recovering a compromised account: the root user's new access key, and the items that the
// root user must review.
type Recovery struct {
	NewAccessKey
	closure.Review
}

// recoveredAccount returns the account that a recovery request applies to. Within the account, only the root user may
// call, because only the root's credentials are known to be new: an intruder may still be able to assume a role.
func (h *handler) recoveredAccount(r *http.Request) (string, error) {
	// Only the operator's routes, on the admin socket, have an account ID in the path.
	if id := r.PathValue("id"); id != "" {
		a, err := h.IAM.Account(r.Context(), id)
		return a.ID, err
	}
	who := h.caller(r)
	if !who.Root {
		return "", errs.New(errs.Denied, awsjson.AccessDenied, "User: %s is not authorized to perform: %s:%s because "+
			"only the account's root user may", who.ARN, SigningName, callOf(r).route.Action)
	}
	return who.AccountID, nil
}

func (h *handler) reviewRecovery(r *http.Request) (any, error) {
	account, err := h.recoveredAccount(r)
	if err != nil {
		return nil, err
	}
	return h.Closures.Review(r.Context(), account)
}

func (h *handler) suspendWork(r *http.Request) (any, error) {
	account, err := h.recoveredAccount(r)
	if err != nil {
		return nil, err
	}
	if _, err := h.Closures.SuspendWork(r.Context(), account); err != nil {
		return nil, err
	}
	return h.Closures.Review(r.Context(), account)
}

func (h *handler) releaseWork(r *http.Request) (any, error) {
	account, err := h.recoveredAccount(r)
	if err != nil {
		return nil, err
	}
	var in Release
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	if in.All == (len(in.Resources) > 0) {
		return nil, errs.New(errs.Invalid, "", "either name the resources to release, or use --all")
	}
	return nil, h.Closures.ReleaseWork(r.Context(), account, in.Resources)
}

// recoverAccount revokes the credentials of an account, and suspends its background work, such as stack operations.
// Such work can create credentials, and credentials can start more work. So both steps are repeated until a suspension
// finds nothing new.
func (h *handler) recoverAccount(r *http.Request) (any, error) {
	const attempts = 5
	ctx, account := r.Context(), r.PathValue("id")
	for range attempts {
		key, err := h.Regions.Recover(ctx, account)
		if err != nil {
			return nil, err
		}
		found, err := h.Closures.SuspendWork(ctx, account)
		if err != nil {
			return nil, err
		}
		if found {
			continue
		}
		review, err := h.Closures.Review(ctx, account)
		if err != nil {
			return nil, err
		}
		return Recovery{NewAccessKey{AccessKeyID: key.ID, SecretAccessKey: key.Secret.Reveal()}, *review}, nil
	}
	return nil, errs.New(errs.Conflict, "", "Clients keep creating background work. Close the account with aureole "+
		"admin account close, and run this command again.")
}

func recoveryPath(account string) string {
	if account == "" {
		return "recovery/own"
	}
	return "recovery/accounts/" + url.PathEscape(account)
}

// ReviewRecovery lists an account's background work and the access that it grants to others. An empty account means the
// caller's.
func (c *Client) ReviewRecovery(ctx context.Context, account string) (r closure.Review, err error) {
	err = c.call(ctx, http.MethodGet, recoveryPath(account), nil, &r)
	return r, err
}

// SuspendWork suspends an account's background work.
func (c *Client) SuspendWork(ctx context.Context, account string) (r closure.Review, err error) {
	err = c.call(ctx, http.MethodPost, recoveryPath(account)+"/suspend", nil, &r)
	return r, err
}

// ReleaseWork resumes an account's suspended background work. An empty account means the caller's.
func (c *Client) ReleaseWork(ctx context.Context, account string, in Release) error {
	return c.call(ctx, http.MethodPost, recoveryPath(account)+"/release", in, nil)
}

package adminapi

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// iam serves the IAM Query API as an account's root user. The account "-" means the server root user's account.
func (h *handler) iam(w http.ResponseWriter, r *http.Request) {
	// form encoding takes up to three bytes for each byte of a document
	form, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4*maxBody))
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	status, response, err := h.performAsRoot(r.Context(), strings.TrimPrefix(r.PathValue("account"), "-"), form)
	if err != nil {
		h.fail(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "text/xml")
	w.WriteHeader(status)
	w.Write(response)
}

// performAsRoot performs an IAM Query request as an account's root user. An empty account means the server root user's
// account.
func (h *handler) performAsRoot(
	ctx context.Context, account string, form []byte,
) (status int, response []byte, err error) {
	_, first := h.IAM.Root()
	a, err := h.IAM.Account(ctx, cmp.Or(account, first.Principal.AccountID))
	if err != nil {
		return 0, nil, err
	}
	root := iam.Principal{AccountID: a.ID, UserID: a.ID, ARN: "arn:aws:iam::" + a.ID + ":root", Root: true}
	if owner, err := h.IAM.User(ctx, a.ID, root.ARN); err == nil { // the operator may have deleted it
		root.UserName = owner.Name
	}
	status, response = h.PerformIAM(context.WithoutCancel(ctx), root, string(form))
	return status, response, nil
}

// NewAccessKey describes an access key to create. Empty fields are generated.
type NewAccessKey struct {
	AccessKeyID     string `json:"accessKey,omitempty"`
	SecretAccessKey string `json:"secretKey,omitempty"`
}

// AccessKey is an access key. The secret is set only in the response to its creation.
type AccessKey struct {
	AccessKeyID     string    `json:"accessKey" xml:"AccessKeyId"`
	SecretAccessKey string    `json:"secretKey,omitempty"`
	AccountID       string    `json:"account"`
	User            string    `json:"user" xml:"UserName"`
	Status          string    `json:"status"` // Active or Inactive
	Created         time.Time `json:"created" xml:"CreateDate"`
}

// iamResult holds the IAM result fields that the commands use.
type iamResult struct {
	AccessKey  AccessKey
	AccessKeys []AccessKey `xml:"AccessKeyMetadata>member"`
}

// CallIAM calls an IAM action as the root user of an account, so that the audit log records the call. It decodes the
// XML of the response into out, unless out is nil.
func (c *Client) CallIAM(ctx context.Context, account, action string, form url.Values, out any) error {
	form.Set("Action", action)
	form.Set("Version", "2010-05-08")
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+"iam/"+url.PathEscape(account),
		strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	resp, err := c.send(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil || out == nil {
		return err
	}
	return xml.Unmarshal(data, out)
}

func (c *Client) iam(ctx context.Context, account, action string, form url.Values) (iamResult, error) {
	var out struct {
		// The element's name depends on the action, as in CreateAccessKeyResult.
		Result iamResult `xml:",any"`
	}
	err := c.CallIAM(ctx, account, action, form, &out)
	return out.Result, err
}

// iamMessage returns the message of an error of IAM, or "".
func iamMessage(response []byte) string {
	var e struct{ Error struct{ Message string } }
	_ = xml.Unmarshal(response, &e) // a body that is not XML has no message
	return e.Error.Message
}

// errNoRoot means that a name or an access key does not belong to any account's root user.
var errNoRoot = errors.New("use aws iam to manage all other users")

// findRoot returns the root user that matches; no two root users have the same name. what describes the match for an
// error.
func (c *Client) findRoot(ctx context.Context, what string, match func(*Root) bool) (*Root, error) {
	accounts, err := c.ListAccounts(ctx)
	if err != nil {
		return nil, err
	}
	for _, a := range accounts {
		if a.Root != nil && match(a.Root) {
			return a.Root, nil
		}
	}
	return nil, fmt.Errorf("no root user has %s; %w", what, errNoRoot)
}

func (c *Client) rootNamed(ctx context.Context, account, name string) (*Root, error) {
	return c.findRoot(ctx, fmt.Sprintf("the name %q", name), func(r *Root) bool {
		return r.Name == name && (account == "" || account == r.AccountID)
	})
}

// CreateAccessKey creates another access key for a root user. If both the account and the key are given, name may also
// be an IAM user: IAM's own API cannot import a key, which a migration from another server needs.
func (c *Client) CreateAccessKey(ctx context.Context, account, name string, n NewAccessKey) (AccessKey, error) {
	form := url.Values{"AccessKeyId": {n.AccessKeyID}, "SecretAccessKey": {n.SecretAccessKey}}
	switch root, err := c.rootNamed(ctx, account, name); {
	case err == nil:
		account = root.AccountID
	case errors.Is(err, errNoRoot) && account != "" && n.AccessKeyID != "":
		form.Set("UserName", name)
	default:
		return AccessKey{}, err
	}
	// Without UserName, IAM creates the key for the caller, which is the root user.
	out, err := c.iam(ctx, account, "CreateAccessKey", form)
	out.AccessKey.AccountID = account
	return out.AccessKey, err
}

// ListAccessKeys returns the access keys of a root.
func (c *Client) ListAccessKeys(ctx context.Context, account, name string) ([]AccessKey, error) {
	root, err := c.rootNamed(ctx, account, name)
	if err != nil {
		return nil, err
	}
	out, err := c.iam(ctx, root.AccountID, "ListAccessKeys", url.Values{})
	for i := range out.AccessKeys {
		out.AccessKeys[i].AccountID = root.AccountID
	}
	return append([]AccessKey{}, out.AccessKeys...), err
}

// SetAccessKey activates or deactivates an access key of a root.
func (c *Client) SetAccessKey(ctx context.Context, id string, active bool) error {
	status := "Inactive"
	if active {
		status = "Active"
	}
	return c.changeAccessKey(ctx, id, "UpdateAccessKey", url.Values{"Status": {status}})
}

// DeleteAccessKey deletes an access key of a root.
func (c *Client) DeleteAccessKey(ctx context.Context, id string) error {
	return c.changeAccessKey(ctx, id, "DeleteAccessKey", url.Values{})
}

func (c *Client) changeAccessKey(ctx context.Context, id, action string, form url.Values) error {
	root, err := c.findRoot(ctx, "the access key "+id, func(r *Root) bool {
		return slices.Contains(r.AccessKeyIDs, id)
	})
	if err != nil {
		return err
	}
	form.Set("AccessKeyId", id)
	_, err = c.iam(ctx, root.AccountID, action, form)
	return err
}

package adminapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/aureole-cloud/aureole/core/iam"
)

// iam serves IAM's protocol. The account "-" means the first one.
func (h *handler) iam(w http.ResponseWriter, r *http.Request) {
	form, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4*maxBody)) // a form has up to three bytes for one of a document
	if err != nil {
		writeJSON(w, http.StatusBadRequest, failure{err.Error()})
		return
	}
	status, response, err := h.performAsRoot(r.Context(), strings.TrimPrefix(r.PathValue("account"), "-"), form)
	if err != nil {
		writeJSON(w, statusOf(err), failure{message(err)})
		return
	}
	w.Header().Set("Content-Type", "text/xml")
	w.WriteHeader(status)
	w.Write(response)
}

// performAsRoot performs a request of IAM's protocol as the root of an account. An empty account means the first one.
func (h *handler) performAsRoot(ctx context.Context, account string, form []byte) (status int, response []byte, err error) {
	_, first := h.IAM.Root()
	a, err := h.IAM.Account(ctx, cmp.Or(account, first.Principal.AccountID))
	if err != nil {
		return 0, nil, err
	}
	root := iam.Principal{AccountID: a.ID, UserID: a.ID, ARN: "arn:aws:iam::" + a.ID + ":root", Root: true}
	if owner, err := h.IAM.User(ctx, a.ID, root.ARN); err == nil { // the operator may have deleted it
		root.UserName = owner.Name
	}
	status, response = h.PerformIAM(root, form)
	return status, response, nil
}

// iamResult has the members of IAM's results that the commands use.
type iamResult struct {
	AccessKey      AccessKey
	AccessKeys     []AccessKey `xml:"AccessKeyMetadata>member"`
	Group          Group
	PolicyDocument string
	PolicyNames    []string `xml:"PolicyNames>member"`
	PolicyARNs     []string `xml:"AttachedPolicies>member>PolicyArn"`
	Certificates   []string `xml:"Certificates>member>CertificateId"`
	SSHKeys        []string `xml:"SSHPublicKeys>member>SSHPublicKeyId"`
	User           User
	UserName       string
	Users          []User  `xml:"Users>member"`
	Groups         []Group `xml:"Groups>member"`
	Marker         string
}

// iam calls an action of IAM as the root of an account, and joins the pages of its result. params are names and values.
func (c *Client) iam(ctx context.Context, account, action string, params ...string) (iamResult, error) {
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	for p := range slices.Chunk(params, 2) {
		form.Set(p[0], p[1])
	}
	var out struct {
		Result iamResult `xml:",any"`
	}
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, base+"iam/"+url.PathEscape(cmp.Or(account, "-")), strings.NewReader(form.Encode()))
		if err != nil {
			return iamResult{}, err
		}
		resp, err := c.send(req)
		if err != nil {
			return iamResult{}, err
		}
		out.Result.Marker = ""
		err = xml.NewDecoder(resp.Body).Decode(&out) // appends to the lists
		resp.Body.Close()
		if err != nil || out.Result.Marker == "" {
			return out.Result, err
		}
		form.Set("Marker", out.Result.Marker)
	}
}

// iamMessage returns the message of an error of IAM, or "".
func iamMessage(response []byte) string {
	var e struct{ Error struct{ Message string } }
	_ = xml.Unmarshal(response, &e) // what is no XML has no message
	return e.Error.Message
}

// unlessAbsent returns err, or nil if it says that something does not exist.
func unlessAbsent(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && e.Status == http.StatusNotFound {
		return nil
	}
	return err
}

// find returns the only thing of a name in an account or, if that is empty, in all. get reports whether an account has it.
func find[T any](ctx context.Context, c *Client, kind, account, name string, get func(Account) (T, bool, error)) (found T, err error) {
	accounts, err := c.ListAccounts(ctx)
	n := 0
	for i := 0; i < len(accounts) && err == nil; i++ {
		if account == "" || account == accounts[i].ID {
			v, ok, failed := get(accounts[i])
			if err = unlessAbsent(failed); ok && failed == nil {
				found, n = v, n+1
			}
		}
	}
	switch {
	case err != nil || n == 1:
		return found, err
	case n == 0:
		return found, &Error{http.StatusNotFound, fmt.Sprintf("The %s with name %s cannot be found.", kind, name)}
	}
	return found, &Error{http.StatusBadRequest, fmt.Sprintf("%d accounts have a %s %q: name one by --account ID.", n, kind, name)}
}

func (c *Client) user(ctx context.Context, account, name string) (User, error) {
	return find(ctx, c, "user", account, name, func(a Account) (User, bool, error) {
		if a.Root != nil && a.Root.Name == name {
			return *a.Root, true, nil
		}
		out, err := c.iam(ctx, a.ID, "GetUser", "UserName", name)
		return out.User.of(a), out.User.Name == name, err
	})
}

func (c *Client) group(ctx context.Context, account, name string) (Group, error) {
	return find(ctx, c, "group", account, name, func(a Account) (Group, bool, error) {
		g, err := c.getGroup(ctx, a.ID, name)
		return g, g.Name == name, err
	})
}

func (u User) isRoot() bool { return u.ARN == "arn:aws:iam::"+u.AccountID+":root" }

// onUser calls an action about a user. To IAM the root is the sender, and has no name.
func (c *Client) onUser(ctx context.Context, u User, action string, params ...string) (iamResult, error) {
	if !u.isRoot() {
		params = append(params, "UserName", u.Name)
	}
	return c.iam(ctx, u.AccountID, action, params...)
}

// onHolder calls an action about a user or a group. A * in its name stands for the kind.
func (c *Client) onHolder(ctx context.Context, h Holder, action string, params ...string) (iamResult, error) {
	if h.Kind == "groups" {
		g, err := c.group(ctx, h.Account, h.Name)
		if err != nil {
			return iamResult{}, err
		}
		return c.iam(ctx, g.AccountID, strings.Replace(action, "*", "Group", 1), append(params, "GroupName", g.Name)...)
	}
	u, err := c.user(ctx, h.Account, h.Name)
	if err == nil && u.isRoot() {
		err = &Error{http.StatusBadRequest, fmt.Sprintf("%q is the root of its account: it may do everything there, and has no policies.", u.Name)}
	}
	if err != nil {
		return iamResult{}, err
	}
	return c.onUser(ctx, u, strings.Replace(action, "*", "User", 1), params...)
}

// onKey calls an action about an access key of any user.
func (c *Client) onKey(ctx context.Context, id, action string, params ...string) error {
	u, err := find(ctx, c, "access key", "", id, func(a Account) (User, bool, error) {
		if a.Root != nil && slices.Contains(a.Root.AccessKeyIDs, id) {
			return *a.Root, true, nil
		}
		out, err := c.iam(ctx, a.ID, "GetAccessKeyLastUsed", "AccessKeyId", id)
		return User{Name: out.UserName}.of(a), true, err
	})
	if err == nil {
		_, err = c.onUser(ctx, u, action, append(params, "AccessKeyId", id)...)
	}
	return err
}

// CreateAccessKey creates another access key for a user.
func (c *Client) CreateAccessKey(ctx context.Context, account, user string, n NewAccessKey) (AccessKey, error) {
	u, err := c.user(ctx, account, user)
	if err != nil {
		return AccessKey{}, err
	}
	return c.createAccessKey(ctx, u, n)
}

func (c *Client) createAccessKey(ctx context.Context, u User, n NewAccessKey) (AccessKey, error) {
	out, err := c.onUser(ctx, u, "CreateAccessKey", "AccessKeyId", n.AccessKeyID, "SecretAccessKey", n.SecretAccessKey)
	out.AccessKey.AccountID = u.AccountID
	return out.AccessKey, err
}

// ListAccessKeys returns the access keys of a user.
func (c *Client) ListAccessKeys(ctx context.Context, account, user string) ([]AccessKey, error) {
	u, err := c.user(ctx, account, user)
	if err != nil {
		return nil, err
	}
	out, err := c.onUser(ctx, u, "ListAccessKeys")
	for i := range out.AccessKeys {
		out.AccessKeys[i].AccountID = u.AccountID
	}
	return append([]AccessKey{}, out.AccessKeys...), err
}

// SetAccessKey activates or deactivates an access key.
func (c *Client) SetAccessKey(ctx context.Context, id string, active bool) error {
	return c.onKey(ctx, id, "UpdateAccessKey", "Status", map[bool]string{true: "Active", false: "Inactive"}[active])
}

// DeleteAccessKey deletes an access key.
func (c *Client) DeleteAccessKey(ctx context.Context, id string) error {
	return c.onKey(ctx, id, "DeleteAccessKey")
}

// PutPolicy stores a policy of a user or a group.
func (c *Client) PutPolicy(ctx context.Context, h Holder, name string, document []byte) error {
	var compact, text bytes.Buffer
	if err := json.Compact(&compact, document); err != nil {
		return err
	}
	for _, unit := range utf16.Encode([]rune(compact.String())) { // IAM takes only Latin-1, but JSON can escape the rest
		if unit > unicode.MaxLatin1 {
			fmt.Fprintf(&text, `\u%04x`, unit)
		} else {
			text.WriteRune(rune(unit))
		}
	}
	_, err := c.onHolder(ctx, h, "Put*Policy", "PolicyName", name, "PolicyDocument", text.String())
	return err
}

// Policy returns a policy of a user or a group.
func (c *Client) Policy(ctx context.Context, h Holder, name string) (Policy, error) {
	out, err := c.onHolder(ctx, h, "Get*Policy", "PolicyName", name)
	document, malformed := url.PathUnescape(out.PolicyDocument)
	return Policy{Name: name, Document: json.RawMessage(document)}, cmp.Or(err, malformed)
}

// ListPolicies returns the policies of a user or a group.
func (c *Client) ListPolicies(ctx context.Context, h Holder) ([]Policy, error) {
	out, err := c.onHolder(ctx, h, "List*Policies")
	all := make([]Policy, len(out.PolicyNames))
	for i := 0; i < len(all) && err == nil; i++ {
		all[i], err = c.Policy(ctx, h, out.PolicyNames[i])
	}
	return all, err
}

// DeletePolicy deletes a policy of a user or a group.
func (c *Client) DeletePolicy(ctx context.Context, h Holder, name string) error {
	_, err := c.onHolder(ctx, h, "Delete*Policy", "PolicyName", name)
	return err
}

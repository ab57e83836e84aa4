package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"
)

// NewUser describes a user to create. Empty keys are generated. Without an account, the user gets a new one.
type NewUser struct {
	Name            string `json:"name"`
	AccountID       string `json:"account,omitempty"`
	AccessKeyID     string `json:"accessKey,omitempty"`
	SecretAccessKey string `json:"secretKey,omitempty"`
	DisplayName     string `json:"displayName,omitempty"` // for a new account
	Email           string `json:"email,omitempty"`       // for a new account
}

// User is a user. The secret is set only in the response to its creation.
type User struct {
	Name            string    `json:"name" xml:"UserName"`
	ID              string    `json:"id" xml:"UserId"`
	ARN             string    `json:"arn" xml:"Arn"`
	AccountID       string    `json:"account"`
	CanonicalID     string    `json:"canonicalId,omitempty"`
	DisplayName     string    `json:"displayName,omitempty"` // of the account
	Groups          []string  `json:"groups,omitempty"`
	Created         time.Time `json:"created" xml:"CreateDate"`
	AccessKeyIDs    []string  `json:"accessKeys,omitempty"`
	AccessKeyID     string    `json:"accessKey,omitempty"`
	SecretAccessKey string    `json:"secretKey,omitempty"`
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

// NewGroup describes a group to create.
type NewGroup struct {
	Name      string `json:"name"`
	AccountID string `json:"account,omitempty"` // empty means the root's account
}

// Group is a group of users.
type Group struct {
	Name      string    `json:"name" xml:"GroupName"`
	ID        string    `json:"id" xml:"GroupId"`
	ARN       string    `json:"arn" xml:"Arn"`
	AccountID string    `json:"account"`
	Users     []string  `json:"users"`
	Created   time.Time `json:"created" xml:"CreateDate"`
}

// Holder is a user or a group that has policies.
type Holder struct {
	Kind    string // users or groups
	Account string
	Name    string
}

// Policy is a policy of a user or a group.
type Policy struct {
	Name     string          `json:"name"`
	Document json.RawMessage `json:"document"`
}

func (h *handler) why(r *http.Request) (any, error) {
	text, err := h.Why(r.PathValue("id"))
	return json.RawMessage(text), err
}

// Why returns why policies denied a request.
func (c *Client) Why(ctx context.Context, requestID string) (text json.RawMessage, err error) {
	return text, c.call(ctx, http.MethodGet, "denials/"+url.PathEscape(requestID), nil, &text)
}

package iam

import (
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Owners collects the other accounts whose resources a request has used or tried to use, so that these accounts get an
// audit record too. Every authorization decision adds to the Owners of its principal. It is safe for concurrent use.
type Owners struct {
	// Service is the prefix of the request's own actions, such as "s3". Calls that the service makes to other services
	// for the caller are collected separately, as Uses: the owner of a key must not learn the parameters of a launch.
	Service string

	mu       sync.Mutex
	accounts [2]string // a copy has a source and a destination; an array saves S3 an allocation
	uses     []ServiceUse
}

// ServiceUse records an authorization decision on another account's KMS key or S3 object, which a service accessed
// while handling a request.
type ServiceUse struct {
	Account, Action, Resource string
	Denied                    bool
}

// Uses returns the last decision about each action and resource. o may be nil.
func (o *Owners) Uses() []ServiceUse {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.uses)
}

// recordUse adds a decision to the Uses of the principal, if it is about another service.
func (r *Request) recordUse(refusal error) {
	o := r.Principal.Owners
	if o == nil || r.ResourceAccount == r.Principal.AccountID {
		return
	}
	// Ignore other S3 actions, which S3 checks only to decide what a response shows.
	service, _, _ := strings.Cut(r.Action, ":")
	if service == o.Service || service != "kms" && r.Action != "s3:GetObject" && r.Action != "s3:PutObject" {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.uses = slices.DeleteFunc(o.uses, func(u ServiceUse) bool {
		return u.Action == r.Action && u.Resource == r.Resource
	})
	o.uses = append(o.uses, ServiceUse{r.ResourceAccount, r.Action, r.Resource, refusal != nil})
}

// Accounts returns the IDs of the accounts. o may be nil.
func (o *Owners) Accounts() []string {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.accounts[:]), func(id string) bool { return id == "" })
}

// recordOwner adds the owner of the resource to the Owners of the principal.
func (e *evaluation) recordOwner(decision policy.Decision) {
	o := e.Principal.Owners
	if o == nil || e.ResourceAccount == e.Principal.AccountID || e.ResourceAccount == "" {
		return
	}
	// The account in an ARN is only the caller's claim. Buckets and resources with a policy are known to exist.
	exists := decision == policy.Allowed || e.Policy != nil || strings.HasPrefix(e.Resource, "arn:aws:s3:::")
	if service, _, _ := strings.Cut(e.Action, ":"); !exists || service != o.Service {
		return
	}
	o.Add(e.ResourceAccount)
}

// Add adds an account. o may be nil.
func (o *Owners) Add(account string) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	// Use the first free slot. A third account is dropped.
	if i := slices.Index(o.accounts[:], ""); i >= 0 && !slices.Contains(o.accounts[:], account) {
		o.accounts[i] = account
	}
}

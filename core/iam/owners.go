package iam

import (
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/iam/policy"
)

// Owners collects the other accounts whose resources a request has used or tried to use, so that these accounts get an
// audit record too. Every decision adds to the Owners of its principal. It is safe for concurrent use.
type Owners struct {
	// Service is the prefix of the request's own actions, such as "s3". What the service does with another service for
	// the caller is not collected: the owner of a key must not learn the parameters of a launch.
	Service string

	mu       sync.Mutex
	accounts [2]string // a copy has a source and a destination; an array saves S3 an allocation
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

// noteOwner adds the owner of the resource to the Owners of the principal.
func (e *evaluation) noteOwner(decision policy.Decision) {
	o := e.Principal.Owners
	if o == nil || e.ResourceAccount == e.Principal.AccountID || e.ResourceAccount == "" {
		return
	}
	// The account in an ARN is the caller's claim. A resource that has a policy, and a bucket, were found in the store.
	exists := decision == policy.Allowed || e.Policy != nil || strings.HasPrefix(e.Resource, "arn:aws:s3:::")
	if service, _, _ := strings.Cut(e.Action, ":"); !exists || service != o.Service {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.Index(o.accounts[:], ""); i >= 0 && !slices.Contains(o.accounts[:], e.ResourceAccount) {
		o.accounts[i] = e.ResourceAccount
	}
}

package iam

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/iam/policy"
)

// allowedObjects holds the prefixes of the ARNs that a session may read and write on no condition.
type allowedObjects struct {
	generation uint64         // of the directory that they are from
	current    *atomic.Uint64 // its generation now
	get, put   []string       // sorted; none begins with another
}

func (s *Service) allowedObjects(generation uint64, docs *policy.Documents) *allowedObjects {
	prefixes := func(action string) (shortest []string) {
		for _, p := range slices.Sorted(slices.Values(docs.AllowedPrefixes(action))) {
			if n := len(shortest); n == 0 || !strings.HasPrefix(p, shortest[n-1]) {
				shortest = append(shortest, p)
			}
		}
		return shortest
	}
	return &allowedObjects{generation, &s.generation, prefixes("s3:GetObject"), prefixes("s3:PutObject")}
}

// AlwaysAllowed is a fast path of [Service.Authorize] for a resource of an account that has no resource policy. If it
// returns true, Authorize would allow the action with any condition keys. If it returns false, the caller must ask Authorize.
func (p *Principal) AlwaysAllowed(action, account, resource string) bool {
	a := p.allowed
	if a == nil || account != p.AccountID || a.generation != a.current.Load() {
		return false
	}
	var prefixes []string
	switch action {
	case "s3:GetObject":
		prefixes = a.get
	case "s3:PutObject":
		prefixes = a.put
	}
	i, found := slices.BinarySearch(prefixes, resource)
	return found || i > 0 && strings.HasPrefix(resource, prefixes[i-1])
}

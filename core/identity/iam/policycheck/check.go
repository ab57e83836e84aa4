// Package policycheck finds statements in stored policies that do not have their apparent effect.
//
// It guarantees to name every condition key that this server never supplies, also a misspelled one, because it relies
// on the list of supplied keys. A test in integration/actions compares that list with the keys that real requests have.
//
// It needs only the documents, and must not depend on where they are stored.
package policycheck

import (
	"context"
	_ "embed"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

//go:embed supplied_keys.txt
var suppliedKeys string

// Source calls found for each policy that an account has stored in one service. name says where the policy is.
type Source func(ctx context.Context, account string, found func(name string, d *policy.Document)) error

// Problems returns the problems with a document, as sorted phrases that can follow its name.
func Problems(d *policy.Document) (all []string) {
	for _, s := range d.Statements {
		for _, key := range s.ConditionKeys() {
			if !supplied(key) {
				all = append(all, "uses the condition key "+key+", which no request to this server has")
			}
		}
		if arn := s.EucalyptusRestriction(); arn != "" {
			all = append(all, "restricts access by "+arn+", which matches resources only in Eucalyptus")
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// supplied reports whether some request can have a condition key.
func supplied(key string) bool {
	key = strings.ToLower(key)
	if prefix, _, _ := strings.Cut(key, ":"); strings.ContainsAny(prefix, "./") || prefix == "localhost" {
		return true // a claim of an identity provider
	}
	for line := range strings.Lines(suppliedKeys) {
		service, names, _ := strings.Cut(line, " ")
		name, ok := strings.CutPrefix(key, service)
		if ok && slices.ContainsFunc(strings.Fields(strings.ToLower(names)), func(pattern string) bool {
			return policy.Matches(pattern, name)
		}) {
			return true
		}
	}
	return false
}

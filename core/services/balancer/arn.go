package balancer

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Kind is the type of a resource in an ELBv2 ARN.
type Kind string

// The kinds.
const (
	KindBalancer   Kind = "loadbalancer"
	KindListener   Kind = "listener"
	KindRule       Kind = "listener-rule"
	KindGroup      Kind = "targetgroup"
	KindTrustStore Kind = "truststore"
)

// Resource is a trust store, a target group, a load balancer, a listener with its load balancer, or a rule with both.
type Resource struct {
	Group      *TargetGroup
	Balancer   *Balancer
	Listener   *Listener
	Rule       *Rule
	TrustStore *TrustStore
}

// Tags returns the tags of the resource, for reading and changing.
func (r Resource) Tags() *Tags {
	switch {
	case r.TrustStore != nil:
		return &r.TrustStore.Tags
	case r.Rule != nil:
		return &r.Rule.Tags
	case r.Listener != nil:
		return &r.Listener.Tags
	case r.Balancer != nil:
		return &r.Balancer.Tags
	}
	return &r.Group.Tags
}

// ARN returns the ARN in the account that ends with the given parts, between slashes.
func (tx *Tx) ARN(parts ...string) string {
	return arn.Format(service, tx.cfg.Region, tx.account, strings.Join(parts, "/"))
}

// BalancerARN returns the ARN of the load balancer with the given ID.
func (tx *Tx) BalancerARN(id string) string {
	if isClassic(id) {
		id = nameIn(id)
	}
	return tx.ARN("loadbalancer", id)
}

// Find returns the resource with an ELBv2 ARN, which must be of the given kind unless that is empty. A resource has
// only one spelling of its ARN. The error has the kind errs.Invalid or errs.NotFound.
func (tx *Tx) Find(kind Kind, arn string) (r Resource, err error) {
	_, path := iam.SplitARN(arn)
	parts := strings.Split(path, "/")
	if kind == "" {
		kind = Kind(parts[0])
	}
	// length counts path segments, as in loadbalancer/app/NAME/HEX. A listener adds one, and a rule another.
	title, length, missing := "load balancer", 4, BalancerNotFound
	switch kind {
	case KindGroup:
		title, length, missing = "target group", 3, GroupNotFound
	case KindTrustStore:
		title, length, missing = "trust store", 3, "TrustStoreNotFound"
	case KindListener:
		title, length, missing = "listener", 5, ListenerNotFound
	case KindRule:
		title, length, missing = "rule", 6, "RuleNotFound"
	default:
		kind = KindBalancer
	}
	// Rebuilding the ARN rejects another service, region or account.
	if arn != tx.ARN(path) || Kind(parts[0]) != kind || len(parts) != length || len(path) > 128 ||
		length > 3 && parts[1] != "app" && parts[1] != "net" {
		return r, Invalid("'%s' is not a valid %s ARN", arn, title)
	}
	switch kind {
	case KindGroup:
		r.Group, err = tx.group(path)
	case KindTrustStore:
		r.TrustStore, err = tx.trustStore(path)
	default:
		r.Balancer, err = tx.balancer(strings.Join(parts[1:4], "/"))
	}
	found := r != Resource{}
	if found && length > 4 {
		r.Listener = first(r.Balancer.Listeners, func(l *Listener) bool { return l.ID == parts[4] })
		found = r.Listener != nil
	}
	if found && length > 5 {
		r.Rule = first(r.Listener.Rules, func(rule *Rule) bool { return rule.ID == parts[5] })
		found = r.Rule != nil
	}
	if !found && err == nil {
		err = notFound(missing, "One or more %ss not found", title)
	}
	return r, err
}

// first returns the first item that is wanted, or the zero value.
func first[T any](all []T, wanted func(T) bool) (none T) {
	for _, item := range all {
		if wanted(item) {
			return item
		}
	}
	return none
}

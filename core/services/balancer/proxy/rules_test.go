package proxy

import (
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func TestRequestThatATargetMayReadDifferentlyIsRefused(t *testing.T) {
	r := newRig(t)
	r.add("one", "target", nil)
	r.apply()
	r.expect("target", "/a/../b") // no rule depends on the path
	deny := func(field, value string) *balancer.Rule {
		return &balancer.Rule{Conditions: []balancer.Condition{{Field: field, Values: []string{value}}},
			Action: balancer.Action{Response: &balancer.FixedResponse{Status: 403}}}
	}
	r.listener.Rules = slices.Insert(r.listener.Rules, 0, deny(balancer.FieldHost, "a"),
		deny(balancer.FieldPath, "/a/*"))
	r.apply()
	for _, path := range []string{"/a/../b", "/a/..%2Fb", "/a/%2e%2e", "/b/..;x/a/", "/b%5C..%5Ca/"} {
		r.expect("400", path)
	}
	for _, path := range []string{"/b/x..y", "/b/...", "/b?to=../a"} {
		r.expect("target", path)
	}
	for _, host := range []string{"a:80:80", "a:b", "a,b", "a..", "%61", "[a]"} {
		r.expect("400", "/", "Host", host)
	}
	for _, host := range []string{"B-c_d.example.", "b:80", "[::1]", "[::1]:80"} {
		r.expect("target", "/", "Host", host)
	}
}

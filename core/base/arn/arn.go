// Package arn formats and parses Amazon Resource Names (IAM User Guide, "Identify AWS resources with ARNs"). It knows
// only the partition aws, and no service. Patterns in policies are matched by package policy.
package arn

import "strings"

// ARN is the name of a resource. Region and Account are empty for resources that have none.
type ARN struct {
	Service, Region, Account string
	Resource                 string // may contain colons: "alarm:high-load"
}

const prefix = "arn:aws:"

// Format returns the text of an ARN.
func Format(service, region, account, resource string) string {
	return prefix + service + ":" + region + ":" + account + ":" + resource
}

// String returns the text of the ARN.
func (a ARN) String() string { return Format(a.Service, a.Region, a.Account, a.Resource) }

// Parse parses an ARN. It reports false if a field is missing, or if the service or resource is empty.
func Parse(text string) (ARN, bool) {
	rest, ok := strings.CutPrefix(text, prefix)
	f := strings.SplitN(rest, ":", 4)
	if !ok || len(f) < 4 || f[0] == "" || f[3] == "" {
		return ARN{}, false
	}
	return ARN{f[0], f[1], f[2], f[3]}, true
}

package tags

import (
	"slices"
	"strings"
)

// Conditions holds the values of IAM's condition keys, by lower-case name. Condition keys ignore case, but the tags of
// most services do not. Tags that differ only in case give one key several values, so that none of them hides another.
type Conditions = map[string][]string

// OfRequest returns the condition keys for the tags in a request.
func OfRequest(given []Tag) Conditions {
	keys := Conditions{}
	AddRequest(keys, given...)
	return keys
}

// AddRequest adds aws:RequestTag and aws:TagKeys for the tags in a request.
func AddRequest(keys Conditions, given ...Tag) {
	for _, t := range given {
		add(keys, "aws:requesttag/"+strings.ToLower(t.Key), t.Value)
		add(keys, "aws:tagkeys", t.Key)
	}
}

// AddResource adds the aws:ResourceTag keys for a resource's tags, and the same keys for each of services, such as
// ssm:ResourceTag.
func AddResource(keys Conditions, have []Tag, services ...string) {
	for _, service := range append(services, "aws") {
		for _, t := range have {
			add(keys, service+":resourcetag/"+strings.ToLower(t.Key), t.Value)
		}
	}
}

func add(keys Conditions, key, value string) { keys[key] = append(slices.Clip(keys[key]), value) }

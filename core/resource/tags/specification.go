package tags

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Specification is EC2's TagSpecification: the tags for the resources of one type that a request creates.
type Specification struct {
	ResourceType string
	Tags         []Tag
}

// Specifications are all tag specifications of a request.
type Specifications []Specification

// For returns the checked tags for one resource type. It refuses specifications for types other than that type and
// the allowed ones.
func (specs Specifications) For(resourceType string, allowed ...string) (Set, error) {
	var list []Tag
	seen := make(map[string]bool, len(specs))
	for _, spec := range specs {
		switch t := spec.ResourceType; {
		case t == "":
			return nil, errs.New(errs.Invalid, "MissingParameter", "Tag specification resource type must have a value")
		case t != resourceType && !slices.Contains(allowed, t):
			return nil, errs.New(errs.Invalid, "",
				"'%s' is not a valid taggable resource type for this operation.", errs.Clip(t))
		case seen[t]:
			return nil, errs.New(errs.Invalid, "",
				"The same resource type may not be specified more than once in tag specifications: %s", t)
		case len(spec.Tags) == 0:
			return nil, errs.New(errs.Invalid, "", "Tag specification must have at least one tag")
		case t == resourceType:
			list = spec.Tags
		}
		seen[spec.ResourceType] = true
	}
	return New(slices.Clone(list))
}

// ByType returns the tags by resource type, unchecked.
func (specs Specifications) ByType() map[string][]Tag {
	all := map[string][]Tag{}
	for _, spec := range specs {
		if len(spec.Tags) > 0 {
			all[spec.ResourceType] = append(all[spec.ResourceType], spec.Tags...)
		}
	}
	return all
}

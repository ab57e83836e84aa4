package balancer

import (
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Tags holds the tags of a resource.
type Tags map[string]string

// Add adds or replaces tags. The reason of the error is DuplicateTagKeys, TooManyTags or ValidationError.
func (t *Tags) Add(given []tags.Tag) (err error) {
	*t, err = tagRules.Add(*t, given)
	return err
}

var tagRules = tags.Rules{
	Duplicate: tags.Refusal{Reason: "DuplicateTagKeys", Message: "The tag key '{key}' is specified more than once"},
	Reserved: tags.Refusal{Reason: ValidationError,
		Message: "Tag keys starting with 'aws:' are reserved for internal use"},
	TooMany: tags.Refusal{Reason: "TooManyTags", Message: "The maximum number of tags of a resource is 50"},
}

// Sorted returns the tags, sorted by key.
func (t Tags) Sorted() tags.Set { return tags.FromMap(t) }

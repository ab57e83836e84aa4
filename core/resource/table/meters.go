package table

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

const accountLength = 12

// Billed returns the declaration of products.
func Billed(products ...meter.Product) Declaration { return Declaration{Products: products} }

// OnePerRecord is the Usage of a table whose records each count once for a usage type.
func OnePerRecord[T any](usageType string) func(*T) []meter.Level {
	return func(*T) []meter.Level { return meter.One(usageType) }
}

// OnlyCounts is the Usage of a table whose resources have no usage levels, only counts from a meter.Tally.
func OnlyCounts[T any](*T) []meter.Level { return nil }

func (t *Table[T]) readUsage(name string, value []byte) (r meter.Reading, _ error) {
	record, err := t.Decode(value)
	if err != nil {
		return r, err
	}
	t.Resources(record, func(resource string, set tags.Set) {
		if r.Tags == "" {
			r.Resource = meter.Resource{Account: name[:accountLength], Service: t.Service, ID: resource}
			r.Tags, r.Levels = meter.EncodeTags(set), t.Usage(record)
		}
	})
	return r, nil
}

// readEC2Tags reads the tags of metered EC2 resources.
func readEC2Tags(name string, value []byte) (meter.Reading, error) {
	account, id := name[:accountLength], name[accountLength:]
	kind, _, _ := strings.Cut(id, "-")
	if !slices.Contains([]string{"cr", "eipalloc", "eni", "i", "nat", "snap", "vol"}, kind) {
		return meter.Reading{}, nil
	}
	set, err := tags.Decode(value)
	return meter.Reading{Resource: meter.EC2(account, id), Tags: meter.EncodeTags(set)}, err
}

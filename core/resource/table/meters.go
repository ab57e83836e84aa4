package table

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

const accountLength = 12

// Billed returns a declaration of the products that appear on bills.
func Billed(products ...meter.Product) Declaration { return Declaration{Products: products} }

// OnePerRecord returns a Table.Usage function that bills each record as one unit of usageType.
func OnePerRecord[T any](usageType string) func(*T) []meter.Level {
	return func(*T) []meter.Level { return meter.One(usageType) }
}

// OnlyCounts is the Table.Usage function for resources that are billed only for the requests or traffic that a
// meter.Tally counts.
func OnlyCounts[T any](*T) []meter.Level { return nil }

// readUsage implements meter.Meter.Read. It attributes a record's usage to the first of its resources.
func (t *Table[T]) readUsage(name string, value []byte) (r meter.Reading, _ error) {
	record, err := t.Decode(value)
	if err != nil {
		return r, err
	}
	t.Resources(record, func(resource string, set tags.Set) {
		// EncodeTags never returns "", so only the first resource passes.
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

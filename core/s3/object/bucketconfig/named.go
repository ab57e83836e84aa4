package bucketconfig

import (
	"encoding/xml"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// parseNamed decodes a named configuration. It is stored as the content of its root element, which the front end has
// checked and written again.
func parseNamed(data []byte, into any) error {
	return xml.Unmarshal(slices.Concat([]byte("<c>"), data, []byte("</c>")), into)
}

// Inventory is an S3 Inventory configuration.
type Inventory struct {
	Enabled     bool     `xml:"IsEnabled"`
	Prefix      string   `xml:"Filter>Prefix"`
	Versions    string   `xml:"IncludedObjectVersions"` // All or Current
	Fields      []string `xml:"OptionalFields>Field"`
	Frequency   string   `xml:"Schedule>Frequency"` // Daily or Weekly
	Destination struct {
		Account string `xml:"AccountId"` // must own the bucket; may be empty
		ARN     string `xml:"Bucket"`
		Format  string
		Prefix  string
		SSES3   *struct{} `xml:"Encryption>SSE-S3"`
		KMSKey  string    `xml:"Encryption>SSE-KMS>KeyId"`
	} `xml:"Destination>S3BucketDestination"`
}

// ParseInventory parses a stored configuration.
func ParseInventory(data []byte) (*Inventory, error) {
	c := new(Inventory)
	return c, parseNamed(data, c)
}

// MetricsFilter is a request metrics configuration.
type MetricsFilter struct {
	ID          string
	Prefix      string
	Tags        []tagging.Tag
	AccessPoint bool // the filter names an access point, so it matches no request
}

// ParseMetricsFilter parses a stored configuration.
func ParseMetricsFilter(data []byte) (MetricsFilter, error) {
	type conditions struct {
		Prefix         string
		Tag            []tagging.Tag
		AccessPointArn *string
		And            *conditions
	}
	var c struct {
		ID     string `xml:"Id"`
		Filter conditions
	}
	err := parseNamed(data, &c)
	if c.Filter.And != nil {
		c.Filter = *c.Filter.And
	}
	return MetricsFilter{c.ID, c.Filter.Prefix, c.Filter.Tag, c.Filter.AccessPointArn != nil}, err
}

// Selects reports whether the filter matches a request. The key is empty for bucket-level requests. Selects calls tags,
// which returns alternating tag keys and values, only if it needs them.
func (f *MetricsFilter) Selects(key string, tags func() []string) bool {
	return !f.AccessPoint && strings.HasPrefix(key, f.Prefix) &&
		!slices.ContainsFunc(f.Tags, func(t tagging.Tag) bool { return key == "" || !hasTag(tags(), t) })
}

package rows

import (
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// AWS's usage types for requests and their bodies.
const (
	WritesAndLists, OtherRequests = "Requests-Tier1", "Requests-Tier2"
	TrafficIn, TrafficOut         = "DataTransfer-In-Bytes", "DataTransfer-Out-Bytes"
)

// RestoredCopy is the usage type of restored archives, in bytes times days. A restore counts in advance, because
// nothing runs when it expires.
const RestoredCopy = "RestoredCopy-ByteDays"

// Metered returns the billing resource for a bucket.
func Metered(account, bucket string) meter.Resource {
	return meter.Resource{Account: account, Service: "s3", ID: bucket}
}

func product() meter.Product {
	types := map[string]meter.Unit{
		WritesAndLists: meter.Requests, OtherRequests: meter.Requests, TrafficIn: meter.GiBs, TrafficOut: meter.GiBs,
		RestoredCopy: {Name: "GB-Day", FOCUS: "GiB-Days", Size: meter.GiB},
	}
	for class := range uint8(storageclass.Count) {
		types[storageclass.UsageType(class)] = meter.GiBMonths
		if retrieval := storageclass.RetrievalType(storageclass.Name(class)); retrieval != "" {
			types[retrieval] = meter.GiBs
		}
	}
	return meter.Product{
		Service: "s3", Code: "AmazonS3", Name: "Amazon Simple Storage Service",
		Category: "Storage", Subcategory: "Object Storage", Types: types,
	}
}

func (b *Bucket) tagSet() tags.Set {
	return opt.Map(tagging.FromPairs(b.Tags), func(t tagging.Tag) tags.Tag { return tags.Tag(t) })
}

// meterBucket meters a bucket row. It reports no storage level, because bucket size is metered through deltas.
func meterBucket(name string, value []byte) (meter.Reading, error) {
	var b Bucket
	err := Decode(value, &b)
	return meter.Reading{Resource: Metered(b.Account, name), Tags: meter.EncodeTags(b.tagSet())}, err
}

package kms

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// The usage types of AWS.
const keyUsage, callUsage = "KMS-Keys", "KMS-Requests"

// meterKey meters a key for billing. As in AWS, service-managed keys and keys pending deletion are not counted.
func meterKey(id string, value []byte) (meter.Reading, error) {
	var k keyRecord
	if err := schema.Decode(value, &k); err != nil || k.Managed || k.Deletion != 0 {
		return meter.Reading{}, err
	}
	return meter.Reading{
		Resource: meter.Resource{Account: k.Account, Service: "kms", ID: "key/" + id},
		Levels:   meter.One(keyUsage), Tags: meter.EncodeTags(tags.FromMap(k.Tags)),
	}, nil
}

func billed() table.Declaration {
	return table.Billed(meter.Product{
		Service: "kms", Code: "awskms", Name: "AWS Key Management Service",
		Category: "Security", Subcategory: "Secret Management", Signing: "kms", Calls: callUsage,
		Types: map[string]meter.Unit{keyUsage: meter.MonthsOf("Key"), callUsage: meter.Requests},
	})
}

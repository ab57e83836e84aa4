package secret

import (
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// The usage types of AWS.
const secretUsage, callUsage = "AWSSecretsManager-Secrets", "AWSSecretsManagerAPIRequest"

// usage returns the secret's billable usage. As in AWS, a secret scheduled for deletion is free.
func (s *Secret) usage() []meter.Level {
	if !s.Deleted.IsZero() {
		return nil
	}
	return meter.One(secretUsage)
}

func billed() table.Declaration {
	return table.Billed(meter.Product{
		Service: "secretsmanager", Code: "AWSSecretsManager", Name: "AWS Secrets Manager",
		Category: "Security", Subcategory: "Secret Management", Signing: "secretsmanager", Calls: callUsage,
		Types: map[string]meter.Unit{secretUsage: meter.MonthsOf("Secret"), callUsage: meter.Requests},
	})
}

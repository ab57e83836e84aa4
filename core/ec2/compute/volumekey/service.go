package volumekey

import (
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	IAM *iam.Service
	KMS *kms.Service
}

// Service creates and opens the data keys of volumes and snapshots. It is safe for concurrent use.
type Service struct {
	iam *iam.Service
	kms *kms.Service
}

// New returns a Service.
func New(c Config) *Service {
	return &Service{
		iam: c.IAM,
		kms: c.KMS,
	}
}

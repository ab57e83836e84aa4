package balancer

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"io"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Limits that the operator cannot change.
const (
	MaxListeners       = 50   // per load balancer
	MaxRules           = 100  // per load balancer, without the default rules
	MaxGroups          = 100  // per load balancer
	MaxGroupsPerAction = 5    // per forward action
	MaxConditionValues = 5    // per rule
	MaxWildcards       = 6    // per rule
	MaxSNICertificates = 25   // per load balancer
	MaxTargets         = 1000 // per target group, including draining targets
	MaxSecurityGroups  = 5    // per load balancer
	MaxPolicies        = 100  // per classic load balancer

	maxRecordBytes = 512 << 10
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Store   kv.Store
	Region  string
	Network *network.Service
	Quotas  *quota.Service
	Sealer  *iam.Sealer
	// CheckLogBucket returns an error unless the load balancer can deliver a kind of logs. nil refuses all logs.
	CheckLogBucket func(_ context.Context, _ *Balancer, kind int) error
	// OpenObject returns the content and the size of an object in S3.
	OpenObject func(_ context.Context, who iam.Principal, bucket, key, version string) (io.ReadCloser, int64, error)
}

// Service manages load balancers and their certificates. It is safe for concurrent use.
type Service struct{ cfg Config }

// NewService returns a Service. It starts no work.
func NewService(c Config) *Service { return &Service{c} }

// View calls f with a snapshot of an account's resources. Changes made by f are discarded.
func (s *Service) View(ctx context.Context, account string, f func(*Tx) error) error {
	nets, err := s.cfg.Network.Account(account)
	if err != nil {
		return err
	}
	defer nets.Release()
	return controlstore.View(ctx, s.cfg.Store, "balancer.View", func(v kv.View) error {
		return f(s.begin(v, new(kv.Batch), account, nets))
	})
}

// Update calls f, checks the records that f has changed, and commits all of them or none. After a conflict with another
// change, Update calls f again.
func (s *Service) Update(ctx context.Context, account string, f func(*Tx) error) error {
	nets, err := s.cfg.Network.Account(account)
	if err != nil {
		return err
	}
	defer nets.Release()
	return controlstore.UpdateView(ctx, s.cfg.Store, "balancer.Update", func(v kv.View, b *kv.Batch) error {
		tx := s.begin(v, b, account, nets)
		if err := f(tx); err != nil {
			return err
		}
		return tx.flush(ctx)
	}, s.cfg.Network)
}

func randomID() string {
	var id [8]byte
	rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

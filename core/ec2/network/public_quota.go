package network

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/aureole-cloud/aureole/core/resource/quota"
)

// PublicQuota limits the public IPv4 addresses of an account: its Elastic IPs, and the automatic addresses of its
// instances and load balancers. The server derives the default from the pool; see [DefaultPublicQuota].
var PublicQuota = quota.Define(quota.Spec{Name: "public-addresses", Default: quota.Unlimited, Reason: LimitAddresses})

// DefaultPublicQuota returns a quarter of the addresses that a pool gives out, and at least 1.
func DefaultPublicQuota(pool []netip.Prefix) int64 {
	var size int64
	for _, p := range pool {
		// The first and last addresses of a range are not used.
		size += 1<<(32-p.Bits()) - 2
	}
	return max(size/4, 1)
}

// publicOf returns how many public addresses an account has.
func (st *state) publicOf(account string) int {
	return st.elasticIPs.byAccount.count(account) + st.nics.ofAccount.of(account).automatic
}

// chargePublic charges one public address to an account's quota.
func (tx *Tx) chargePublic(account string) error {
	limit := tx.s.conf.Quotas.Limit(account, PublicQuota)
	return tx.quota(account, quotaPublic, tx.state().publicOf(account), int(limit), LimitAddresses, fmt.Sprintf(
		"The maximum number of addresses has been reached: the quota '%s' of the account is %d.", PublicQuota, limit))
}

// meterPublic is the quota.Meter of PublicQuota.
func (s *Service) meterPublic(_ context.Context, account string) (int64, error) {
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(account)); err != nil {
		return 0, err
	}
	return int64(s.mu.state.publicOf(account)), nil
}

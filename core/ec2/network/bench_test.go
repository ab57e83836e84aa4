package network

import (
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// crowd creates n interfaces in one group and returns their instances.
func crowd(b *testing.B, s *Service, n int) []string {
	b.Helper()
	var all []string
	for len(all) < n {
		testutil.Must(b, s.inTx(b.Context(), alice, func(tx *Tx) error {
			for range 50 {
				nic, err := tx.CreateInterface(InterfaceSpec{
					Attach: &Attach{Instance: ids.New(ids.Instance), DeleteOnTermination: true}, AutoPublic: new(false),
				})
				if err != nil {
					return err
				}
				all = append(all, nic.Attachment.Instance)
			}
			return nil
		}))
	}
	return all
}

// BenchmarkDesired measures how long a host with 2,000 interfaces takes to compute its desired state after a change.
func BenchmarkDesired(b *testing.B) {
	s := open(b)
	all := crowd(b, s, 2000)
	for b.Loop() {
		testutil.MustGet(s.DesiredFor(b.Context(), "host", slices.Values(all)))(b)
	}
}

// BenchmarkCreateInterface measures the network's part of a launch, including the commit, among 2,000 interfaces.
func BenchmarkCreateInterface(b *testing.B) {
	s := open(b)
	crowd(b, s, 2000)
	for b.Loop() {
		instance := ids.New(ids.Instance)
		testutil.Must(b, s.inTx(b.Context(), alice, func(tx *Tx) error {
			_, err := tx.CreateInterface(InterfaceSpec{
				Attach: &Attach{Instance: instance, DeleteOnTermination: true}, AutoPublic: new(false),
			})
			return err
		}))
		testutil.Must(b, s.inTx(b.Context(), alice, func(tx *Tx) error { return tx.ReleaseInstance(instance) }))
	}
}

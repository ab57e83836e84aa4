package balancing

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/balancer/proxy"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestChangesOfHealthAreCommittedWithinTheShareOfAnAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t.Context(), Config{Store: localtest.Open(t, vfs.NewMem())})
		changed := &state{&proxy.Config{Groups: map[string]*proxy.Group{"g": {Members: make([]proxy.Member, 1000)}}},
			map[string]proxy.Result{"": {Healthy: true}}}
		postponed := func(account, id string) bool {
			s, r := c.ensure(&network.Frontend{ID: id, Account: account}), &records{balancer: new(balancer.Balancer)}
			return testutil.MustGet(c.report(t.Context(), s, r, changed, nil))(t)
		}
		for range 100 {
			postponed("a", "first")
		}
		if same, other := postponed("a", "second"), postponed("b", "third"); !same || other {
			t.Errorf("after 100 changes, the account waits = %t and another = %t, want true and false", same, other)
		}
		time.Sleep(3 * time.Second)
		if postponed("a", "first") {
			t.Error("the account still waits after three seconds")
		}
	})
}

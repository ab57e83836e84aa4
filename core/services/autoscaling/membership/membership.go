// Package membership tells hosts which Auto Scaling group an instance is in, and its target lifecycle state, without
// reading the group. Package autoscaling writes both in the commits that change the group.
package membership

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const ownerPrefix = "asg:"

// RowPrefix is the prefix of the row keys with target states.
const RowPrefix = "scale.t"

// InService is the target state of a member that has no row.
const InService = "InService"

// Owner returns the value of records.Instance.Fleet for the members of a group.
func Owner(group string) string { return ownerPrefix + group }

// Group is the reverse of Owner. It returns false for an instance that is in no group.
func Group(owner string) (name string, ok bool) { return strings.CutPrefix(owner, ownerPrefix) }

// Row returns the key of the row with a member's target state.
func Row(account, instance string) []byte { return []byte(RowPrefix + account + instance) }

// TargetState returns a state such as InService or Warmed:Stopped for a member of a group, and "" for other instances.
func TargetState(ctx context.Context, store kv.Store, i *records.Instance) (string, error) {
	if _, ok := Group(i.Fleet); !ok {
		return "", nil
	}
	value, err := store.Get(ctx, kv.Control, Row(i.Account, i.ID))
	if err != nil {
		// A missing row means InService.
		return InService, records.IgnoreNotFound(err)
	}
	return string(value.Data), nil
}

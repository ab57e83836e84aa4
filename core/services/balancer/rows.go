package balancer

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The prefixes of the rows in the control shard. The account follows, then "c" for the classic API or "v" for ELBv2,
// and the name.
const (
	BalancerRowPrefix = "elb.b"
	GroupRowPrefix    = "elb.g"
)

const schema controlstore.Schema = 1

func row(prefix, account, id string) []byte {
	if isClassic(id) {
		return []byte(prefix + account + "c" + nameIn(id))
	}
	return []byte(prefix + account + "v" + nameIn(id))
}

func isClassic(id string) bool { return strings.HasPrefix(id, "classic/") }

// BalancerRow returns the key of a balancer's row.
func BalancerRow(account, id string) []byte { return row(BalancerRowPrefix, account, id) }

// GroupRow returns the key of a target group's row.
func GroupRow(account, id string) []byte { return row(GroupRowPrefix, account, id) }

func decode(value []byte, record any) error {
	text, err := schema.Open(value)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, record)
}

// read decodes a row into record. The revision is 0 if the row does not exist.
func read(v kv.View, key []byte, record any) (kv.Index, error) {
	value, err := v.Get(key)
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	if err := decode(value.Data, record); err != nil {
		return 0, fmt.Errorf("row %s: %w", key, err)
	}
	return value.Revision, nil
}

// matches reports whether ref is id, or names the same row without the random digits.
func matches(ref, id string) bool { return ref == id || strings.Count(ref, "/") == 1 }

// ReadBalancer returns a balancer, or nil if it does not exist.
func ReadBalancer(v kv.View, account, id string) (b *Balancer, err error) {
	b = new(Balancer)
	if revision, err := read(v, BalancerRow(account, id), b); revision == 0 || !matches(id, b.ID) {
		return nil, err
	}
	return b, nil
}

// ReadGroup returns a target group, or nil if it does not exist.
func ReadGroup(v kv.View, account, id string) (g *TargetGroup, err error) {
	g = new(TargetGroup)
	if revision, err := read(v, GroupRow(account, id), g); revision == 0 || !matches(id, g.ID) {
		return nil, err
	}
	return g, nil
}

package hostaccess

import (
	"encoding/json"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// publicAddress lets a host add or remove only its own claim on a public address. The batch must have a condition on
// the row, so checkBatch has verified that the host may read it.
func (w *write) publicAddress(op kv.Op, _ string) bool {
	v, err := w.Get(op.Key)
	if !w.unchanged(op.Key, v, err) || op.Kind == kv.OpAdd {
		return false
	}
	owner, claims, ok := w.decodeHolder(v.Data)
	newOwner, newClaims := "", []string(nil)
	if ok && op.Kind == kv.OpPut {
		newOwner, newClaims, ok = w.decodeHolder(op.Value)
	}
	return ok && slices.Equal(claims, newClaims) && newOwner == owner
}

// decodeHolder returns the owner of a public address, and the other hosts that claim the address.
func (w *write) decodeHolder(data []byte) (owner string, others []string, ok bool) {
	body, err := records.Schema.Open(data)
	if err != nil || !hasDistinctFields(body) {
		return "", nil, false
	}
	fields, rest, err := msgp.ReadMapStrIntfBytes(body, nil)
	// "i" is the owner's id, and "h" lists the claiming hosts.
	owner, ok = fields["i"].(string)
	hosts, isList := fields["h"].([]any)
	for _, h := range hosts {
		host, isText := h.(string)
		ok = ok && isText
		if host != w.host {
			others = append(others, host)
		}
	}
	// Reject trailing bytes, a repeated claim by this host, and any other field.
	return owner, others, ok && err == nil && len(rest) == 0 && len(hosts) <= len(others)+1 &&
		(len(fields) == 1 || isList && len(fields) == 2)
}

// natGateway lets a NAT gateway's assigned host set ServedBy to itself, and nothing else.
func (w *write) natGateway(op kv.Op, _ string) bool {
	c, ok := changeOf[network.NATGateway](w, op)
	if !ok || c.before.Host != w.host {
		return false
	}
	c.before.ServedBy = w.host
	return putsExactly(op, c.before)
}

// frontend lets a host update Failure, Withdrawn and ServedBy of the load balancer nodes assigned to it.
func (w *write) frontend(op kv.Op, _ string) bool {
	c, ok := changeOf[network.Frontend](w, op)
	if !ok || c.after == nil || !slices.Contains(c.before.Hosts(), w.host) ||
		len(c.after.Placed) != len(c.before.Interfaces) {
		return false
	}
	nodes := c.before.Nodes()
	for k, given := range c.after.Placed {
		if n := &nodes[k]; n.Host == w.host && len(given.Failure) <= maxText {
			n.Failure, n.Withdrawn = given.Failure, given.Withdrawn
			if given.ServedBy == w.host {
				n.ServedBy = w.host
			}
		}
	}
	return putsExactly(op, c.before.WithNodes(nodes))
}

// targetHealth lets a host of a load balancer report on the targets of that load balancer.
func (w *write) targetHealth(op kv.Op, rest string) bool {
	var group balancer.TargetGroup
	var f network.Frontend
	key := []byte(balancer.GroupRowPrefix + rest)
	v, err := w.Get(key)
	// Follow the target group (JSON after a version byte) to its load balancer, which must be placed on this host.
	return op.Kind == kv.OpPut && w.unchanged(key, v, err) && len(v.Data) > 0 &&
		w.holds(true, json.Unmarshal(v.Data[1:], &group)) &&
		w.load([]byte(network.FrontendRowPrefix+group.Balancer), &f) && slices.Contains(f.Hosts(), w.host) &&
		balancer.ValidObserved(op.Value)
}

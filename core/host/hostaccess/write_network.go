package hostaccess

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// networkInterface lets a host complete or end an attachment to an instance of the batch, and release addresses.
func (w *write) networkInterface(op kv.Op, id string) bool {
	c, ok := changeOf[network.Interface](w, op)
	if !ok || c.before.Attachment == nil || w.changedInstance(c.before.Attachment.Instance) == nil {
		return false
	}
	nic, at := *c.before, *c.before.Attachment
	if w.interfaces = append(w.interfaces, c); c.after == nil {
		w.deleted = append(w.deleted, nic.Account+id)
		return at.DeleteOnTermination
	}
	if nic.Attachment = nil; c.after.Attachment != nil {
		at.State, nic.Attachment = c.after.Attachment.State, &at
	}
	nic.Addresses = c.after.Addresses
	if len(at.State) > maxName {
		return false
	}
	return puts(op, &nic) && slices.EqualFunc(c.before.Addresses, nic.Addresses, func(a, b network.Address) bool {
		return a == b || a.Allocation == "" && b == network.Address{Private: a.Private}
	})
}

// deletesInterface reports whether the batch deletes an interface that match accepts.
func (w *write) deletesInterface(match func(*network.Interface) bool) bool {
	return slices.ContainsFunc(w.interfaces, func(c change[network.Interface]) bool {
		return c.after == nil && match(c.before)
	})
}

func (w *write) privateAddress(op kv.Op, rest string) bool {
	subnet, text, _ := strings.Cut(rest, "/")
	a, err := netip.ParseAddr(text)
	return err == nil && op.Kind == kv.OpDelete && w.deletesInterface(func(nic *network.Interface) bool {
		return nic.Subnet == subnet && (slices.Contains(nic.AppendKeys(nil), a) ||
			slices.ContainsFunc(nic.Prefixes, func(p netip.Prefix) bool { return p.Contains(a) }))
	})
}

// publicAddress lets a host change its own claim, and release an address that leaves an interface of the batch. The
// row has a condition, and so is in the host's share.
func (w *write) publicAddress(op kv.Op, address string) bool {
	v, err := w.Get(op.Key)
	if !w.unchanged(op.Key, v, err) || op.Kind == kv.OpAdd {
		return false
	}
	owner, claims, ok := w.decodeHolder(v.Data)
	newOwner, newClaims := "", []string(nil)
	if ok && op.Kind == kv.OpPut {
		newOwner, newClaims, ok = w.decodeHolder(op.Value)
	}
	keeps := func(a network.Address) bool { return a.Public.String() == address }
	releases := func(c change[network.Interface]) bool {
		return c.before.ID == owner && (c.after == nil || !slices.ContainsFunc(c.after.Addresses, keeps))
	}
	return ok && slices.Equal(claims, newClaims) &&
		(newOwner == owner || newOwner == "" && slices.ContainsFunc(w.interfaces, releases))
}

// decodeHolder returns the owner of a public address, and the other hosts that claim the address.
func (w *write) decodeHolder(data []byte) (owner string, others []string, ok bool) {
	body, err := records.Schema.Open(data)
	if err != nil || !hasDistinctFields(body) {
		return "", nil, false
	}
	fields, rest, err := msgp.ReadMapStrIntfBytes(body, nil)
	owner, ok = fields["i"].(string)
	hosts, isList := fields["h"].([]any)
	for _, h := range hosts {
		host, isText := h.(string)
		if ok = ok && isText; host != w.host {
			others = append(others, host)
		}
	}
	return owner, others, ok && err == nil && len(rest) == 0 && len(hosts) <= len(others)+1 &&
		(len(fields) == 1 || isList && len(fields) == 2)
}

func (w *write) elasticIP(op kv.Op, _ string) bool {
	c, ok := changeOf[network.ElasticIP](w, op)
	if !ok || !w.deletesInterface(func(nic *network.Interface) bool { return nic.ID == c.before.Interface }) {
		return false
	}
	c.before.Association, c.before.Interface, c.before.Private = "", "", netip.Addr{}
	return puts(op, c.before)
}

func (w *write) flowLog(op kv.Op, id string) bool {
	var l network.FlowLog
	if op.Kind != kv.OpDelete || !w.load(op.Key, &l) {
		return false
	}
	w.deleted = append(w.deleted, l.Account+id)
	return w.deletesInterface(func(nic *network.Interface) bool { return nic.ID == l.Resource })
}

func (w *write) networkCounter(op kv.Op, rest string) bool {
	of, _, _ := strings.Cut(rest[min(1, len(rest)):], "/")
	return op.Kind == kv.OpAdd && op.Delta <= 0 &&
		slices.ContainsFunc(w.interfaces, func(c change[network.Interface]) bool {
			nic, subnet := c.before, new(network.Subnet)
			return of == nic.Account || of == nic.VPC || of == nic.Subnet || slices.Contains(nic.Groups, of) ||
				w.load([]byte(network.SubnetPrefix+nic.Subnet), subnet) && subnet.IPv6 != nil && of == subnet.IPv6.ID
		})
}

func (w *write) natGateway(op kv.Op, _ string) bool {
	c, ok := changeOf[network.NATGateway](w, op)
	if !ok || c.before.Host != w.host {
		return false
	}
	c.before.ServedBy = w.host
	return puts(op, c.before)
}

func (w *write) frontend(op kv.Op, _ string) bool {
	c, ok := changeOf[network.Frontend](w, op)
	if !ok || c.after == nil || c.before.Host != w.host || len(c.after.Failure) > maxText {
		return false
	}
	if c.before.Failure = c.after.Failure; c.after.ServedBy == w.host {
		c.before.ServedBy = w.host
	}
	return puts(op, c.before)
}

// targetHealth lets the host of a load balancer report on the targets of that balancer.
func (w *write) targetHealth(op kv.Op, rest string) bool {
	var group balancer.TargetGroup
	var f network.Frontend
	key := []byte(balancer.GroupRowPrefix + rest)
	v, err := w.Get(key)
	return op.Kind == kv.OpPut && w.unchanged(key, v, err) && len(v.Data) > 0 &&
		w.holds(true, json.Unmarshal(v.Data[1:], &group)) &&
		w.load([]byte(network.FrontendRowPrefix+group.Balancer), &f) && f.Host == w.host
}

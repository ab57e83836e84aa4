package hostaccess

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// reach describes which rows under a key prefix a host may read.
type reach int

const (
	allRows   reach = iota
	oneRow          // only the row whose key equals the prefix
	byID            // any row, but no scan
	ownRow          // only prefix + host id
	ownRows         // rows under prefix + host id + "/"
	byAccount       // rows under prefix + account, for accounts that the host serves
)

// family is a read rule for the rows with a key prefix.
type family struct {
	prefix string
	reach  reach
}

// families lists the control shard rows that a host may read besides its share (the rows replicated to it). Keep
// SECURITY.md in sync with it.
func families() (all []family) {
	add := func(r reach, prefixes ...string) {
		for _, prefix := range prefixes {
			all = append(all, family{prefix, r})
		}
	}
	add(byID, records.InstancePrefix, records.VolumePrefix, records.SnapshotPrefix) // redacted by filter
	add(byID, records.UsedPrefix, quota.RecountPrefix)
	add(ownRow, records.LeasePrefix)
	add(ownRows, records.AssignmentPrefix, records.VolumeWorkPrefix, records.ObsoleteVolumePrefix)
	add(allRows, cluster.RowPrefix, repair.RingRow, records.HostPrefix, records.HostDigestPrefix)
	add(oneRow, rows.CtlShards, rows.CtlSpread)
	add(byAccount, records.RulePrefix, records.GroupPrefix, tags.RowPrefix, membership.RowPrefix,
		balancer.BalancerRowPrefix, balancer.GroupRowPrefix, balancer.ObservedRowPrefix, balancer.CertificateRowPrefix,
		balancer.TrustStoreRowPrefix,
		iam.CertificateRowPrefix)
	return all
}

func hasPrefix(key []byte, prefix string) bool {
	return len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix
}

// declared reports whether a family lets the host read a key. If span is not 0, the host may also scan the rows that
// share the key's first span bytes.
func (c *call) declared(key []byte) (ok bool, span int, err error) {
	if c.shard != kv.Control {
		return false, 0, nil
	}
	at := slices.IndexFunc(c.readable, func(f family) bool { return hasPrefix(key, f.prefix) })
	if at < 0 {
		return false, 0, nil
	}
	f := c.readable[at]
	rest := key[len(f.prefix):]
	switch f.reach {
	case allRows:
		ok, span = true, len(f.prefix)
	case oneRow:
		ok = len(rest) == 0
	case byID:
		ok = true
	case ownRow:
		ok = string(rest) == c.host
	case ownRows:
		ok, span = hasPrefix(rest, c.host+"/"), len(f.prefix)+len(c.host)+1
	case byAccount:
		ok, err = c.worksFor(controlstore.AccountInKey(key))
		span = len(f.prefix) + records.AccountIDLength
	}
	return ok, span, err
}

// worksFor reports whether the host runs something for an account, or has work on one of its volumes.
func (c *call) worksFor(account string) (bool, error) {
	if account == "" {
		return false, nil
	}
	ok, err := c.inShare(c.ctx, c.host, func(s share.Scope) bool {
		return s.HasTopic(controlstore.AccountTopic(account))
	})
	if ok || err != nil {
		return ok, err
	}
	v := c.control
	if v == nil {
		if v, err = c.cfg.Replica.View(c.ctx, kv.Control); err != nil {
			return false, err
		}
		defer v.Close()
	}
	return anyVolume(v, c.host, account, func(*records.Volume) (bool, error) { return true, nil })
}

func (c *call) mayRead(key []byte) (bool, error) {
	if ok, _, err := c.declared(key); ok || err != nil || c.shard != kv.Control {
		return ok, err
	}
	return c.HasRow(c.ctx, c.host, key)
}

func (c *call) checkScan(o kv.ScanOptions) error {
	ok, span, err := c.declared(o.Lower)
	// The whole range must lie within the prefix that the host may scan.
	if !ok || span == 0 || len(o.Upper) == 0 || bytes.Compare(o.Upper, keys.PrefixEnd(o.Lower[:span])) > 0 {
		return cmp.Or(err, refuse("scan from", o.Lower))
	}
	return err
}

// filter returns the part of a row read that the host is allowed to see.
func (c *call) filter(key []byte, v kv.Value, result error) (kv.Value, error) {
	if result != nil && !errors.Is(result, kv.ErrNotFound) {
		return kv.Value{}, result
	}
	ok, err := c.mayRead(key)
	if !ok && err == nil {
		err = refuse("read", key)
		if c.isLate(key) {
			return kv.Value{}, err
		}
	}
	if err := cmp.Or(c.logRefusal(err), result); err != nil {
		return kv.Value{}, err
	}
	var location controlstore.Record
	switch {
	case hasPrefix(key, records.InstancePrefix):
		location, err = c.foreignInstance(v.Data)
	case hasPrefix(key, records.VolumePrefix):
		location, err = c.foreignVolume(v.Data)
	case hasPrefix(key, records.SnapshotPrefix):
		location, err = snapshotOutline(v.Data)
	}
	if location != nil {
		v.Data = records.Schema.Encode(location)
	}
	if err != nil {
		return kv.Value{}, err
	}
	return v, nil
}

// isLate reports whether a row belongs to an account that the host served within the last minute. An honest host may
// still request such a row while it stops a load balancer, so the refusal does not indicate an attack.
func (c *call) isLate(key []byte) bool {
	return c.shard == kv.Control &&
		slices.ContainsFunc(c.readable,
			func(f family) bool { return f.reach == byAccount && hasPrefix(key, f.prefix) }) &&
		c.servedWithin(time.Minute, c.host, controlstore.AccountInKey(key))
}

// foreignInstance returns an instance record redacted to its location, or nil if the host has that instance or one of
// its volumes.
func (c *call) foreignInstance(data []byte) (controlstore.Record, error) {
	var i records.Instance
	if err := records.Schema.Decode(data, &i); err != nil || i.Host == c.host || i.MoveTo == c.host {
		return nil, err
	}
	for _, disk := range i.Disks {
		d, _, err := records.GetVolume(c, i.Account, disk.Volume)
		if records.IgnoreNotFound(err) != nil || err == nil && d.Host == c.host {
			return nil, err
		}
	}
	return &records.Instance{ID: i.ID, Account: i.Account, Host: i.Host}, nil
}

// foreignVolume returns a volume record redacted to its location, or nil if the host has a copy of the volume or an
// instance that it is attached to.
func (c *call) foreignVolume(data []byte) (controlstore.Record, error) {
	var d records.Volume
	if err := records.Schema.Decode(data, &d); err != nil || d.Host == c.host || d.MirrorHost == c.host {
		return nil, err
	}
	for _, id := range d.Instances() {
		i, _, err := records.GetInstance(c, d.Account, id)
		if records.IgnoreNotFound(err) != nil || slices.Contains(i.AssignedTo(), c.host) {
			return nil, err
		}
	}
	// A previous host must see that the volume is encrypted, to remove the key from its hypervisor.
	return &records.Volume{ID: d.ID, Account: d.Account, Host: d.Host, Key: records.SealedKey{ID: d.Key.ID}}, nil
}

// snapshotOutline returns the snapshot fields that a host needs to warm an image.
func snapshotOutline(data []byte) (controlstore.Record, error) {
	var p records.Snapshot
	err := records.Schema.Decode(data, &p)
	return &records.Snapshot{ID: p.ID, Account: p.Account, SizeGiB: p.SizeGiB, State: p.State}, err
}

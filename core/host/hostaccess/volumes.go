package hostaccess

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// anyVolume reports whether match accepts a volume that a host has work on, or a volume of an instance that the host
// has or is getting. An empty account stands for all accounts.
func anyVolume(v kv.View, host, account string, match func(*records.Volume) (bool, error)) (found bool, err error) {
	each := func(prefix string, visit func(account, id string) error) error {
		return records.Scan(v, prefix, func(key []byte, a *records.Assignment) error {
			if found || account != "" && a.Account != account {
				return nil
			}
			return records.IgnoreNotFound(visit(a.Account, string(key[len(prefix):])))
		})
	}
	// A host may still have these rows for resources that have left it, so the records are authoritative.
	err = each(records.VolumeWorkPrefix+host+"/", func(account, id string) error {
		d, _, err := records.GetVolume(v, account, id)
		if err == nil && d.Host == host {
			found, err = match(d)
		}
		return err
	})
	if found || err != nil {
		return found, err
	}
	err = each(records.AssignmentPrefix+host+"/", func(account, id string) error {
		i, _, err := records.GetInstance(v, account, id)
		if !slices.Contains(i.AssignedTo(), host) {
			return err
		}
		for _, disk := range i.Disks {
			d, _, err := records.GetVolume(v, account, disk.Volume)
			if err == nil && d.AttachedTo(id) {
				found, err = match(d)
			}
			if found || records.IgnoreNotFound(err) != nil {
				return err
			}
		}
		return nil
	})
	return found, err
}

// NeedsDataKey reports whether a host needs the data key that was made for the volume or snapshot id: for a volume that
// the host uses, or for the snapshot that such a volume was created from.
func NeedsDataKey(ctx context.Context, store kv.Store, host, id string) (needs bool, err error) {
	err = kv.Read(ctx, store, kv.Control, func(v kv.View) (err error) {
		needs, err = anyVolume(v, host, "", func(d *records.Volume) (bool, error) {
			return d.Key.For == id || d.From.Key.For == id, nil
		})
		return err
	})
	return needs, err
}

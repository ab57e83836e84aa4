package compute

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// To read items by their ids takes longer than to read as many in their order. So some indexes serve only an account
// with at least largeAccount instances, and only for a value that has at most fewMatches.
const largeAccount, fewMatches = 1000, 200

// filterIndex returns the ids of all items that can have a value for a filter, and perhaps others. ok is false if the
// filter has no index, or if that cannot be read: the listing then reads all items, and reports a lasting error.
type filterIndex func(v kv.View, account, name, value string) (ids []string, ok bool)

// Candidates returns the ids of all instances or volumes of an account that can match a value without wildcards of one
// of EC2's filters, and perhaps others. If ok is false, the caller must read all of the account's instead.
func (s *Service) Candidates(
	ctx context.Context, account string, kind ids.Kind, filter, value string,
) (found []string, ok bool) {
	var index filterIndex = indexedVolumes
	if kind == ids.Instance {
		index = s.indexedInstances
	}
	err := s.store.View(ctx, func(v kv.View) error {
		if n, err := records.CountInstances(v, account); err != nil || n < largeAccount {
			return err
		}
		found, ok = index(v, account, filter, value)
		return nil
	})
	return found, ok && err == nil && len(found) <= fewMatches
}

// indexedInstances is the filterIndex of instances.
func (s *Service) indexedInstances(v kv.View, account, name, value string) ([]string, bool) {
	var interfaces []string
	var err error
	switch name {
	case "vpc-id", "network-interface.vpc-id":
		interfaces = s.store.Network().InterfaceIDs(network.InVPC, value)
	case "subnet-id", "network-interface.subnet-id":
		interfaces = s.store.Network().InterfaceIDs(network.InSubnet, value)
	case "private-ip-address", "network-interface.addresses.private-ip-address":
		address, _ := netip.ParseAddr(value) // no subnet contains the zero value
		interfaces, err = network.InterfacesAt(v, s.store.Network().Subnets(account), address)
	case "block-device-mapping.volume-id":
		d, _, err := records.GetVolume(v, account, value)
		if err != nil {
			return nil, false
		}
		return d.Instances(), true
	default:
		return indexedByTag(v, account, ids.Instance, name, value)
	}
	if err != nil || len(interfaces) > fewMatches {
		return nil, false
	}
	return s.store.Network().Holders(interfaces...), true
}

// indexedVolumes is the filterIndex of volumes.
func indexedVolumes(v kv.View, account, name, value string) (found []string, ok bool) {
	switch name {
	case "volume-id":
		return []string{value}, true
	case "attachment.instance-id":
		i, _, err := records.GetInstance(v, account, value)
		for n := 0; err == nil && n < len(i.Disks); n++ {
			found = append(found, i.Disks[n].Volume)
		}
		return found, err == nil
	}
	return indexedByTag(v, account, ids.Volume, name, value)
}

// indexedByTag serves a filter "tag:<key>". It reads the tags of the account's resources of a kind, but no resource.
func indexedByTag(v kv.View, account string, kind ids.Kind, name, value string) (found []string, ok bool) {
	key, ok := strings.CutPrefix(name, "tag:")
	if !ok {
		return nil, false
	}
	tagged, prefix := tags.NewCursor(v, account), string(kind)+"-"
	err := tagged.Each(prefix, func(id string, set tags.Set) bool {
		if has, ok := set.Get(key); ok && has == value && strings.HasPrefix(id, prefix) {
			found = append(found, id)
		}
		return strings.HasPrefix(id, prefix) && len(found) <= fewMatches
	})
	return found, errors.Join(err, tagged.Close()) == nil
}

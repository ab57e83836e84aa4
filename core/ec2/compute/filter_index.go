package compute

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Point lookups are slower than a scan of as many rows. So some indexes are used only for accounts with at least
// largeAccount instances, and only for values with at most fewMatches matches.
const largeAccount, fewMatches = 1000, 200

// Candidates returns a superset of the ids of the instances, volumes, snapshots or images that match any value of an
// EC2 filter for an account. The values must have no wildcards. ok is false if the filter has no index or the index is
// unreadable. The caller must then scan all items, which surfaces any persistent error.
func (s *Service) Candidates(
	ctx context.Context, account string, kind ids.Kind, filter string, values ...string,
) (found []string, ok bool) {
	key, byTag := strings.CutPrefix(filter, "tag:")
	index := s.indexedInstances
	if kind == ids.Volume && filter == "attachment.instance-id" {
		index = attachedVolumes
	} else if kind != ids.Instance && !byTag {
		return nil, false
	}
	err := s.store.View(ctx, func(v kv.View) error {
		if kind == ids.Instance {
			// For a small account ok stays false, so the caller scans.
			if n, err := records.CountInstances(v, account); err != nil || n < largeAccount {
				return err
			}
		}
		if byTag {
			found, ok = indexedByTag(v, account, kind, key, values)
			return nil
		}
		for _, value := range values {
			var some []string
			some, ok = index(v, account, filter, value)
			if found = append(found, some...); !ok || len(found) > fewMatches {
				break
			}
		}
		return nil
	})
	return found, ok && err == nil && len(found) <= fewMatches
}

// indexedInstances returns the candidates for one value of a filter of instances.
func (s *Service) indexedInstances(v kv.View, account, name, value string) ([]string, bool) {
	nets, err := s.store.Network().Account(account)
	if err != nil {
		return nil, false
	}
	defer nets.Release()
	var interfaces []string
	switch name {
	case "vpc-id", "network-interface.vpc-id":
		interfaces = nets.InterfaceIDs(network.InVPC, value)
	case "subnet-id", "network-interface.subnet-id":
		interfaces = nets.InterfaceIDs(network.InSubnet, value)
	case "private-ip-address", "network-interface.addresses.private-ip-address":
		address, _ := netip.ParseAddr(value) // no subnet contains the zero value
		interfaces, err = network.InterfacesAt(v, nets.Subnets(), address)
	case "block-device-mapping.volume-id":
		d, _, err := records.GetVolume(v, account, value)
		if err != nil {
			return nil, false
		}
		return d.Instances(), true
	default:
		return nil, false
	}
	if err != nil || len(interfaces) > fewMatches {
		return nil, false
	}
	return nets.AttachedInstances(interfaces...), true
}

// attachedVolumes returns the candidates for one value of the filter attachment.instance-id.
func attachedVolumes(v kv.View, account, _, instance string) (found []string, ok bool) {
	i, _, err := records.GetInstance(v, account, instance)
	for n := 0; err == nil && n < len(i.Disks); n++ {
		found = append(found, i.Disks[n].Volume)
	}
	return found, err == nil
}

// indexedByTag serves a filter "tag:<key>". It reads the tags of the account's resources of a kind, but no resource.
func indexedByTag(v kv.View, account string, kind ids.Kind, key string, values []string) (found []string, ok bool) {
	tagged, prefix := tags.NewCursor(v, account), string(kind)+"-"
	if kind == ids.Image {
		prefix = "a" // also kernels and RAM disks: ami-, aki-, ari-
	}
	err := tagged.Each(prefix, func(id string, set tags.Set) bool {
		if has, ok := set.Get(key); ok && slices.Contains(values, has) && strings.HasPrefix(id, prefix) {
			found = append(found, id)
		}
		return strings.HasPrefix(id, prefix) && len(found) <= fewMatches
	})
	return found, errors.Join(err, tagged.Close()) == nil
}

package hosting

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// relayCandidates collects the host data needed to choose relays. A relay is the host that forwards inbound traffic for
// a block of public addresses; see network.Pool.
type relayCandidates struct {
	count      int      // number of the hosts that can relay, in any state
	ipv4, ipv6 []string // the hosts that can relay now
	lans       map[netip.Prefix]bool
}

func (c *relayCandidates) add(h *records.Host) {
	if h.Removed || !h.CanRelay || !addressesOf(h).address.IsValid() {
		return
	}
	for _, text := range h.LANs[:min(len(h.LANs), records.MaxLANs)] {
		if lan, err := netip.ParsePrefix(text); err == nil {
			c.lans[lan] = true
		}
	}
	c.count++
	if h.State == records.HostUp && !h.Draining {
		c.ipv4 = append(c.ipv4, h.ID)
		if !h.NoIPv6 {
			c.ipv6 = append(c.ipv6, h.ID)
		}
	}
}

// choose returns the relay of each block. A block on a LAN gets none, because other machines may have addresses there.
func (c *relayCandidates) choose(pool network.Pool, old map[netip.Prefix]string) map[netip.Prefix]string {
	lans := slices.Collect(maps.Keys(c.lans))
	onLAN := func(block netip.Prefix) bool { return slices.ContainsFunc(lans, block.Overlaps) }
	relays := spreadBlocks(slices.DeleteFunc(pool.Blocks(false), onLAN), c.ipv4, old)
	maps.Copy(relays, spreadBlocks(slices.DeleteFunc(pool.Blocks(true), onLAN), c.ipv6, old))
	return relays
}

// spreadBlocks divides blocks among hosts. A block keeps its old relay unless that host is missing or has more than its
// fair share. If no host is available, the old relays are kept, because without relays every host would need the
// records of all interfaces.
func spreadBlocks(blocks []netip.Prefix, hosts []string, old map[netip.Prefix]string) map[netip.Prefix]string {
	relays, capacity := map[netip.Prefix]string{}, make(map[string]int, len(hosts))
	for _, host := range hosts {
		capacity[host] = (len(blocks) + len(hosts) - 1) / len(hosts)
	}
	for _, block := range blocks {
		if host := old[block]; capacity[host] > 0 || host != "" && len(hosts) == 0 {
			relays[block] = host
			capacity[host]--
		}
	}
	next := 0
	for _, block := range blocks {
		for ; relays[block] == "" && len(hosts) > 0; next++ {
			if host := hosts[next%len(hosts)]; capacity[host] > 0 {
				relays[block] = host
				capacity[host]--
			}
		}
	}
	return relays
}

// placeRelays adds the changes of the rows of records.RelayPrefix to a batch.
func (s *Service) placeRelays(v kv.View, b *kv.Batch, hosts *relayCandidates) error {
	rows, err := readRows(v.Scan(records.PrefixRange(records.RelayPrefix)))
	if err != nil {
		return err
	}
	old, want := map[netip.Prefix]string{}, map[netip.Prefix]string{}
	putRelays(old, rows)
	if nets := s.store.Network(); hosts.count > 0 && nets.Relays.Wanted(hosts.count) {
		want = hosts.choose(nets.Relays.Pool, old)
	}
	if maps.Equal(old, want) {
		return nil
	}
	for block := range old {
		if want[block] == "" {
			b.Delete(records.RelayRow(block))
		}
	}
	for block, host := range want {
		if old[block] != host {
			b.Put(records.RelayRow(block), []byte(host))
		}
	}
	// Every digestHosts run writes this row, so it detects a concurrent coordinator.
	last, err := v.Get([]byte(records.HostsChangedRow))
	b.IfRevision([]byte(records.HostsChangedRow), last.Revision)
	return records.IgnoreNotFound(err)
}

// putRelays applies the relay records among the given rows, and reports whether there are any.
func putRelays(relays map[netip.Prefix]string, rows []kv.KV) (found bool) {
	for _, row := range rows {
		if block, ok := records.RelayedBlock(row.Key); ok {
			relays[block], found = string(row.Value), true
		}
	}
	return found
}

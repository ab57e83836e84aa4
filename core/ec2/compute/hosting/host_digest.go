package hosting

import (
	"bytes"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// digestPause, multiplied by the number of hosts, is the interval between runs of digestHosts. So all hosts
	// together get at most 500 digests a second, however many hosts join.
	digestPause = 2 * time.Millisecond
	// maxOtherAddresses is divided among the hosts. It keeps records.HostRangesRow below kv.MaxValueLen.
	maxOtherAddresses = 200_000
	rangeLen          = 32 // bytes
)

// digestHosts writes the host digest, the rows under records.HostDigestPrefix that every host reads. It summarizes all
// hosts' addresses as ranges, and assigns the relays.
func (s *Service) digestHosts(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
	var hosts []knownHost
	ctx = withReserve(ctx)
	err := s.store.Update(ctx, "compute.DigestHosts", func(v kv.View, b *kv.Batch) error {
		hosts = nil
		relays := relayCandidates{lans: map[netip.Prefix]bool{}}
		err := s.store.EachHost(v, func(h *records.Host) error {
			hosts = append(hosts, addressesOf(h))
			relays.add(h)
			return nil
		})
		if err == nil {
			err = s.placeRelays(v, b, &relays)
		}
		if err != nil || len(hosts) < 2 {
			return err
		}
		var all []netip.Addr
		for _, h := range hosts {
			all = append(all, h.others[:min(len(h.others), maxOtherAddresses/len(hosts))]...)
			if h.address.IsValid() {
				all = append(all, h.address)
			}
		}
		old, err := v.Get([]byte(records.HostRangesRow))
		if ranges := encodeRanges(mergeAddresses(all)); !bytes.Equal(ranges, old.Data) {
			b.IfRevision([]byte(records.HostRangesRow), old.Revision)
			b.Put([]byte(records.HostRangesRow), ranges)
		}
		// Rewriting this empty row notifies its watchers that a host has changed.
		b.Put([]byte(records.HostsChangedRow), nil)
		return records.IgnoreNotFound(err)
	})
	controller.Sleep(ctx, time.Duration(len(hosts))*digestPause)
	return controller.Result{}, err
}

// mergeAddresses sorts addresses, and returns the first and the last address of each run.
func mergeAddresses(all []netip.Addr) (ranges [][2]netip.Addr) {
	slices.SortFunc(all, netip.Addr.Compare)
	for _, a := range slices.Compact(all) {
		if last := len(ranges) - 1; last >= 0 && ranges[last][1].Next() == a {
			ranges[last][1] = a
		} else {
			ranges = append(ranges, [2]netip.Addr{a, a})
		}
	}
	return ranges
}

func encodeRanges(ranges [][2]netip.Addr) (row []byte) {
	for _, r := range ranges {
		first, last := r[0].As16(), r[1].As16()
		row = append(append(row, first[:]...), last[:]...)
	}
	return row
}

func decodeRanges(row []byte) (ranges [][2]netip.Addr) {
	for ; len(row) >= rangeLen; row = row[rangeLen:] {
		first, last := netip.AddrFrom16([16]byte(row)), netip.AddrFrom16([16]byte(row[16:]))
		ranges = append(ranges, [2]netip.Addr{first.Unmap(), last.Unmap()})
	}
	return ranges
}

package libvirt

import (
	"context"
	"fmt"
	"strings"
	"time"

	lv "github.com/digitalocean/go-libvirt"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Stats returns the resource usage of a running VM.
func (d *Driver) Stats(ctx context.Context, name string) (hypervisor.Stats, error) {
	var s hypervisor.Stats
	err := d.withDomain(ctx, "stats", name, func(l *lv.Libvirt, dom lv.Domain) error {
		x, err := liveXML(l, dom)
		if err != nil {
			return err
		}
		if x.ID == nil || *x.ID < 0 || x.Devices == nil { // only a running VM has an id
			return fmt.Errorf("%w: the VM is off", hypervisor.ErrState)
		}
		kinds := lv.DomainStatsCPUTotal | lv.DomainStatsBalloon | lv.DomainStatsBlock
		records, err := l.ConnectGetAllDomainStats([]lv.Domain{dom}, uint32(kinds), 0)
		if err != nil {
			return err
		}
		// blocks maps a device such as "vda" to its field prefix, such as "block.0.".
		numbers, blocks := map[string]uint64{}, map[any]string{}
		for _, r := range records {
			for _, p := range r.Params {
				if n, ok := number(p.Value.I); ok {
					numbers[p.Field] = n
				} else if prefix, ok := strings.CutSuffix(p.Field, "name"); ok {
					blocks[p.Value.I] = prefix
				}
			}
		}
		s = hypervisor.Stats{CPUTime: time.Duration(numbers["cpu.time"]),
			MemoryRSS: int64(numbers["balloon.rss"]) << 10}
		for _, disk := range x.Devices.Disks {
			at := blocks[disk.Target.Dev]
			// Libvirt omits the statistics that a busy emulator has not reported.
			if _, counted := numbers[at+"rd.reqs"]; !counted {
				return fmt.Errorf("%w: the disk %s has no statistics now", hypervisor.ErrState, disk.Target.Dev)
			}
			s.Disks = append(s.Disks, hypervisor.DiskStats{
				Serial: disk.Serial, Reads: numbers[at+"rd.reqs"], Writes: numbers[at+"wr.reqs"],
				ReadBytes: numbers[at+"rd.bytes"], WriteBytes: numbers[at+"wr.bytes"],
				ReadTime: time.Duration(numbers[at+"rd.times"]), WriteTime: time.Duration(numbers[at+"wr.times"]),
			})
		}
		return nil
	})
	if err != nil {
		return hypervisor.Stats{}, err
	}
	return s, nil
}

func number(v any) (uint64, bool) {
	switch n := v.(type) {
	case uint64:
		return n, true
	case int64:
		return uint64(n), n >= 0
	case uint32:
		return uint64(n), true
	case int32:
		return uint64(n), n >= 0
	}
	return 0, false
}

package usage

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/netfw"
)

func TestCountersBecomeDatapointsOfTheirPeriods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, got := time.Now(), map[string][]string{}
		minutes := func() uint64 { return uint64(time.Since(began) / time.Minute) }
		var instances []*records.Instance
		for _, id := range []string{"basic", "detailed", "adopted"} {
			i := &records.Instance{
				Account: "a", ID: id, Host: "h", State: records.Running, VCPUs: 2, Launched: records.Millis(began) + 1,
				Disks: []records.Disk{{Volume: "vol-" + id}},
			}
			i.Checks = records.StatusChecks{Host: "h", Guest: records.Check{Status: records.CheckPassed}}
			if i.Monitoring = id != "basic"; i.Monitoring {
				i.Fleet = "asg:web"
			}
			instances = append(instances, i)
		}
		instances[2].Launched = 1
		tally := new(meter.Tally)
		s := New(Config{
			Tally: tally,
			Host:  "h", Logger: slog.New(slog.DiscardHandler), Counters: counters(minutes),
			Snapshot: func() (*inventory.Snapshot, error) {
				v := inventory.New("h")
				v.Reset(instances, nil)
				return v.Snapshot()
			},
			InterfacesOf: func(string) []*network.Interface { return []*network.Interface{{ID: "eni"}} },
			Gateways: func() []*network.NATGateway {
				return []*network.NATGateway{{Account: "a", ID: "nat", Interface: "eni", ServedBy: "h"},
					{ID: "far", Interface: "eni"}}
			},
			Stats: func(_ context.Context, id string) (hypervisor.Stats, error) {
				if id == "detailed" && minutes() == 3 {
					return hypervisor.Stats{}, context.DeadlineExceeded
				}
				disks := []hypervisor.DiskStats{{Serial: "vol" + id, Writes: 10 * minutes()}}
				return hypervisor.Stats{CPUTime: time.Since(began) / 2, Disks: disks}, nil
			},
			Record: func(source metric.Source, at time.Time, values ...metric.Value) {
				for _, v := range values {
					key := source.Dimensions[0].Value + " " + v.Name
					got[key] = append(got[key], fmt.Sprint(at.Sub(began).Minutes(), ":", v.Data.Sum))
				}
			},
		})
		for n := range 6 {
			instances[0].Checks.Guest.Status = records.CheckPassed
			if n == 1 {
				instances[0].Checks.Guest.Status = records.CheckFailed
			}
			time.Sleep(time.Minute)
			s.Collect(t.Context(), time.Now().Add(-time.Minute))
		}
		billed := map[string]int64{}
		_ = tally.Flush(t.Context(), func(_ context.Context, all []meter.Record) error {
			for _, a := range all[0].Counts {
				billed[a.Resource.ID] += a.N
			}
			return nil
		})
		if want := "map[adopted:150 basic:150 detailed:150 nat:35]"; fmt.Sprint(billed) != want {
			t.Errorf("the bill has the bytes %v, want %s", billed, want)
		}
		for key, want := range map[string]string{
			"basic CPUUtilization": "0:25", "basic NetworkIn": "0:500", "vol-basic VolumeWriteOps": "0:50",
			"basic StatusCheckFailed": "1:1 2:0 4:0", "detailed CPUUtilization": "1:25 3:25 4:25 5:25",
			"detailed EBSWriteOps": "0:10 1:10 3:20 4:10 5:10", "adopted EBSWriteOps": "1:10 2:10 3:10 4:10 5:10",
			"web EBSWriteOps": "0:10 1:20 2:10 3:30 4:20 5:20", "nat BytesOutToSource": "1:7 2:7 3:7 4:7 5:7",
			"far BytesOutToSource": "",
		} {
			if have := strings.Join(got[key], " "); have != want {
				t.Errorf("%s by minute: got %q, want %q", key, have, want)
			}
		}
	})
}

// counters grow with the minutes that the function returns.
type counters func() uint64

func (minutes counters) Traffic(context.Context, string) (map[string]netfw.Traffic, error) {
	t := netfw.Traffic{BytesIn: 100 * minutes(), BytesOut: 30 * minutes()}
	t.NAT.ReplyBytes = 7 * minutes()
	return map[string]netfw.Traffic{"eni": t}, nil
}

//go:build mirrors

package hosts_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
)

var baseline = flag.String("hosts.baseline", "",
	"a server from before mirrors had a write cache, for BenchmarkMirrorWrites")

// BenchmarkMirrorWrites overwrites 4 KiB blocks of a mirrored volume through QEMU's block layer, in the cache mode that
// the server gives a guest. The CPU time is that of QEMU and of all processes of the hosts. Figures are medians.
func BenchmarkMirrorWrites(b *testing.B) {
	subjects := map[string]*benchVolume{"current": newBenchVolume(b, "writeback")}
	if *baseline != "" {
		b.Setenv("AUREOLE_TEST_BINARY", *baseline)
		subjects["baseline"] = newBenchVolume(b, "writethrough")
	}
	metrics := map[string][]float64{}
	for range 5 {
		for _, load := range []struct{ depth, flushEvery, count int }{{16, 64, 16384}, {1, 1, 2048}} {
			for name, v := range subjects {
				args := fmt.Sprintf("-s 4k -d %d -c %d", load.depth, load.count)
				if v.cache == "writeback" { // a guest sends no flushes to a disk without a write cache
					args += fmt.Sprint(" --flush-interval ", load.flushEvery)
				}
				wall, cpu := v.write(b, args)
				name = fmt.Sprintf("flush-every-%d,%s", load.flushEvery, name)
				metrics["IOPS,"+name] = append(metrics["IOPS,"+name], float64(load.count)/wall.Seconds())
				metrics["CPU-µs,"+name] = append(metrics["CPU-µs,"+name],
					float64(cpu.Microseconds())/float64(load.count))
			}
		}
	}
	for unit, all := range metrics {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
}

type benchVolume struct {
	*volume
	cache, url string
}

func newBenchVolume(b *testing.B, cache string) *benchVolume {
	r := new(region)
	b.Cleanup(func() { r.end(b) })
	r.add(b, "libvirt")
	r.add(b, "libvirt")
	r.settle(b)
	g := &guest{region: r, zone: r.hosts[0].Region + "a"}
	v := &benchVolume{volume: g.newVolume(b, ec2.CreateVolumeInput{TagSpecifications: mirrorTag("true")}), cache: cache}
	awaitText(b, inSync, v.status)
	for _, h := range r.hosts { // only the primary exports the file
		url := fmt.Sprintf("nbd+unix:///%s?socket=%s/machines/nbd", v.files(h)[0], h.Data[0])
		if exec.Command("qemu-img", "info", url).Run() == nil {
			v.url = url
		}
	}
	v.write(b, "-s 4k -d 16 -c 16384")
	return v
}

func (v *benchVolume) write(b *testing.B, args string) (wall, cpu time.Duration) {
	cmd := exec.Command("qemu-img",
		strings.Fields(fmt.Sprintf("bench -w --pattern 7 -f qcow2 -t %s %s %s", v.cache, args, v.url))...)
	before, began := v.region.cpuTime(), time.Now()
	output(b, cmd)
	wall, cpu = time.Since(began), v.region.cpuTime()-before+cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()
	if status := v.status(b); !strings.Contains(status, inSync) {
		b.Fatalf("after the writes the volume is %q", status)
	}
	return wall, cpu
}

// cpuTime returns the CPU time of the servers and their helper processes.
func (r *region) cpuTime() (sum time.Duration) {
	threads, _ := filepath.Glob("/proc/[0-9]*/task/*")
	for _, dir := range threads {
		line, _ := os.ReadFile(dir + "/cmdline")
		stat, _ := os.ReadFile(dir + "/stat")
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if len(fields) > 12 && slices.ContainsFunc(r.hosts,
			func(h *host) bool { return strings.Contains(string(line), h.dir+"/") }) {
			user, _ := strconv.Atoi(fields[11])
			system, _ := strconv.Atoi(fields[12])
			sum += time.Duration(user+system) * 10 * time.Millisecond
		}
	}
	return sum
}

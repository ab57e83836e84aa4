//go:build system

package truthtable

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw/link"
)

func haproxy(b *testing.B, ns *link.Namespace, format string, args ...any) {
	dir := b.TempDir()
	testutil.Must(b, os.WriteFile(dir+"/conf", fmt.Appendf(nil, "global\nmaxconn 9000\ndefaults\nmode http\n"+
		"timeout connect 10s\ntimeout client 60s\ntimeout server 60s\n"+format+"\n", args...), 0o600))
	shell(b, ns, "haproxy -D -f %s/conf -p %[1]s/pid", dir)
	b.Cleanup(func() { shell(b, nil, "kill $(cat %s/pid)", dir) })
}

func number(b testing.TB, text []byte, label string) float64 {
	found := regexp.MustCompile(label + `:\s*([\d.]+)`).FindSubmatch(text)
	if found == nil {
		b.Fatalf("no %s in %s", label, text)
	}
	return testutil.MustGet(strconv.ParseFloat(string(found[1]), 64))(b)
}

// wrk returns the requests per second. None may fail.
func (s *site) wrk(b *testing.B, to string, connections, seconds int) float64 {
	out, err := exec.Command("nsenter", "--net="+link.Dir+"/"+s.client.Name, "prlimit", "--nofile=8192", "wrk", "-t1",
		"--timeout=30", fmt.Sprint("-c", connections), fmt.Sprint("-d", seconds), "http://"+to).CombinedOutput()
	if err != nil || regexp.MustCompile("Non-2xx|Socket errors").Match(out) {
		b.Fatalf("wrk: %v: %s", err, out)
	}
	return number(b, out, "Requests/sec")
}

// BenchmarkBalancer sends from one guest to the same target: directly, through HAProxy in a third guest, and through
// load balancers. The guests are namespaces. The target responds with 1 kB.
func BenchmarkBalancer(b *testing.B) {
	s := newSite(b, 2)
	at := func(a netip.Addr, port int) string { return fmt.Sprint(a, ":", port) }
	target, rival := s.nics[0].primary(), s.nics[1].primary()
	haproxy(b, s.targets[0], "frontend f\nbind :80\nhttp-request return content-type text/plain string %s", strings.Repeat("x", 1000))
	haproxy(b, s.targets[1], "listen a\nbind :80\noption forwardfor\nserver s %s:80\n"+
		"listen b\nbind :81\nmode tcp\nserver s %[1]s:80\nlisten c\nbind :82\nmode tcp\nserver s %[1]s:82", target)
	go acceptAll(listenTCP(b, s.targets[0], 82), func(c net.Conn) {
		for buf, err := make([]byte, 128<<10), error(nil); err == nil; {
			_, err = c.Read(buf)
		}
	})
	web := s.create("web", balancer.HTTP, 80, s.nics[0])
	raw, bulk := s.create("raw", balancer.TCP, 80, s.nics[0]), s.create("bulk", balancer.TCP, 82, s.nics[0])
	for name, other := range map[string]netip.Addr{"routing": target, "haproxy": rival} {
		b.Run("network stream against "+name, func(b *testing.B) {
			inTurns(b, "Gbit/s", "of-"+name, func(k int) float64 {
				c := dial(b, s.client, "tcp", []netip.Addr{other, bulk.private}[k], []int{82, 80}[k])
				began, sent, buf := time.Now(), 0, make([]byte, 128<<10)
				for time.Since(began) < 300*time.Millisecond {
					sent += testutil.MustGet(c.Write(buf))(b)
				}
				testutil.Must(b, c.(*net.TCPConn).CloseWrite())
				_, _ = c.Read(buf) // until the target has read everything
				return 8 * float64(sent) / float64(time.Since(began))
			})
		})
	}
	for _, c := range [][4]string{
		{at(target, 80), at(raw.private, 80), "network", "routing"},
		{at(rival, 81), at(raw.private, 80), "network", "haproxy"},
		{at(rival, 80), at(web.private, 80), "application", "haproxy"},
	} {
		b.Run(c[2]+" requests against "+c[3], func(b *testing.B) {
			inTurns(b, "requests/s", "of-"+c[3], func(k int) float64 { return s.wrk(b, c[k], 64, 1) })
		})
	}
	b.Run("memory at 5000 connections", func(b *testing.B) {
		status := "/proc/" + web.proxies() + "/status"
		var mib []int
		for b.Loop() {
			s.wrk(b, at(web.private, 80), 5000, 3)
			mib = append(mib, int(number(b, testutil.MustGet(os.ReadFile(status))(b), "RssAnon"))>>10)
		}
		b.Log("MiB after each round:", mib)
		b.ReportMetric(float64(mib[len(mib)-1]), "MiB")
	})
	b.Run("creation", func(b *testing.B) {
		var took, mib []float64
		for b.Loop() {
			began := time.Now()
			made := s.create(fmt.Sprint("new", len(took)), balancer.HTTP, 80, s.nics[0])
			took = append(took, time.Since(began).Seconds())
			mib = append(mib, number(b, testutil.MustGet(os.ReadFile("/proc/"+made.proxies()+"/status"))(b),
				"RssAnon")/1024)
			s.delete(made)
		}
		b.ReportMetric(median(took), "s/active")
		b.ReportMetric(median(mib), "MiB")
	})
}

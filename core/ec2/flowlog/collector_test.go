package flowlog

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
)

// host is a Collector between made-up counters and a made-up bucket. Each VPC has one interface, and an account of the
// same name. The clock of a bubble begins at 946684800, which is 2000-01-01.
type host struct {
	*Collector
	t    *testing.T
	stop func()

	mu      sync.Mutex
	counts  map[string]netfw.InterfaceFlows
	files   []File
	refuses bool
	outage  error
}

func withHost(t *testing.T, memory int, test func(*host)) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{t: t, counts: map[string]netfw.InterfaceFlows{}}
		h.Collector = NewCollector(Config{Region: "us-east-1", ZoneID: func(string) string { return "use1-az1" },
			Counters: h, Deliver: h.deliver, Memory: memory, Logger: slog.New(slog.DiscardHandler)})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { h.Run(ctx) })
		h.stop = func() { cancel(); running.Wait() }
		defer h.stop()
		h.mu.Lock()
		defer h.mu.Unlock()
		test(h)
	})
}

// let gives the Collector access to the counters and the bucket during a call.
func (h *host) let(call func()) {
	h.mu.Unlock()
	defer h.mu.Lock()
	call()
	synctest.Wait()
}

func (h *host) pass(d time.Duration) { h.let(func() { time.Sleep(d) }) }

func (h *host) Flows(_ context.Context, vpc string) (map[string]netfw.InterfaceFlows, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer delete(h.counts, vpc)
	return map[string]netfw.InterfaceFlows{"eni-1": h.counts[vpc]}, nil
}

func (h *host) deliver(_ context.Context, f *File) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refuses || h.outage != nil {
		return false, h.outage
	}
	h.files = append(h.files, *f)
	return true, nil
}

func (h *host) watch(vpc string, logs ...*network.FlowLog) {
	for _, l := range logs {
		l.Account = vpc
	}
	h.Watch(&dataplane.Plan{
		Desired: network.DesiredVPC{FlowLogs: logs, Interfaces: []*network.Interface{{ID: "eni-1", Account: vpc,
			VPC: vpc, Subnet: "subnet-1", Addresses: []network.Address{{Private: netip.MustParseAddr("10.0.0.4")}}}}},
		Network: netfw.Network{ID: vpc, Subnets: []netfw.Subnet{{ID: "subnet-1", RouteTable: "rtb-1"}},
			Routes: map[string]netfw.RouteTable{"rtb-1": {{Destination: netip.MustParsePrefix("0.0.0.0/0"),
				Target: netfw.Target{Kind: netfw.InternetGateway}}}}},
	})
}

func newLog(id, resource, traffic, format string, interval int) *network.FlowLog {
	return &network.FlowLog{ID: id, Resource: resource, Settings: network.FlowLogSettings{
		Traffic: traffic, Format: format, Interval: interval, Destination: "arn:aws:s3:::logs"}}
}

// count adds an accepted flow from a secondary address, and a rejected flow to it.
func (h *host) count(vpc string, port uint16) {
	own, peer := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.5"), port), netip.MustParseAddrPort("192.0.2.1:443")
	h.counts[vpc] = netfw.InterfaceFlows{Flows: append(h.counts[vpc].Flows,
		netfw.Flow{Protocol: 6, Src: own, Dst: peer, TCPFlags: 2, Packets: 3, Bytes: 180},
		netfw.Flow{Protocol: 17, Src: peer, Dst: own, Ingress: true, Rejected: true, Packets: 1, Bytes: 40})}
}

// delivered returns the text of all files of a flow log, and the path of the last.
func (h *host) delivered(id string) (text, path string) {
	for _, f := range h.files {
		if f.FlowLog == id {
			r := testutil.MustGet(gzip.NewReader(bytes.NewReader(f.Body)))(h.t)
			text, path = text+string(testutil.MustGet(io.ReadAll(r))(h.t)), f.Bucket+" "+f.Key
		}
	}
	return text, path
}

func (h *host) want(id string, lines ...string) {
	h.t.Helper()
	if got, _ := h.delivered(id); got != strings.Join(append(lines, ""), "\n") {
		h.t.Errorf("the files of %s have\n%s\nwant\n%s", id, got, strings.Join(lines, "\n"))
	}
}

func TestFilesFollowTheSettingsOfEachFlowLog(t *testing.T) {
	withHost(t, 0, func(h *host) {
		custom := newLog("fl-2", "subnet-1", "ACCEPT",
			"${version} ${pkt-srcaddr} ${tcp-flags} ${az-id} ${flow-direction} ${traffic-path} ${log-status}", 600)
		custom.Settings.Hive, custom.Settings.Hourly, custom.Settings.Destination = true, true, "arn:aws:s3:::logs/a/b/"
		h.watch("111", newLog("fl-1", "111", "ALL", DefaultFormat, 60), custom,
			newLog("fl-3", "eni-1", "REJECT", "${action}", 60), newLog("fl-4", "eni-2", "ALL", "${action}", 60))
		h.count("111", 1000)
		h.pass(2 * time.Minute)
		const header = "version account-id interface-id srcaddr dstaddr srcport dstport protocol packets bytes " +
			"start end action log-status"
		h.want("fl-1", header,
			"2 111 eni-1 10.0.0.4 192.0.2.1 1000 443 6 3 180 946684800 946684860 ACCEPT OK",
			"2 111 eni-1 192.0.2.1 10.0.0.4 443 1000 17 1 40 946684800 946684860 REJECT OK",
			header, "2 111 eni-1 - - - - - - - 946684860 946684920 - NODATA")
		h.want("fl-2")
		h.want("fl-3", "action", "REJECT", "action", "-")
		h.want("fl-4")
		h.counts["111"] = netfw.InterfaceFlows{Skipped: true}
		h.pass(8 * time.Minute)
		const idle = "\n5 - - use1-az1 - - NODATA"
		h.want("fl-2", "version pkt-srcaddr tcp-flags az-id flow-direction traffic-path log-status",
			"5 10.0.0.5 2 use1-az1 egress 8 OK"+idle, "5 - - use1-az1 - - SKIPDATA"+strings.Repeat(idle, 7))
		for id, want := range map[string]string{
			"fl-1": "AWSLogs/111/vpcflowlogs/us-east-1/2000/01/01/",
			"fl-2": "a/b/AWSLogs/aws-account-id=111/aws-service=vpcflowlogs/aws-region=us-east-1/year=2000/month=01/" +
				"day=01/hour=00/",
		} {
			want = "^logs " + want + "111_vpcflowlogs_us-east-1_" + id + `_20000101T0010Z_[0-9a-f]{8}\.log\.gz$`
			if _, got := h.delivered(id); !regexp.MustCompile(want).MatchString(got) {
				h.t.Errorf("a file is at %s, want %s", got, want)
			}
		}
	})
}

func TestLastRecordsAreDelivered(t *testing.T) {
	for name, end := range map[string]func(*host){
		"deletion": func(h *host) { h.watch("111") },
		"shutdown": func(h *host) { h.stop() },
		"removal":  func(h *host) { h.Drain(h.t.Context(), "111") },
	} {
		t.Run(name, func(t *testing.T) {
			withHost(t, 0, func(h *host) {
				h.watch("111", newLog("fl-1", "111", "ACCEPT", "${srcport}", 600))
				h.count("111", 1)
				h.pass(time.Minute)
				h.count("111", 2)
				h.let(func() { end(h) })
				for _, wait := range []time.Duration{5 * time.Second, time.Hour} {
					h.pass(wait)
					h.want("fl-1", "srcport", "1", "2")
				}
			})
		})
	}
}

func TestFileEndsWhenAVPCLeavesForAMoment(t *testing.T) {
	withHost(t, 0, func(h *host) {
		l := newLog("fl-1", "111", "ACCEPT", "${srcport}", 600)
		h.watch("111", l)
		h.pass(time.Second)
		h.count("111", 1)
		h.let(func() { h.Drain(t.Context(), "111") })
		h.watch("111", l)
		h.pass(5 * time.Second)
		h.want("fl-1", "srcport", "1")
	})
}

func TestRefusedFilesLeaveAMarkedGap(t *testing.T) {
	withHost(t, 0, func(h *host) {
		h.watch("111", newLog("fl-1", "111", "ALL", "${start} ${end} ${log-status}", 60))
		h.refuses = true
		h.pass(3 * time.Minute)
		h.refuses = false
		h.pass(time.Minute)
		h.want("fl-1", "start end log-status", "946684800 946684980 SKIPDATA", "946684980 946685040 NODATA")
	})
}

func TestFloodDuringAnOutageCostsOnlyItsAccountRecords(t *testing.T) {
	const memory = 64 << 10
	withHost(t, memory, func(h *host) {
		h.outage = errors.New("no quorum")
		h.watch("111", newLog("fl-1", "111", "ALL", DefaultFormat, 60))
		h.watch("222", newLog("fl-2", "222", "ACCEPT", "${srcport}", 60))
		for minute := range uint16(3) {
			for port := range uint16(10_000) {
				h.count("111", port)
			}
			h.count("222", minute)
			h.pass(time.Minute)
		}
		h.outage = nil
		h.pass(10 * time.Second)
		h.want("fl-2", "srcport", "0", "srcport", "1", "srcport", "2")
		held := 0
		for _, f := range h.files {
			held += len(f.Body)
		}
		h.pass(2 * time.Minute)
		if text, _ := h.delivered("fl-1"); held > memory || !strings.Contains(text, SkipData) {
			h.t.Errorf("%d bytes were held and %d gaps marked, want at most %d bytes and a gap", held,
				strings.Count(text, SkipData), memory)
		}
	})
}

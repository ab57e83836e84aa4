package flowlog

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

const (
	// maxFile is the uncompressed size, in bytes, at which a file is closed early.
	maxFile = 4 << 20
	// fileOverhead estimates the memory that a finished file uses besides its body, in bytes.
	fileOverhead = 1 << 10
)

// spool holds the records that await delivery. It is not safe for concurrent use.
type spool struct {
	cfg     Config
	streams map[string]*stream // keyed by flow log
	used    map[string]int     // bytes, by account
	total   int
}

// stream holds the records of one flow log.
type stream struct {
	log        *network.FlowLog
	format     Format
	text       []byte    // text of the open file, without the header
	opened     time.Time // the start of the file's first sample
	start, end time.Time // time range of the records in text
	files      []finished
	lostSince  time.Time // start of a gap not yet reported as SKIPDATA; zero if there is none
}

type finished struct {
	File
	start time.Time
}

// markGap notes that records from since onward were dropped.
func (s *stream) markGap(since time.Time) {
	if s.lostSince.IsZero() || since.Before(s.lostSince) {
		s.lostSince = since
	}
}

func (p *spool) charge(s *stream, bytes int) {
	p.total += bytes
	if p.used[s.log.Account] += bytes; p.used[s.log.Account] == 0 {
		delete(p.used, s.log.Account)
	}
}

// isFull reports whether the stream's account uses at least as much memory as remains free. This limit always leaves
// some for other accounts.
func (p *spool) isFull(s *stream) bool { return p.used[s.log.Account] >= p.cfg.Memory-p.total }

// write appends a sample's records to the stream of each of its flow logs.
func (p *spool) write(from *sample) {
	for id, l := range from.logs {
		s := p.streams[id]
		if s == nil {
			format, err := ParseFormat(l.Settings.Format)
			if err != nil {
				p.cfg.Logger.Error("a flow log uses a format from a newer version", "flow_log", id, "err", err)
				continue
			}
			s = &stream{log: l, format: format}
			p.streams[id] = s
		}
		gap := s.lostSince
		s.lostSince = (time.Time{})
		if s.text == nil {
			s.opened = from.start
		}
		for id, counts := range from.counts {
			if n := from.interfaces[id]; n != nil && l.Covers(n) {
				p.writeInterface(s, from, n, counts, gap)
			}
		}
	}
}

// writeInterface appends one interface's records. If gap is nonzero, it first writes a SKIPDATA record starting at that
// time.
func (p *spool) writeInterface(
	s *stream, from *sample, n *network.Interface, counts netfw.InterfaceFlows, gap time.Time,
) {
	r := Record{Interface: n, Region: p.cfg.Region, ZoneID: p.cfg.ZoneID(n.Zone)}
	if !gap.IsZero() {
		r.Status, r.Start, r.End = SkipData, gap, from.start
		p.add(s, &r)
	}
	r.Start, r.End = from.start, from.end
	if counts.Skipped || len(counts.Flows) == 0 {
		r.Status = either(counts.Skipped, SkipData, NoData)
		p.add(s, &r)
	}
	var subnet netfw.Subnet
	if k := slices.IndexFunc(from.network.Subnets, func(s netfw.Subnet) bool { return s.ID == n.Subnet }); k >= 0 {
		subnet = from.network.Subnets[k]
	}
	r.Status = ""
	withPath := strings.Contains(s.format.Header, "traffic-path")
	for _, r.Flow = range counts.Flows {
		// Log the flow unless the filter asks only for the opposite action. ALL matches both.
		if s.log.Settings.Traffic != either(r.Flow.Rejected, "ACCEPT", "REJECT") {
			if withPath && !p.isFull(s) { // the lookup reads the whole route table
				r.TrafficPath = trafficPath(&from.network, &subnet, &r.Flow)
			}
			p.add(s, &r)
		}
	}
}

// trafficPath returns the value of the field traffic-path, or 0.
func trafficPath(n *netfw.Network, from *netfw.Subnet, f *netfw.Flow) int {
	const resource, peering, endpoint, internet = 1, 4, 7, 8
	table, dst := n.Routes[from.RouteTable], f.Dst.Addr()
	if f.Ingress || f.Rejected {
		return 0
	}
	if k := dataplane.Route(table, n.CIDRs, dst); k >= 0 && !dataplane.Within(from, dst) {
		return [...]int{netfw.InternetGateway: internet, netfw.EgressOnlyGateway: internet, netfw.NextHop: resource,
			netfw.PeeredNetwork: peering, netfw.GatewayEndpoint: endpoint}[table[k].Target.Kind]
	} else if dataplane.Block(n.CIDRs, dst).IsValid() {
		return resource
	}
	return 0
}

// add appends a record to the stream's open file, or drops it if the account has reached its memory limit.
func (p *spool) add(s *stream, r *Record) {
	if p.isFull(s) {
		s.markGap(r.Start)
		return
	}
	s.end = r.End
	if s.text == nil || r.Start.Before(s.start) {
		s.start = r.Start
	}
	line := linePrefix(&s.log.Settings, r) + s.format.Line(r)
	s.text = append(append(s.text, line...), '\n')
	p.charge(s, len(line)+1)
	if len(s.text) >= maxFile || p.isFull(s) {
		p.finish(s)
	}
}

// finish compresses the open file of a stream.
func (p *spool) finish(s *stream) {
	var body bytes.Buffer // writes to a Buffer cannot fail
	w, _ := gzip.NewWriterLevel(&body, gzip.BestSpeed)
	_, _ = w.Write([]byte(s.format.Header + "\n"))
	_, _ = w.Write(s.text)
	_ = w.Close()
	f := File{FlowLog: s.log.ID, Account: s.log.Account, Group: s.log.Settings.Group, Role: s.log.Settings.Role,
		Body: bytes.Clone(body.Bytes())}
	if f.Group == "" {
		f.Bucket, _ = location(s.log)
		f.Key = key(s.log, p.cfg.Region, s.end)
	}
	s.files = append(s.files, finished{f, s.start})
	p.charge(s, body.Len()+fileOverhead-len(s.text))
	s.text = nil
}

// deliver finishes the files whose interval is over or whose flow log is not active, and delivers all finished files.
// Streams are processed in random order, so that none starves when time is short.
func (p *spool) deliver(ctx context.Context, active map[string]bool) (err error) {
	for id, s := range p.streams {
		interval := time.Duration(s.log.Settings.Interval) * time.Second
		if s.text != nil && (!active[id] || time.Since(s.opened) > interval-tick || p.isFull(s)) {
			p.finish(s)
		}
		err = errors.Join(err, p.deliverFiles(ctx, s))
		if !active[id] && len(s.files) == 0 {
			delete(p.streams, id)
		}
	}
	return err
}

func (p *spool) deliverFiles(ctx context.Context, s *stream) error {
	for ; len(s.files) > 0; s.files = slices.Delete(s.files, 0, 1) {
		if err := ctx.Err(); err != nil {
			return err
		}
		f := s.files[0]
		if stored, err := p.cfg.Deliver(ctx, &f.File); err != nil {
			return fmt.Errorf("%s: %w", f.FlowLog, err)
		} else if !stored {
			s.markGap(f.start)
		}
		p.charge(s, -len(f.Body)-fileOverhead)
	}
	return nil
}

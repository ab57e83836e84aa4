// Package flowlog writes the host firewall's flow counters to buckets and log groups, as AWS's VPC flow logs.
//
// It guarantees that its memory is bounded, and that a gap is marked by SKIPDATA. It needs the counts from netfw, and a
// way to put objects. It must not depend on the kernel, or how objects are stored.
package flowlog

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

// DefaultFormat holds the fields of version 2.
const DefaultFormat = "${version} ${account-id} ${interface-id} ${srcaddr} ${dstaddr} ${srcport} ${dstport} " +
	"${protocol} ${packets} ${bytes} ${start} ${end} ${action} ${log-status}"

// The values of log-status for a record without a flow.
const (
	NoData   = "NODATA"
	SkipData = "SKIPDATA"
)

// Record is the content of one line.
type Record struct {
	Interface      *network.Interface
	Flow           netfw.Flow
	Status         string // NoData or SkipData; empty means OK
	Start, End     time.Time
	Region, ZoneID string
	TrafficPath    int // AWS's number for the target of an outgoing flow; 0 if there is none
}

// field is a column of a flow log. An empty value is written as a dash.
type field struct {
	version int
	ofFlow  bool
	value   func(*Record) string
}

func fields() map[string]field {
	none := func(*Record) string { return "" }
	return map[string]field{
		"account-id":   {2, false, func(r *Record) string { return r.Interface.Account }},
		"interface-id": {2, false, func(r *Record) string { return r.Interface.ID }},
		"srcaddr":      {2, true, func(r *Record) string { return r.address(r.Flow.Src.Addr(), !r.Flow.Ingress) }},
		"dstaddr":      {2, true, func(r *Record) string { return r.address(r.Flow.Dst.Addr(), r.Flow.Ingress) }},
		"srcport":      {2, true, func(r *Record) string { return decimal(r.Flow.Src.Port()) }},
		"dstport":      {2, true, func(r *Record) string { return decimal(r.Flow.Dst.Port()) }},
		"protocol":     {2, true, func(r *Record) string { return decimal(r.Flow.Protocol) }},
		"packets":      {2, true, func(r *Record) string { return decimal(r.Flow.Packets) }},
		"bytes":        {2, true, func(r *Record) string { return decimal(r.Flow.Bytes) }},
		"start":        {2, false, func(r *Record) string { return decimal(r.Start.Unix()) }},
		"end":          {2, false, func(r *Record) string { return decimal(r.End.Unix()) }},
		"action":       {2, true, func(r *Record) string { return either(r.Flow.Rejected, "REJECT", "ACCEPT") }},
		"log-status":   {2, false, func(r *Record) string { return cmp.Or(r.Status, "OK") }},

		"vpc-id":    {3, false, func(r *Record) string { return r.Interface.VPC }},
		"subnet-id": {3, false, func(r *Record) string { return r.Interface.Subnet }},
		"instance-id": {3, false, func(r *Record) string {
			return cmp.Or(r.Interface.Attachment, &network.Attachment{}).Instance
		}},
		"tcp-flags":   {3, true, func(r *Record) string { return decimal(r.Flow.TCPFlags) }},
		"type":        {3, true, func(r *Record) string { return either(r.Flow.Src.Addr().Is4(), "IPv4", "IPv6") }},
		"pkt-srcaddr": {3, true, func(r *Record) string { return r.Flow.Src.Addr().String() }},
		"pkt-dstaddr": {3, true, func(r *Record) string { return r.Flow.Dst.Addr().String() }},

		"region":           {4, false, func(r *Record) string { return r.Region }},
		"az-id":            {4, false, func(r *Record) string { return r.ZoneID }},
		"sublocation-type": {4, false, none},
		"sublocation-id":   {4, false, none},

		"pkt-src-aws-service": {5, true, func(r *Record) string { return serviceAt(r.Flow.Src) }},
		"pkt-dst-aws-service": {5, true, func(r *Record) string { return serviceAt(r.Flow.Dst) }},
		"flow-direction":      {5, true, func(r *Record) string { return either(r.Flow.Ingress, "ingress", "egress") }},
		"traffic-path": {5, true, func(r *Record) string {
			return either(r.TrafficPath > 0, decimal(r.TrafficPath), "")
		}},
		"reject-reason": {8, true, none}, // AWS has no value for security groups and network ACLs
	}
}

func decimal[T int | int64 | uint8 | uint16 | uint64](n T) string {
	return strconv.FormatInt(int64(n), 10)
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func serviceAt(a netip.AddrPort) string { return either(a.Addr() == netfw.EndpointAddr(), "S3", "") }

// address returns srcaddr or dstaddr. As in AWS, the interface's side of an IPv4 flow has its primary address.
func (r *Record) address(a netip.Addr, ownSide bool) string {
	if ownSide && a.Is4() {
		a = r.Interface.Addresses[0].Private
	}
	return a.String()
}

// Format is a parsed LogFormat.
type Format struct {
	// Header is the first line of a file, without a line feed.
	Header string
	fields []field
}

// ParseFormat parses fields of the form ${name} that are separated by spaces. Its error names the first field that is
// unknown or repeated.
func ParseFormat(text string) (f Format, _ error) {
	known, version := fields(), 2
	// The closure sees the final value of version, the highest among the format's fields.
	known["version"] = field{value: func(*Record) string { return decimal(version) }}
	var names []string
	for _, word := range strings.Fields(text) {
		name := strings.Trim(word, "${}")
		column, ok := known[name]
		if !ok || word != "${"+name+"}" {
			return Format{}, fmt.Errorf("the field %.64q is unknown or repeated", word)
		}
		delete(known, name)
		names, f.fields, version = append(names, name), append(f.fields, column), max(version, column.version)
	}
	if names == nil {
		return f, errors.New("the format has no field")
	}
	f.Header = strings.Join(names, " ")
	return f, nil
}

// Line returns the line of a record, without a line feed.
func (f Format) Line(r *Record) string {
	values := make([]string, len(f.fields))
	for k, column := range f.fields {
		values[k] = "-"
		if r.Status == "" || !column.ofFlow {
			values[k] = cmp.Or(column.value(r), "-")
		}
	}
	return strings.Join(values, " ")
}

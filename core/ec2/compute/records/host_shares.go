package records

import (
	"bytes"
	"net/netip"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// The coordinator summarizes all hosts in these rows, so that a host need not watch every other host's record.
const (
	HostDigestPrefix = "compute.A"
	// HostRangesRow holds all addresses of all hosts: the first and the last address of each range, in 16 bytes each.
	HostRangesRow = HostDigestPrefix + "r"
	// HostsChangedRow has an empty value. It is rewritten some time after any host record changes, to notify watchers.
	HostsChangedRow = HostDigestPrefix + "c"
	// RelayPrefix is followed by an address block of the network.Pool. The value is the ID of the host that relays the
	// block's traffic.
	RelayPrefix = HostDigestPrefix + "p"
)

// MaxLANs is the maximum length of Host.LANs.
const MaxLANs = 64

// RelayRow returns the key of the row that names the relay of a block.
func RelayRow(block netip.Prefix) []byte { return block.AppendTo([]byte(RelayPrefix)) }

// RelayedBlock is the inverse of RelayRow. It returns false for any other key.
func RelayedBlock(key []byte) (netip.Prefix, bool) {
	text, ok := bytes.CutPrefix(key, []byte(RelayPrefix))
	if !ok {
		return netip.Prefix{}, false
	}
	block, err := netip.ParsePrefix(string(text))
	return block, err == nil
}

// placingTopic is subscribed to by the hosts that may be waiting for any host to take a volume or a mirror.
const placingTopic = "placing"

// hostTopic returns the topic that carries a host's record. Its subscribers are that host and the hosts whose volumes
// it mirrors.
func hostTopic(id string) string { return share.Topic("host", id) }

// hostShares returns the rules for replicating host rows to compute-only nodes. Each row is routed to topics, and a
// node receives the topics that it subscribes to.
func hostShares() share.Rules {
	return share.Rules{
		{Prefix: HostPrefix, Route: routeHost},
		{Prefix: HostDigestPrefix, Route: func(key, value []byte, to *share.Routes) error {
			if block, ok := RelayedBlock(key); ok {
				network.RouteRelay(key, block, string(value), to)
			} else if string(key) == HostsChangedRow {
				to.Add(key, placingTopic)
			} else {
				to.Add(key, share.AllNodes)
			}
			return nil
		}},
	}
}

func routeHost(key, value []byte, to *share.Routes) error {
	var h Host
	if err := Schema.Decode(value, &h); err != nil {
		return err
	}
	id := string(key[len(HostPrefix):])
	to.Add(key, hostTopic(id))
	to.Link(share.Node(id), hostTopic(id))
	if h.State != HostUp || h.Draining || h.Removed {
		to.Link(hostTopic(id), placingTopic)
	}
	// Other hosts get a summary: a Host with only Address and TunnelKey.
	fields := []string{"ad", h.Address}
	if h.TunnelKey != "" {
		fields = append(fields, "tk", h.TunnelKey)
	}
	to.Summary = msgp.AppendMapHeader([]byte{byte(Schema)}, uint32(len(fields)/2))
	for _, text := range fields {
		to.Summary = msgp.AppendString(to.Summary, text)
	}
	to.AddSummary(key, network.AllHostsTopic)
	return nil
}

// MaxOtherAddresses is the most addresses that a host names besides its cluster address.
const MaxOtherAddresses = 1024

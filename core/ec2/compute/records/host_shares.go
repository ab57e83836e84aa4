package records

import (
	"bytes"
	"net/netip"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// The coordinator keeps these rows, so that a host need not follow all other hosts.
const (
	HostDigestPrefix = "compute.A"
	// HostRangesRow holds all addresses of all hosts: the first and the last address of each range, in 16 bytes each.
	HostRangesRow = HostDigestPrefix + "r"
	// HostsChangedRow is empty, and is written some time after the record of any host.
	HostsChangedRow = HostDigestPrefix + "c"
	// RelayPrefix is followed by a block of the network.Pool. The value is the id of the block's relay.
	RelayPrefix = HostDigestPrefix + "p"
)

// MaxLANs is the length of Host.LANs.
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

// hostTopic has the record of a host, for that host and for the hosts whose volumes it mirrors.
func hostTopic(id string) string { return share.Topic("host", id) }

func hostShares() share.Rules {
	return share.Rules{
		{Prefix: HostPrefix, Route: routeHost},
		{Prefix: HostDigestPrefix, Route: func(key, value []byte, to *share.Routes) error {
			if block, ok := RelayedBlock(key); ok {
				network.RouteRelay(key, block, string(value), to)
			} else if string(key) == HostsChangedRow {
				to.Add(key, placingTopic)
			} else {
				to.Add(key, share.Everybody)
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
	// a Host with only the fields Address and TunnelKey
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

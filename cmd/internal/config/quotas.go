package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/quota"
)

// NetworkLimits returns the quotas of networks: AWS's defaults, unless the settings replace them.
func (c *Config) NetworkLimits() (network.Limits, error) {
	l := network.DefaultLimits()
	names := map[string]*int{
		"vpcs": &l.VPCs, "cidrs-per-vpc": &l.CIDRsPerVPC, "subnets-per-vpc": &l.SubnetsPerVPC,
		"security-groups-per-vpc":  &l.GroupsPerVPC,
		"rules-per-security-group": &l.RulesPerGroup, "security-groups-per-interface": &l.GroupsPerNIC,
		"network-interfaces":      &l.Interfaces,
		"addresses-per-interface": &l.AddressesPerNIC, "elastic-ips": &l.ElasticIPs, "internet-gateways": &l.Gateways,
		"route-tables-per-vpc": &l.RouteTablesPerVPC, "routes-per-table": &l.RoutesPerTable,
		"network-acls-per-vpc":    &l.ACLsPerVPC,
		"entries-per-network-acl": &l.EntriesPerACL, "dhcp-options": &l.DHCPOptions,
		"nat-gateways-per-zone": &l.NATGatewaysPerZone, "peerings-per-vpc": &l.PeeringsPerVPC,
		"peering-requests": &l.PeeringRequests, "vpc-endpoints": &l.Endpoints, "prefix-lists": &l.PrefixLists,
		"cidr-reservations-per-subnet": &l.ReservationsPerSubnet, "flow-logs": &l.FlowLogs,
		"flow-logs-per-resource": &l.FlowLogsPerResource,
	}
	const maxQuota = 1_000_000
	for _, q := range c.Quotas {
		name, value, _ := strings.Cut(q, "=")
		// QuotaDefaults handles these names.
		if _, ok := services.Quotas().Parse(name); ok {
			continue
		}
		to := names[name]
		if to == nil {
			return l, fmt.Errorf("quota %q: want NAME=NUMBER with one of %s, or of %v", q,
				strings.Join(slices.Sorted(maps.Keys(names)), ", "), services.Quotas())
		}
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 || n > maxQuota {
			return l, fmt.Errorf("quota %q: the number must be 1 to %d", q, maxQuota)
		}
		*to = n
	}
	return l, nil
}

// QuotaDefaults returns the configured default quotas, which apply to accounts without an override.
func (c *Config) QuotaDefaults() (quota.Limits, error) {
	all := quota.Limits{quota.Instances: 10_000, quota.VCPUs: 20_000, quota.Volumes: 20_000}
	var pool []netip.Prefix
	for _, text := range c.PublicAddresses {
		if p, err := netip.ParsePrefix(text); err == nil && p.Addr().Is4() { // Validate reports the others
			pool = append(pool, p)
		}
	}
	all[network.PublicQuota] = network.DefaultPublicQuota(pool)
	for _, q := range c.Quotas {
		text, value, _ := strings.Cut(q, "=")
		if name, ok := services.Quotas().Parse(text); ok { // NetworkLimits checks the others
			limit, err := ParseLimit(name, value)
			if err != nil {
				return nil, err
			}
			all[name] = limit
		}
	}
	return all, nil
}

// ParseLimit parses the limit of a quota: "unlimited", a number, or for bytes a size such as 10GiB.
func ParseLimit(name quota.Name, value string) (limit int64, err error) {
	switch {
	case value == "unlimited":
		return quota.Unlimited, nil
	case name.Unit() == quota.UnitBytes:
		limit, err = parseSize(value)
	default:
		if limit, err = strconv.ParseInt(value, 10, 64); err != nil || limit < 0 {
			err = fmt.Errorf("%q is neither a non-negative number nor unlimited", value)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("quota %s: %w", name, err)
	}
	return limit, nil
}

// OperatorQuotaDefaults returns the defaults that differ for the operator's account. That account may use the whole
// pool of public addresses, unless the settings name a limit.
func (c *Config) OperatorQuotaDefaults() quota.Limits {
	if slices.ContainsFunc(c.Quotas,
		func(q string) bool { return strings.HasPrefix(q, network.PublicQuota.String()+"=") }) {
		return nil
	}
	return quota.Limits{network.PublicQuota: quota.Unlimited}
}

package imds

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// tree maps the paths of an instance's metadata to functions that return their content. Directories are derived from
// the paths, so a directory lists exactly the paths that exist.
type tree map[string]func(context.Context) ([]byte, error)

func (t tree) put(path, value string) {
	t[path] = func(context.Context) ([]byte, error) { return []byte(value), nil }
}

// putOptional adds a path, unless its value is empty.
func (t tree) putOptional(path, value string) {
	if value != "" {
		t.put(path, value)
	}
}

// list returns the entries of a directory, or nil if there is no such directory. The empty path is the root.
func (t tree) list(path string) []string {
	if path != "" {
		path += "/"
	}
	seen := map[string]bool{}
	for p := range t {
		rest, ok := strings.CutPrefix(p, path)
		if !ok {
			continue
		}
		name, _, deeper := strings.Cut(rest, "/")
		if deeper {
			name += "/"
		}
		seen[name] = true
	}
	names := make([]string, 0, len(seen))
	for n := range seen {
		names = append(names, n)
	}
	slices.Sort(names)
	return names
}

func joined[T any](all []T, text func(T) string) string {
	out := make([]string, len(all))
	for i, v := range all {
		out[i] = text(v)
	}
	return strings.Join(out, "\n")
}

func addrs(all []netip.Addr) string { return joined(all, netip.Addr.String) }

func prefixes(all []netip.Prefix) string { return joined(all, netip.Prefix.String) }

// metadata returns the tree served under each version prefix, such as /latest/.
func (i *Instance) metadata(id *Identity, withToken bool) tree {
	t := tree{}
	const m = "meta-data/"
	t.put(m+"ami-id", i.ImageID)
	t.put(m+"ami-launch-index", strconv.Itoa(i.LaunchIndex))
	t.put(m+"ami-manifest-path", "(unknown)")
	t.putOptional(m+"autoscaling/target-lifecycle-state", i.TargetState)
	t.put(m+"instance-action", "none")
	t.put(m+"instance-id", i.ID)
	t.put(m+"instance-life-cycle", or(i.LifeCycle, "on-demand"))
	t.put(m+"instance-type", i.InstanceType)
	t.put(m+"hibernation/configured", strconv.FormatBool(i.CanHibernate))
	t.put(m+"profile", "default-hvm")
	t.put(m+"events/maintenance/history", "[]")
	t.put(m+"events/maintenance/scheduled", "[]")
	t.putOptional(m+"hostname", i.Hostname)
	t.putOptional(m+"local-hostname", i.Hostname)
	t.putOptional(m+"public-hostname", i.PublicHostname)
	if i.PublicIP.IsValid() {
		t.put(m+"public-ipv4", i.PublicIP.String())
	}
	t.putOptional(m+"kernel-id", i.KernelID)
	t.putOptional(m+"ramdisk-id", i.RamdiskID)
	t.putOptional(m+"reservation-id", i.ReservationID)
	t.putOptional(m+"product-codes", strings.Join(i.ProductCodes, "\n"))
	t.putOptional(m+"security-groups", strings.Join(i.Groups, "\n"))
	t.put(m+"services/domain", or(i.Domain, "amazonaws.com"))
	t.put(m+"services/partition", "aws")
	t.putOptional(m+"services/endpoint", i.Endpoint)
	if i.CABundle != nil {
		t[m+"services/ca-bundle"] = func(context.Context) ([]byte, error) { return i.CABundle() }
	}
	for id, device := range i.Volumes {
		t.put(m+"volumes/"+id, device)
	}
	t.putOptional(m+"placement/availability-zone", i.AvailabilityZone)
	t.putOptional(m+"placement/availability-zone-id", i.AvailabilityZoneID)
	t.putOptional(m+"placement/region", i.Region)
	t.putOptional(m+"placement/group-name", i.PlacementGroup)
	t.putOptional(m+"placement/host-id", i.HostID)
	if i.Partition > 0 {
		t.put(m+"placement/partition-number", strconv.Itoa(i.Partition))
	}
	for name, dev := range i.BlockDevices {
		if isPathSegment(name) {
			t.put(m+"block-device-mapping/"+name, dev)
		}
	}
	for k, key := range i.Keys {
		t.put(m+"public-keys/"+strconv.Itoa(k)+"/openssh-key", key.OpenSSH)
	}
	for user, keys := range i.TemporaryKeys {
		if isPathSegment(user) {
			t.put(m+"managed-ssh-keys/active-keys/"+user, strings.Join(keys, "\n")+"\n")
		}
	}
	if i.TagsEnabled {
		for k, v := range i.Tags {
			// EC2 does not allow the tag key _index in instance metadata.
			if isPathSegment(k) && k != "_index" {
				t.put(m+"tags/instance/"+k, v)
			}
		}
	}
	i.interfaces(t, m)
	i.role(t, m, withToken)
	i.dynamic(t, id)
	if len(i.UserData) > 0 {
		t["user-data"] = func(context.Context) ([]byte, error) { return i.UserData, nil }
	}
	return t
}

// isPathSegment reports whether a name can be one segment of a path.
func isPathSegment(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/ \n\r")
}

func or(s, instead string) string {
	if s == "" {
		return instead
	}
	return s
}

func (i *Instance) interfaces(t tree, m string) {
	for k, n := range i.Interfaces {
		if k == 0 {
			t.putOptional(m+"mac", n.MAC)
			if len(n.LocalIPs) > 0 {
				t.put(m+"local-ipv4", n.LocalIPs[0].String())
			}
			if len(n.IPv6s) > 0 {
				t.put(m+"ipv6", n.IPv6s[0].String())
			}
		}
		d := m + "network/interfaces/macs/" + n.MAC + "/"
		t.put(d+"device-number", strconv.Itoa(n.DeviceIndex))
		t.put(d+"network-card", strconv.Itoa(n.NetworkCard))
		t.put(d+"interface-id", n.ID)
		t.put(d+"mac", n.MAC)
		t.putOptional(d+"owner-id", n.OwnerID)
		t.putOptional(d+"local-ipv4s", addrs(n.LocalIPs))
		t.putOptional(d+"ipv6s", addrs(n.IPv6s))
		t.putOptional(d+"ipv4-prefix", prefixes(n.IPv4Prefixes))
		t.putOptional(d+"ipv6-prefix", prefixes(n.IPv6Prefixes))
		t.putOptional(d+"local-hostname", n.LocalHostname)
		t.putOptional(d+"security-group-ids", strings.Join(n.GroupIDs, "\n"))
		t.putOptional(d+"security-groups", strings.Join(n.GroupNames, "\n"))
		t.putOptional(d+"subnet-id", n.SubnetID)
		t.putOptional(d+"vpc-id", n.VPCID)
		if n.SubnetCIDR.IsValid() {
			t.put(d+"subnet-ipv4-cidr-block", n.SubnetCIDR.String())
		}
		t.putOptional(d+"subnet-ipv6-cidr-blocks", prefixes(n.SubnetIPv6))
		if len(n.VPCCIDRs) > 0 {
			t.put(d+"vpc-ipv4-cidr-block", n.VPCCIDRs[0].String())
			t.put(d+"vpc-ipv4-cidr-blocks", prefixes(n.VPCCIDRs))
		}
		t.putOptional(d+"vpc-ipv6-cidr-blocks", prefixes(n.VPCIPv6))
		public := make([]netip.Addr, 0, len(n.PublicIPs))
		for p, private := range n.PublicIPs {
			t.put(d+"ipv4-associations/"+p.String(), private.String())
			public = append(public, p)
		}
		slices.SortFunc(public, netip.Addr.Compare)
		t.putOptional(d+"public-ipv4s", addrs(public))
		t.putOptional(d+"public-hostname", n.PublicHostname)
	}
}

// document returns JSON in EC2's layout: one field per line, with a space on both sides of the colon. Some scripts
// depend on that.
func document(v any) ([]byte, error) {
	b, err := json.MarshalIndent(v, "", "  ")
	return nameEnd.ReplaceAll(b, []byte("$1 : ")), err
}

var nameEnd = regexp.MustCompile(`(?m)^(  "\w+"): `)

// timeFormat is the time format of the service.
const timeFormat = "2006-01-02T15:04:05Z"

func (i *Instance) role(t tree, m string, withToken bool) {
	r := i.Role
	if r == nil || !isPathSegment(r.Name) {
		return
	}
	t[m+"iam/info"] = func(context.Context) ([]byte, error) {
		return document(struct {
			Code               string
			LastUpdated        string
			InstanceProfileArn string
			InstanceProfileID  string `json:"InstanceProfileId"`
		}{"Success", i.Launched.UTC().Format(timeFormat), r.ProfileARN, r.ProfileID})
	}
	if r.Credentials == nil {
		return
	}
	t[m+"iam/security-credentials/"+r.Name] = func(ctx context.Context) ([]byte, error) {
		c, err := r.Credentials(ctx, withToken)
		if errors.Is(err, ErrNotTrusted) {
			return document(struct{ Code, Message, LastUpdated string }{
				"AssumeRoleUnauthorizedAccess", "EC2 cannot assume the role " + r.Name + ".",
				time.Now().UTC().Format(timeFormat),
			})
		}
		if err != nil {
			return nil, err
		}
		return document(struct {
			Code            string
			LastUpdated     string
			Type            string
			AccessKeyID     string `json:"AccessKeyId"`
			SecretAccessKey string
			Token           string
			Expiration      string
		}{"Success", c.LastUpdated.UTC().Format(timeFormat), "AWS-HMAC", c.AccessKeyID, c.SecretAccessKey, c.Token,
			c.Expiration.UTC().Format(timeFormat)})
	}
}

func (i *Instance) dynamic(t tree, id *Identity) {
	const d = "dynamic/"
	t.put(d+"fws/instance-monitoring", "disabled")
	t[d+"instance-identity/document"] = func(context.Context) ([]byte, error) { return i.document() }
	// i.Sign is set on hosts that lack the region's signing key. With neither, signatures are omitted.
	sign := i.Sign
	if sign == nil && id != nil {
		sign = func(_ context.Context, asPKCS7 bool) (string, error) { return id.Sign(i, asPKCS7) }
	} else if sign == nil {
		return
	}
	for _, form := range []string{"signature", "pkcs7", "rsa2048"} {
		t[d+"instance-identity/"+form] = func(ctx context.Context) ([]byte, error) {
			text, err := sign(ctx, form != "signature")
			return []byte(text), err
		}
	}
}

// versions returns the versions that the service lists. It accepts any other that looks like a date.
func versions() []string {
	return []string{"1.0", "2007-01-19", "2007-03-01", "2007-08-29", "2007-10-10", "2007-12-15", "2008-02-01",
		"2008-09-01", "2009-04-04", "2011-01-01", "2011-05-01", "2012-01-12", "2014-02-25", "2014-11-05", "2015-10-20",
		"2016-04-19", "2016-06-30", "2016-09-02", "2018-03-28", "2018-08-17", "2018-09-24", "2019-10-01", "2020-10-27",
		"2021-01-03", "2021-03-23", "2021-07-15", "2022-09-24", "2024-04-11", "latest"}
}

func isVersion(s string) bool {
	if s == "latest" || s == "1.0" {
		return true
	}
	_, err := time.Parse(time.DateOnly, s)
	return err == nil
}

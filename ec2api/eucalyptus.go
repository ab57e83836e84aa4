package ec2api

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/schedule"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// This file implements the EC2 dialect that Eucalyptus clients speak. docs/reference/eucalyptus.md describes that
// dialect.

var (
	imageParameter = regexp.MustCompile(`^(Image|SourceImage|Kernel|Ramdisk|Resource)Id(\.\d+)?$`)
	idList         = regexp.MustCompile(`^(\w+Id|ZoneName|PublicIp)\.\d+$`)
	nameList       = regexp.MustCompile(`^(Key|Group)Name\.\d+$`)
)

// translate rewrites Eucalyptus-specific parameters and IDs to their EC2 equivalents. It runs before the request is
// decoded, so policies, the audit log and the handler all see the same request.
func (s *Server) translate(ctx context.Context, c *Call) (err error) {
	var aliases image.Aliases
	euca2ools := strings.HasPrefix(c.UserAgent, "euca2ools/")
	malformed := c.Translate(func(name, value string) (string, string) {
		switch {
		case image.IsEucalyptusID(value) && imageParameter.MatchString(name):
			if aliases == nil {
				aliases, err = s.cfg.Images.Aliases(ctx, c.Account())
			}
			value = aliases.Resolve(value)
		case value == "verbose" && strings.HasPrefix(c.Action, "Describe") &&
			(idList.MatchString(name) || euca2ools && nameList.MatchString(name)):
			// Eucalyptus passes the option "verbose" in place of an ID. An empty name removes the parameter.
			name, c.verbose = "", true
		case euca2ools && c.Action == "DescribeInstances" && strings.HasSuffix(name, ".Name"): // a filter parameter
			if strings.HasPrefix(value, "group-") {
				value = "instance." + value
			} else if strings.HasPrefix(value, "association.") {
				value = "network-interface." + value
			}
		case c.Action == "ResetNetworkInterfaceAttribute" && name == "Attribute" && value == "sourceDestCheck":
			name = "SourceDestCheck"
		}
		return name, value
	})
	return cmp.Or(err, malformed)
}

// expectsClassic reports whether the request comes from a Eucalyptus client. As in EC2-Classic, these identify Elastic
// IPs by address instead of by ID.
func (c *Call) expectsClassic() bool {
	return c.SignedV2 || strings.HasPrefix(c.UserAgent, "euca2ools/") || strings.HasPrefix(c.UserAgent, "Boto/2")
}

// decodeExtensions reads the parameters that Eucalyptus has added to EC2's actions. Handlers find them in the input.
func (c *Call) decodeExtensions(d *query.Decoder, n *query.Node) {
	switch c.Action {
	case "RunInstances":
		d.Enum(n, "AddressingType", func(v string) bool { return v == "public" || v == "private" })
	case "DescribeInstanceTypes":
		d.Bool(n, "Availability")
	}
}

// encoder is a result that has no type in the API model.
type encoder func(*queryxml.Writer)

// EncodeXML writes the result.
func (e encoder) EncodeXML(w *queryxml.Writer) { e(w) }

// describeTypesInDialect responds to DescribeInstanceTypes in the form that the client knows. Eucalyptus had an action
// of that name years before EC2. Its clients name an older version of the API, or sign with Signature Version 2.
func (s *Server) describeTypesInDialect(
	ctx context.Context, c *Call, in *model.DescribeInstanceTypesRequest,
) (*encoder, error) {
	out, err := s.describeInstanceTypes(ctx, c, in)
	if err != nil {
		return nil, err
	}
	availability := c.Input().Get("Availability")
	if availability == "" && !c.SignedV2 && (c.Version == "" || c.Version >= defaultVersion) {
		return new(encoder(out.EncodeXML)), nil
	}
	var hosts []schedule.Host
	if availability == "true" {
		hosts, err = s.hostsForOperator(ctx, c)
	}
	return new(encoder(func(w *queryxml.Writer) {
		w.OpenRoot("instanceTypeDetails", "http://msgs.eucalyptus.com/3.3.0")
		for _, t := range s.typesBySize(in.InstanceTypes) {
			w.Open("item")
			w.Text("name", t.Name)
			w.Int("cpu", &t.VCPUs)
			w.Text("disk", "0") // GiB of instance store
			w.Int("memory", &t.MemoryMiB)
			w.Int("networkInterfaces", &t.MaxInterfaces)
			if hosts != nil {
				s.encodeAvailability(w, hosts, &t)
			}
			w.Close("item")
		}
		w.Close("instanceTypeDetails")
	})), err
}

func (s *Server) encodeAvailability(w *queryxml.Writer, hosts []schedule.Host, t *instancetype.Type) {
	w.Open("availability")
	for _, zone := range s.network.Zones() {
		free, most := capacity(hosts, zone.Name, t)
		w.Open("item")
		w.Text("zoneName", zone.Name)
		w.Long("available", &free)
		w.Long("max", &most)
		w.Close("item")
	}
	w.Close("availability")
}

// typesBySize returns the named instance types, or else all for x86-64, since the clients cannot tell architectures
// apart. The smallest type comes first.
func (s *Server) typesBySize(names []string) []instancetype.Type {
	types := slices.DeleteFunc(slices.Clone(s.cfg.Types.All()), func(t instancetype.Type) bool {
		return !slices.Contains(names, t.Name) && (len(names) > 0 || !t.Supports("x86_64"))
	})
	slices.SortStableFunc(types, func(a, b instancetype.Type) int {
		return cmp.Or(a.MemoryMiB-b.MemoryMiB, a.VCPUs-b.VCPUs)
	})
	return types
}

// hostsForOperator returns the hosts, or nil for a tenant, who must not learn what the other tenants use.
func (s *Server) hostsForOperator(ctx context.Context, c *Call) ([]schedule.Host, error) {
	if !s.inOperatorAccount(c) {
		return nil, nil
	}
	return s.cfg.Hosting.Capacity(ctx)
}

func capacity(hosts []schedule.Host, zone string, t *instancetype.Type) (free, most int64) {
	return schedule.Count(hosts, schedule.Request{
		Zone: zone, Architecture: t.Architecture(), VCPUs: int64(t.VCPUs), MemoryMiB: int64(t.MemoryMiB),
	})
}

// withCapacity adds the capacity table that Eucalyptus returns for DescribeAvailabilityZones "verbose". Each table line
// is encoded as a fake zone.
func (s *Server) withCapacity(
	ctx context.Context, c *Call, zones []model.AvailabilityZone,
) (lines []model.AvailabilityZone, err error) {
	hosts, err := s.hostsForOperator(ctx, c)
	if hosts == nil {
		return zones, err
	}
	for _, zone := range zones {
		lines = append(lines, zone,
			model.AvailabilityZone{ZoneName: new("|- vm types"), State: new("free / max   cpu   ram  disk")})
		for _, t := range s.typesBySize(nil) {
			if free, most := capacity(hosts, *zone.ZoneName, &t); most > 0 {
				lines = append(lines, model.AvailabilityZone{ZoneName: new("|- " + t.Name),
					State: new(fmt.Sprintf("%04d / %04d %3d %6d     0", free, most, t.VCPUs, t.MemoryMiB))})
			}
		}
	}
	return lines, nil
}

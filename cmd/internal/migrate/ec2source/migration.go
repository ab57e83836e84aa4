// Package ec2source copies one account of Eucalyptus, or of any other EC2 endpoint, into an account of this server.
//
// # Guarantees
//
//   - The package keeps no state. Each copy is created together with tags that name its original, and each run compares
//     both sides. So a run may be killed anywhere.
//   - The source is only read, except for the snapshots of [Config.AllowSnapshots].
//   - Resources of the target that are not from this source are left unchanged. No copied disk is deleted or booted.
//   - What cannot be copied is reported, and does not stop the rest. Only a failed connection interrupts a run.
//
// The package uses only the public APIs of the target.
package ec2source

import (
	"cmp"
	"context"
	"crypto/rsa"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/queryclient"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
)

// Config describes a source.
type Config struct {
	EC2            aws.Config // the endpoint of EC2, and the keys for all services
	IAM, S3, EBS   string     // URLs; "" derives the URL from that of EC2
	CloudFormation string     // likewise
	Stacks         string     // the directory for the templates and parameters of stacks; may be ""
	Files          *os.Root   // has ID.raw for volumes and snapshots, and NAME.pub for key pairs; may be nil
	BundleKeys     []*rsa.PrivateKey
	AllowSnapshots bool // temporary snapshots may be created in the source
	NoUsers        bool // leave out IAM
}

type (
	node   = queryclient.Node
	params = queryclient.Params
)

// The tags of a copy.
const (
	idTag     = image.SourceTag
	sourceTag = "aureole:source"        // the host name and the port of the source
	digestTag = "aureole:source-digest" // digest of the data that a volume was created from
	temporary = "temporary"             // idTag value of resources that only the migration needs
)

// cloud holds the clients of one side.
type cloud struct {
	ec2, iam, s3, ebs, cloudFormation *queryclient.Client
	account                           string
}

func newCloud(c Config, account string) cloud {
	builder, ok := c.EC2.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		builder = awshttp.NewBuildableClient()
	}
	c.EC2.HTTPClient = &http.Client{ // do not follow redirects from the source
		Transport:     builder.GetTransport(),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	client := func(service, version, endpoint string) *queryclient.Client {
		cfg := c.EC2
		cfg.BaseEndpoint = new(cmp.Or(endpoint, serviceURL(*cfg.BaseEndpoint, service)))
		if *cfg.BaseEndpoint == amazonIAM {
			cfg.Region = "us-east-1"
		}
		return &queryclient.Client{Config: cfg, Service: service, Version: version}
	}
	return cloud{
		client("ec2", "2016-11-15", *c.EC2.BaseEndpoint), client("iam", "2010-05-08", c.IAM), client("s3", "", c.S3),
		client("ebs", "", c.EBS), client("cloudformation", "2010-05-15", c.CloudFormation), account,
	}
}

const amazonIAM = "https://iam.amazonaws.com"

// serviceURL derives the URL of a service from the EC2 URL, following Eucalyptus and AWS conventions.
func serviceURL(ec2, service string) string {
	base, _, hasPath := strings.Cut(strings.TrimSuffix(ec2, "/"), "/services/")
	switch amazon := strings.HasSuffix(base, ".amazonaws.com"); {
	case hasPath:
		return base + map[string]string{
			"iam": "/services/Euare", "s3": "/services/objectstorage", "cloudformation": "/services/CloudFormation",
		}[service]
	case amazon && service == "iam":
		return amazonIAM
	case !amazon && service == "ebs": // Eucalyptus has no such host name
		return base
	}
	return strings.NewReplacer("://ec2.", "://"+service+".", "://compute.", "://"+service+".").Replace(base)
}

// migration is one run.
type migration struct {
	Config
	run      *migrate.Run
	from, to cloud
	source   string            // the value of sourceTag
	ids      map[string]string // source ID to target ID; also maps zones and policy ARNs
	failure  error             // the error that interrupted the run

	zones        map[string]string // the zones in ids
	untranslated map[string]bool   // ARNs of managed policies with a restriction that the target cannot express

	defaultVPC string  // the target's default VPC
	instances  []*node // instances of the source
}

// Copy migrates the source into account, using the credentials in target. It returns an error only if the run was
// interrupted.
func Copy(ctx context.Context, run *migrate.Run, c Config, target aws.Config, account string) error {
	u, err := url.Parse(*c.EC2.BaseEndpoint)
	if err != nil {
		return err
	}
	at := *target.BaseEndpoint
	m := &migration{
		Config: c, run: run, from: newCloud(c, ""),
		to:     newCloud(Config{EC2: target, IAM: at, S3: at, EBS: at}, account),
		source: u.Host, ids: map[string]string{}, zones: map[string]string{}, untranslated: map[string]bool{},
	}
	if err := m.identify(ctx); err != nil {
		return err
	}
	for _, step := range []func(context.Context){
		m.removeLeftovers, m.keyPairs, m.vpcs, m.subnets, m.gateways, m.routeTables, m.networkACLs, m.securityGroups,
		m.snapshots, m.images, m.volumes, m.stoppedInstances, m.identities, m.stacks, m.reportUnsupported,
		m.removeLeftovers,
	} {
		step(ctx)
		if m.failure != nil {
			break
		}
	}
	return m.failure
}

// identify finds the source's account ID and maps each source zone to a target zone.
func (m *migration) identify(ctx context.Context) error {
	groups, err := securityGroup.list(ctx, m.from, nil)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	own, err := securityGroup.list(ctx, m.to, nil)
	for _, g := range groups {
		m.from.account = g.Text("ownerId")
		if find(own, "groupId", g.Text("groupId")) != nil {
			return errors.New("the source and the target are the same account")
		}
	}
	old, oldErr := m.from.ec2.List(ctx, "DescribeAvailabilityZones", "availabilityZoneInfo", nil)
	zones, newErr := m.to.ec2.List(ctx, "DescribeAvailabilityZones", "availabilityZoneInfo", nil)
	if err := cmp.Or(err, oldErr, newErr); err != nil {
		return err
	}
	for n, name := range texts(old, "zoneName") {
		// Use the zone of the same name, or else assign zones round-robin.
		m.ids[name] = cmp.Or(find(zones, "zoneName", name), zones[n%len(zones)]).Text("zoneName")
		m.zones[name] = m.ids[name]
		if m.ids[name] != name {
			m.run.Note("zone", name, "its resources are in "+m.ids[name])
		}
	}
	m.instances = m.originals(ctx, instance)
	return m.failure
}

// interrupts reports whether an error is about a whole endpoint rather than about one resource.
func interrupts(err error) bool {
	refusal, refused := errors.AsType[*queryclient.Error](err)
	_, disconnected := errors.AsType[*url.Error](err)
	return disconnected || errors.Is(err, context.Canceled) || refused && refusal.Temporary()
}

// check reports whether err is nil. Any other err is put into the report, or interrupts the run.
func (m *migration) check(noun, name string, err error) bool {
	if interrupts(err) {
		m.failure = cmp.Or(m.failure, err)
	} else if err != nil && m.failure == nil {
		m.run.Skip(noun, name, err.Error())
	}
	return err == nil
}

// each calls copyOne for every resource and counts the successes. element is the XML element that holds a resource's
// name.
func (m *migration) each(noun, element string, all []*node, copyOne func(*node) error) {
	plural := strings.Replace(noun+"s", "policys", "policies", 1)
	m.run.Step(plural)
	m.run.Expect(int64(len(all)), 0)
	// Reject an empty name, and an ID that would make its copy look like a temporary resource.
	seen := map[string]bool{"": true, temporary: strings.HasSuffix(element, "Id")}
	for _, old := range all {
		switch name := old.Text(element); {
		case m.failure != nil:
			return
		case seen[name]:
			m.run.Skip(noun, name, "the source lists it twice, or without a valid id")
		case m.check(noun, name, copyOne(old)):
			m.run.Count(plural, 1)
		}
		seen[old.Text(element)] = true
		m.run.Advance(1, 0)
	}
}

// change performs an action that changes the target. A dry run gets a nil result.
func (m *migration) change(ctx context.Context, c *queryclient.Client, action string, p ...params) (*node, error) {
	if m.failure != nil {
		return nil, m.failure
	}
	var out *node
	var err error
	if !m.run.DryRun {
		out, err = c.Call(ctx, action, merge(p...))
	}
	if err == nil {
		m.run.Work("changes", 1)
	}
	return out, err
}

// do is change for an action of EC2 whose result is not needed.
func (m *migration) do(ctx context.Context, action string, p ...params) error {
	_, err := m.change(ctx, m.to.ec2, action, p...)
	return err
}

// mapped returns the id of a resource's copy.
func (m *migration) mapped(id string) (string, error) {
	if m.ids[id] == "" {
		return "", fmt.Errorf("it needs %q, which was not migrated", id)
	}
	return m.ids[id], nil
}

// await polls until done returns true or an error.
func await(ctx context.Context, what string, done func() (bool, error)) error {
	const limit = 12 * time.Hour
	for start := time.Now(); time.Since(start) < limit; {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !controller.Sleep(ctx, min(50*time.Millisecond+time.Since(start)/10, 5*time.Second)) {
			return ctx.Err()
		}
	}
	return fmt.Errorf("%s was not ready within %v", what, limit)
}

func merge(all ...params) params {
	out := params{}
	for _, p := range all {
		maps.Copy(out, p)
	}
	return out
}

// find returns the first node whose element at path equals text, or nil.
func find(all []*node, path, text string) *node {
	if at := slices.IndexFunc(all, func(n *node) bool { return n.Text(path) == text }); at >= 0 {
		return all[at]
	}
	return nil
}

// texts returns the text at path in each node, sorted.
func texts(all []*node, path string) (out []string) {
	for _, n := range all {
		out = append(out, n.Text(path))
	}
	slices.Sort(out)
	return out
}

// reportUnsupported reports the resources of the kinds that are never copied.
func (m *migration) reportUnsupported(ctx context.Context) {
	const again, absent = "create it again in the target", "the target has no such resources"
	for _, k := range []struct {
		client                         *queryclient.Client
		noun, action, list, id, reason string
	}{
		{m.from.ec2, "Elastic IP", "DescribeAddresses", "addressesSet", "publicIp",
			"allocate an address in the target"},
		{m.from.ec2, "network interface", "DescribeNetworkInterfaces", "networkInterfaceSet",
			"networkInterfaceId", again},
		{m.from.ec2, "launch template", "DescribeLaunchTemplates", "launchTemplates", "launchTemplateId", again},
		{m.from.ec2, "placement group", "DescribePlacementGroups", "placementGroupSet", "groupName", again},
		{m.from.ec2, "NAT gateway", "DescribeNatGateways", "natGatewaySet", "natGatewayId", again},
		{m.from.ec2, "VPN connection", "DescribeVpnConnections", "vpnConnectionSet", "vpnConnectionId", absent},
		{m.from.ec2, "peering connection", "DescribeVpcPeeringConnections", "vpcPeeringConnectionSet",
			"vpcPeeringConnectionId", again},
		{m.from.iam, "server certificate", "ListServerCertificates", "ServerCertificateMetadataList", "Arn", again},
		{m.from.iam, "identity provider", "ListOpenIDConnectProviders", "OpenIDConnectProviderList", "Arn", again},
	} {
		all, err := k.client.List(ctx, k.action, k.list, nil)
		m.check(k.noun, "all", unlessUnsupported(err))
		for _, n := range all {
			if n.Text("attachment/instanceId") == "" { // an interface comes with its instance
				m.run.Skip(k.noun, n.Text(k.id), k.reason)
			}
		}
	}
}

// unlessUnsupported returns nil if a source does not know an action, and so has none of the action's resources.
func unlessUnsupported(err error) error {
	if slices.Contains([]string{"InvalidAction", "UnsupportedOperation", "NotImplemented"}, queryclient.Code(err)) {
		return nil
	}
	return err
}

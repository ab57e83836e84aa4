package launch_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// TestLaunchesFollowTheRulesInTestdata runs the files in testdata; the flag -rewrite updates their expected output.
// Parameters are written as NAME=VALUE, and the IDs of resources as @NAME. The commands are:
//
//	template name=NAME    creates a template with the parameters of the input, or adds a version to it
//	policy                replaces the policy of the calling user, who may do everything at first, by the statements
//	resolve               prints the merged parameters of a launch
//	resources [type=T]    prints the resources that a launch is authorized on; with a type, their condition keys
//	run [token=T]         launches one instance
//	fleet template=NAME target=N [smallest] [pools=N]  launches a fleet; each line of the input holds one set of overrides
func TestLaunchesFollowTheRulesInTestdata(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		r := newRegion(t)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			return r.withNames(r.execute(t, d))
		})
	})
}

func TestResourceTypesListsWhatALaunchIsAuthorizedOn(t *testing.T) {
	r := newRegion(t)
	r.addTemplate(t, "all", "ImageId=@image KeyName=key Placement.GroupName=group "+
		"CapacityReservationSpecification.CapacityReservationTarget.CapacityReservationId=cr-12345678 "+
		"BlockDeviceMapping.1.Ebs.SnapshotId=snap-12345678 InstanceMarketOptions.MarketType=spot "+
		"TagSpecification.1.ResourceType=spot-instances-request TagSpecification.1.Tag.1.Key=a")
	l := testutil.MustGet(r.service.Resolve(t.Context(), r.request("LaunchTemplate.LaunchTemplateName=all")))(t)
	var got []string
	for _, resource := range testutil.MustGet(r.service.Resources(t.Context(), r.caller.AccountID, l))(t) {
		got = append(got, resource.Type)
	}
	if got = slices.Compact(slices.Sorted(slices.Values(got))); !slices.Equal(got, launch.ResourceTypes()) {
		t.Errorf("a launch that names everything is authorized on %v, want %v", got, launch.ResourceTypes())
	}
}

// region has two zones, and one host, which is in the second zone.
type region struct {
	service   *launch.Service
	iam       *iam.Service
	templates *launchtemplate.Service
	caller    ec2policy.Caller
	ids       map[string]string // by @NAME
}

type discardedObjects struct{}

func (discardedObjects) Put(_ context.Context, _ string, body io.Reader, _ int64) error {
	_, err := io.Copy(io.Discard, body)
	return err
}

func (discardedObjects) Get(context.Context, string) (io.ReadCloser, int64, error) {
	return nil, 0, errors.New("objects are discarded")
}

func (o discardedObjects) Open(ctx context.Context, _ iam.Principal, _, key string) (io.ReadCloser, int64, error) {
	return o.Get(ctx, key)
}

func (discardedObjects) Delete(context.Context, string) error { return nil }

func newRegion(t *testing.T) *region {
	ctx := t.Context()
	store := testutil.MustGet(local.Open(local.Default(t.TempDir())))(t)
	t.Cleanup(func() { store.Close() })
	sealer := testutil.MustGet(iam.NewSealer(make([]byte, 32)))(t)
	identities := testutil.MustGet(iam.Open(ctx, iam.Config{Store: store, Sealer: sealer}))(t)
	t.Cleanup(identities.Close)
	_, root := identities.Root()
	account := root.Principal.AccountID
	nets := testutil.MustGet(network.Open(ctx, network.Config{
		Store: store, Region: "us-east-1", Limits: network.DefaultLimits(),
		Zones:      []network.Zone{{Name: "us-east-1a", ID: "use1-az1"}, {Name: "us-east-1b", ID: "use1-az2"}},
		PublicPool: []netip.Prefix{netip.MustParsePrefix("100.65.0.0/16")},
	}))(t)
	t.Cleanup(nets.Close)
	keys := testutil.MustGet(kms.Open(ctx, kms.Config{Store: store, Sealer: sealer}))(t)
	t.Cleanup(func() { keys.Close() })
	types := testutil.MustGet(instancetype.New())(t)
	services := testutil.MustGet(controlplane.Open(ctx, controlplane.Config{
		Store: store, Network: nets, IAM: identities, KMS: keys, Objects: discardedObjects{},
		Scratch: diskspace.Disk{Dir: t.TempDir()},
		Types: func(name string) (compute.InstanceType, bool) {
			it, ok := types.Get(name)
			return compute.InstanceType{
				Name: name, VCPUs: it.VCPUs, MemoryMiB: 512, Architectures: it.Architectures,
				ThreadsPerCore: it.ThreadsPerCore,
			}, ok
		},
		Keys: func(kv.View, string, string) (compute.KeyPair, error) { return compute.KeyPair{}, nil },
	}))(t)
	t.Cleanup(services.Close)
	_, err := services.Hosting.SetHost(ctx, records.Host{
		ID: "host", Zones: []string{"us-east-1b"}, Architecture: "x86_64", Hypervisor: "test", State: records.HostUp,
		VCPUs: 1000, MemoryMiB: 1 << 20,
	})
	testutil.Must(t, errors.Join(err, nets.Ensure(ctx, account)))

	parts := []image.Part{{Name: "kernel", Body: strings.NewReader("kernel")}}
	spec := image.Spec{
		Name: "image", SizeGiB: 8, IMDS: "v2.0", Public: true, Tags: tags.Set{{Key: "/aws/service/linux"}},
	}
	img := testutil.MustGet(services.Images.AddImage(ctx, account, spec, func() (p image.Part, err error) {
		if len(parts) == 0 {
			return p, io.EOF
		}
		p, parts = parts[0], nil
		return p, nil
	}))(t)

	r := &region{iam: identities, templates: launchtemplate.NewService(table.Store{KV: store}, identities.Sealer())}
	pairs := keypair.NewService(table.Store{KV: store})
	policy := ec2policy.New(ec2policy.Config{
		Region: "us-east-1", IAM: identities, Tags: tags.NewService(store), Network: nets, KeyPairs: pairs,
		Compute: services.Instances, Images: services.Images, Snapshots: services.Snapshots,
	})
	r.service = launch.NewService(launch.Config{
		Policy: policy, Templates: r.templates, Network: nets, Types: types,
		Compute: services.Instances, Images: services.Images,
	})
	vpc := testutil.MustGet(nets.Account(account))(t).DefaultVPC()
	web := testutil.MustGet(nets.CreateGroup(ctx, account, network.GroupSpec{Name: "web", Description: "web"}))(t)
	r.ids = map[string]string{
		"@account": account, "@image": img.ID, "@vpc": vpc.ID, "@default-group": vpc.DefaultGroup, "@web-group": web.ID,
		"@root-snapshot": img.Mappings()[0].Snapshot,
		"@ebs-key":       testutil.MustGet(keys.Resolve(ctx, account, kms.VolumeAlias))(t).ID,
		"@own-key":       testutil.MustGet(keys.CreateKey(ctx, kms.NewKey{Account: account, Alias: "own"}))(t).ID,
		"@foreign-key":   testutil.MustGet(keys.CreateKey(ctx, kms.NewKey{Account: "222222222222", Alias: "x"}))(t).ID,
	}
	for _, sub := range testutil.MustGet(nets.Account(account))(t).Subnets() {
		r.ids["@subnet-"+strings.TrimPrefix(sub.Zone, "us-east-1")] = sub.ID
	}

	_, key, err := identities.CreateUser(ctx, "user", iam.CreateUserOptions{AccountID: account})
	testutil.Must(t, err)
	r.caller.Principal = testutil.MustGet(identities.Credential(ctx, key.ID, "", time.Now()))(t).Principal
	r.setPolicy(t, `{"Effect": "Allow", "Action": "*", "Resource": "*"}`)
	return r
}

func (r *region) withIDs(text string) string {
	return regexp.MustCompile(`@[a-z-]+`).ReplaceAllStringFunc(text, func(name string) string { return r.ids[name] })
}

func (r *region) withNames(text string) string {
	for name, id := range r.ids {
		text = strings.ReplaceAll(text, id, name)
	}
	text = regexp.MustCompile(`fleet-[0-9a-f-]{36}`).ReplaceAllString(text, "@fleet")
	return strings.ReplaceAll(text, "arn:aws:ec2:us-east-1:", "arn:")
}

func (r *region) parameters(text string) launch.Parameters {
	p := launch.Parameters{}
	for _, field := range strings.Fields(r.withIDs(text)) {
		name, value, _ := strings.Cut(field, "=")
		p[name] = value
	}
	return p
}

func (r *region) request(text string) launch.Request {
	return launch.Request{Caller: r.caller, Parameters: r.parameters(text)}
}

func (r *region) setPolicy(t *testing.T, statements string) {
	document := `{"Version": "2012-10-17", "Statement": [` + r.withIDs(statements) + "]}"
	user := iam.Holder{Kind: iam.KindUser, Account: r.caller.AccountID, Name: "user"}
	testutil.Must(t, r.iam.PutPolicy(t.Context(), user, "policy", []byte(document)))
}

func (r *region) addTemplate(t *testing.T, name, parameters string) {
	version, account := launchtemplate.Version{Parameters: r.parameters(parameters)}, r.caller.AccountID
	if id := r.ids["@"+name]; id != "" {
		ref := launchtemplate.Ref{Account: account, ID: id}
		testutil.MustGet(r.templates.AddVersion(t.Context(), ref, &version, idempotency.Token{}))(t)
		return
	}
	created := testutil.MustGet(r.templates.Create(t.Context(), account, name, version, nil, idempotency.Token{}))(t)
	r.ids["@"+name] = created.ID
}

func (r *region) execute(t *testing.T, d *datadriven.TestData) string {
	ctx := t.Context()
	var out strings.Builder
	var name string
	switch d.Cmd {
	case "template":
		d.ScanArgs(t, "name", &name)
		r.addTemplate(t, name, d.Input)
	case "policy":
		r.setPolicy(t, d.Input)
	case "resolve":
		l, err := r.service.Resolve(ctx, r.request(d.Input))
		if err != nil {
			return describeError(err)
		}
		for _, name := range slices.Sorted(maps.Keys(l.Parameters)) {
			fmt.Fprintf(&out, "%s=%s\n", name, l.Parameters[name])
		}
	case "resources":
		d.MaybeScanArgs(t, "type", &name)
		l := testutil.MustGet(r.service.Resolve(ctx, r.request(d.Input)))(t)
		for _, resource := range testutil.MustGet(r.service.Resources(ctx, r.caller.AccountID, l))(t) {
			if name != "" && name != resource.Type {
				continue
			}
			fmt.Fprintf(&out, "%s/%s\n", resource.Type, resource.ID)
			for _, key := range slices.Sorted(maps.Keys(resource.Keys)) {
				if name != "" {
					fmt.Fprintf(&out, "  %s=%s\n", key, strings.Join(resource.Keys[key], ","))
				}
			}
		}
	case "run":
		request := r.request("MinCount=1 MaxCount=1 " + d.Input)
		if d.MaybeScanArgs(t, "token", &name) {
			request.Token = idempotency.Token{
				Account: r.caller.AccountID, Action: "RunInstances", Token: name, Time: time.Now(),
			}
		}
		result, err := r.service.Run(ctx, request)
		if request.Token.IsSet() {
			result.InstanceTags = nil // they are the tags of this request, also if it is a retry
		}
		return describeResult(result, err)
	case "fleet":
		d.ScanArgs(t, "template", &name)
		template := launch.FleetTemplate{Specification: launch.Parameters{"LaunchTemplateName": name}}
		for line := range strings.Lines(d.Input) {
			template.Overrides = append(template.Overrides, r.parameters(line))
		}
		request := launch.FleetRequest{
			Caller: r.caller, RequestID: d.Pos, Time: time.Now(),
			Plan: launch.Plan{Templates: []launch.FleetTemplate{template}},
		}
		d.ScanArgs(t, "target", &request.OnDemand.Capacity)
		request.OnDemand.SmallestFirst = d.HasArg("smallest")
		d.MaybeScanArgs(t, "pools", &request.OnDemand.Pools)
		choices, err := r.service.Choices(ctx, request.Caller.Principal, request.Plan)
		if err != nil {
			return describeError(err)
		}
		fleet, err := r.service.RunFleet(ctx, request, choices)
		if err != nil {
			return describeError(err)
		}
		for n, attempt := range fleet.Attempts {
			fmt.Fprintf(&out, "attempt %d: %s", n+1, describeResult(attempt.Result, attempt.Err))
		}
	default:
		d.Fatalf(t, "unknown command %q", d.Cmd)
	}
	return out.String()
}

func describeResult(result launch.Result, err error) string {
	if err != nil {
		return describeError(err)
	}
	first := result.Instances[0]
	text := fmt.Sprintf("launched %d %s in %s\n", len(result.Instances), first.Type, first.Subnet)
	for _, tag := range result.InstanceTags {
		text += fmt.Sprintf("  %s=%s\n", tag.Key, tag.Value)
	}
	return text
}

func describeError(err error) string {
	if d, ok := errors.AsType[*ec2policy.Denial](err); ok {
		return fmt.Sprintf("denied: %s on %s\n", d.Action, d.ARN)
	}
	if e, ok := errors.AsType[*errs.E](err); ok {
		return fmt.Sprintf("%s: %s\n", cmp.Or(string(e.Reason), e.Kind.String()), e.Msg)
	}
	return err.Error() + "\n"
}

func TestPoliciesSeeTheARNOfTheKeyOfANewVolume(t *testing.T) {
	const own, foreign = "arn:aws:kms:us-east-1:@account:key/@own-key", "arn:aws:kms:us-east-1:222222222222:"
	r := newRegion(t)
	for name, want := range map[string]string{
		own: own, "@own-key": own, "alias/own": own, "alias/none": "alias/none",
		"arn:aws:kms::222222222222:key/@foreign-key": foreign + "key/@foreign-key",
		foreign + "alias/x":                          foreign + "alias/x",
	} {
		got := r.withNames(r.execute(t, &datadriven.TestData{
			Cmd: "resources", CmdArgs: []datadriven.CmdArg{{Key: "type", Vals: []string{"volume"}}},
			Input: `ImageId=@image BlockDeviceMapping.1.DeviceName=/dev/sdf BlockDeviceMapping.1.Ebs.VolumeSize=1
				BlockDeviceMapping.1.Ebs.Encrypted=true BlockDeviceMapping.1.Ebs.KmsKeyId=` + name,
		}))
		if !strings.Contains(got, "ec2:kmskeyid="+want+"\n") {
			t.Errorf("with the key %s, want %s in:\n%s", name, want, got)
		}
	}
}

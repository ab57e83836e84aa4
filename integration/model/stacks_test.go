package model

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

// stack models a CloudFormation stack. The services, and not CloudFormation, say what it has deployed. Package
// integration/stacks covers all resource types; this workload adds the faults of a cluster.
type stack struct {
	*actor
	id       string
	deployed template
	volume   []string // no update may replace it
}

// template is a variant of the stack.
type template struct {
	revision string // a tag of the volume, changed in place
	network  string // CIDR block of a VPC and its subnet, which a change replaces; "" for none
	queues   int
	fails    bool // after all other resources
}

func (tenantFeatures) Stack(a *actor) workload {
	s := &stack{actor: a}
	s.deployed = s.randomTemplate()
	s.deploy("CreateStack", s.deployed, "CREATE_COMPLETE")
	s.volume = s.ownVolumes()
	return workload{
		operations: []func(){s.update, s.update, s.rollBack}, pause: 10 * time.Second,
		verify: s.verify, cleanUp: s.delete,
	}
}

func (s *stack) randomTemplate() template {
	return template{
		revision: s.unique(), network: pick(s.actor, "", "10.1.0.0/16", "10.2.0.0/16"), queues: s.random.IntN(3),
	}
}

func (t template) body(actor string) string {
	text, names := "Resources:\n", []string(nil)
	add := func(name, kind, properties string) {
		text += fmt.Sprintf("  %s: {Type: 'AWS::%s', Properties: {%s, Tags: [{Key: actor, Value: %s}, "+
			"{Key: revision, Value: %s}]}}\n", name, kind, properties, actor, t.revision)
		names = append(names, name)
	}
	add("Volume", "EC2::Volume", "Size: 1, AvailabilityZone: us-east-1a")
	if t.network != "" {
		add("VPC", "EC2::VPC", "CidrBlock: "+t.network)
		add("Subnet", "EC2::Subnet", "VpcId: {Ref: VPC}, CidrBlock: "+t.network)
	}
	for i := range t.queues {
		add(fmt.Sprint("Queue", i), "SQS::Queue", "DelaySeconds: 1")
	}
	if t.fails {
		text += fmt.Sprintf("  Failing: {Type: 'AWS::EC2::VPC', DependsOn: [%s], Properties: {CidrBlock: none}}",
			strings.Join(names, ","))
	}
	return text
}

func (s *stack) call(action, params string, args ...any) reply {
	return s.must(tenant.Query("cloudformation", action, "StackName=%s&%s", cmp.Or(s.id, s.name),
		fmt.Sprintf(params, args...)))
}

func (s *stack) deploy(action string, t template, want string) {
	s.record("deploying %+v", t)
	s.id = s.call(action, "ClientRequestToken=%s&TemplateBody=%s", s.unique(), url.QueryEscape(t.body(s.name))).
		Text("StackId")
	s.await(want)
}

func (s *stack) await(want string) {
	var got string
	s.eventually(workSucceeds, func() error {
		if got = s.call("DescribeStacks", "").Text("StackStatus"); strings.HasSuffix(got, "IN_PROGRESS") {
			return fmt.Errorf("the stack is %s", got)
		}
		return nil
	})
	if got != want {
		s.violated(workSucceeds, "the stack is %s, want %s: %q", got, want, s.reasons())
	}
}

func (s *stack) reasons() []string {
	return s.call("DescribeStackEvents", "").Texts("ResourceStatusReason")
}

func (s *stack) update() {
	s.deployed = s.randomTemplate()
	s.deploy("UpdateStack", s.deployed, "UPDATE_COMPLETE")
	s.verify()
}

func (s *stack) rollBack() {
	t := s.randomTemplate()
	t.fails = true
	s.deploy("UpdateStack", t, "UPDATE_ROLLBACK_COMPLETE")
	s.verify()
}

func (s *stack) verify() {
	current := s.describeOwn("DescribeVolumes", "Filter.2.Name=tag:revision&Filter.2.Value="+s.deployed.revision)
	s.require(dataStays, same("the volumes with the deployed tags", current.Texts("volumeId"), s.volume))
	if err := s.compareWithServices(); err != nil {
		s.violated(nothingLeaks, "%v; the stack's events: %q", err, s.reasons())
	}
}

func (s *stack) compareWithServices() error {
	networks := strings.Fields(s.deployed.network)
	if vpcs := s.describeOwn("DescribeVpcs", "").Texts("vpcId"); len(vpcs) != len(networks) {
		return fmt.Errorf("the VPCs are %v, want %v", vpcs, networks)
	}
	queues := string(s.must(sqs("ListQueues", `{"QueueNamePrefix":%q}`, s.name)).Body)
	if strings.Count(queues, s.name) != s.deployed.queues {
		return fmt.Errorf("the queues are %s, want %d", queues, s.deployed.queues)
	}
	if volumes := s.ownVolumes(); len(volumes) != len(strings.Fields(s.deployed.revision)) {
		return fmt.Errorf("the volumes are %v, but the stack is %+v", volumes, s.deployed)
	}
	return same("the subnets", s.describeOwn("DescribeSubnets", "").Texts("cidrBlock"), networks)
}

func (s *stack) delete() {
	s.call("DeleteStack", "")
	s.await("DELETE_COMPLETE")
	s.deployed = template{}
	s.eventually(nothingLeaks, s.compareWithServices)
}

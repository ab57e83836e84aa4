package stacks

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// BenchmarkWebStack creates and deletes the same resources as a stack and by OpenTofu.
func BenchmarkWebStack(b *testing.B) {
	s := harness.Start(b, options())
	a, tf := newAccount(b, s), harness.NewTerraform(b, s, "testdata/web/web.tf")
	tf.Vars["image"] = a.values.Replace("%image%")
	all := parse(string(testutil.MustGet(os.ReadFile("testdata/web/web.stack"))(b)))
	seconds := func(name string, work func()) float64 {
		began := time.Now()
		work()
		took := time.Since(began).Seconds()
		b.ReportMetric(took, name+"-s")
		return took
	}
	var stack string
	ours := seconds("stack-create", func() { stack = a.create(all.template(1), "CREATE_COMPLETE") })
	ours += seconds("stack-delete", func() { a.delete(stack) })
	theirs := seconds("tofu-apply", func() {
		a.wantIn(tf.Run("apply", "-auto-approve"), fmt.Sprint(len(all), " added"))
	})
	theirs += seconds("tofu-destroy", tf.Destroy)
	b.ReportMetric(theirs/ours, "times-as-fast")
}

// tenResources is repeated, with a number for #.
const tenResources = `Vpc# EC2::VPC: CidrBlock: 10.0.0.0/16
Subnet# EC2::Subnet: VpcId: $Vpc#, CidrBlock: 10.0.0.0/24
Table# EC2::RouteTable: VpcId: $Vpc#
Routes# EC2::SubnetRouteTableAssociation: SubnetId: $Subnet#, RouteTableId: $Table#
Group# EC2::SecurityGroup: VpcId: $Vpc#, GroupDescription: d
Server# EC2::Instance: ImageId: %image%, InstanceType: t3.nano, SubnetId: $Subnet#, SecurityGroupIds: [$Group#]
Address# SSM::Parameter: Type: String, Value: $Server#.PrivateIp
User# IAM::User:
Bucket# S3::Bucket:
Queue# SQS::Queue:
`

// cost returns the milliseconds of CPU that the server takes during some work, and the bytes that it writes to disks.
func cost(b *testing.B, s *harness.Server, work func()) (cpu, written float64) {
	read := func() (cpu, written float64) {
		counters := testutil.MustGet(os.ReadFile(fmt.Sprintf("/proc/%d/io", s.PID())))(b)
		_, rest, _ := strings.Cut(string(counters), "\nwrite_bytes:")
		testutil.MustGet(fmt.Sscan(rest, &written))(b)
		return testutil.MustGet(s.Usage())(b).CPU.Seconds() * 1000, written
	}
	cpuBefore, writtenBefore := read()
	work()
	cpu, written = read()
	return cpu - cpuBefore, written - writtenBefore
}

// BenchmarkStackSize creates and deletes 1,000 resources in stacks of each size, one stack after the other.
func BenchmarkStackSize(b *testing.B) {
	const total = 1000
	for _, size := range []int{20, 500} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			s := harness.Start(b, harness.Options{Args: append(options().Args, "--quota", "vpcs=100")})
			a, all := newAccount(b, s), resources{}
			for n := range size / 10 {
				all = append(all, parse(strings.ReplaceAll(tenResources, "#", fmt.Sprint(n)))...)
			}
			a.delete(a.create(all[:10].template(1), "CREATE_COMPLETE")) // the first stack loads the types
			url := a.upload(all.template(1))
			cpu, written := cost(b, s, func() {
				for range total / size {
					stack := a.create("", "CREATE_COMPLETE", "TemplateURL", url,
						"Capabilities.member.1", "CAPABILITY_IAM")
					a.must(a.operation("DeleteStack", stack, ""))
					a.await(stack, "DELETE_COMPLETE")
				}
			})
			b.ReportMetric(cpu/total, "cpu-ms/resource")
			b.ReportMetric(written/total, "written-B/resource")
		})
	}
}

// BenchmarkIdleStacks compares a server with 1,000 stacks to one with none, in the same half minute.
func BenchmarkIdleStacks(b *testing.B) {
	empty, full := harness.Start(b, options()), harness.Start(b, options())
	a, stacks := newAccount(b, full), make([]string, 1000)
	for n := range stacks {
		stacks[n] = a.begin(fmt.Sprint("s", n), parse("Value SSM::Parameter: Type: String, Value: a").template(1))
	}
	for _, stack := range stacks {
		a.await(stack, "CREATE_COMPLETE")
	}
	rounds := func() float64 {
		return testutil.MustGet(full.Metric(`aureole_controller_reconciles_total{controller="stacks"}`))(b)
	}
	time.Sleep(10 * time.Second) // for the store to finish its work
	before := rounds()
	without, _ := cost(b, empty, func() {
		with, _ := cost(b, full, func() { time.Sleep(30 * time.Second) })
		b.ReportMetric(with, "cpu-ms-with-stacks")
	})
	b.ReportMetric(without, "cpu-ms-without")
	b.ReportMetric(rounds()-before, "rounds")
}

package hosts_test

import (
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
)

var instances = flag.Int("hosts.instances", 5000, "how many instances BenchmarkManyInstances launches")

// BenchmarkManyInstances launches instances of the test driver, 20 a call, by 4 clients. All members share this machine, so
// the processor time of a member says more than the rates. Then it adds a host, and compares what the others use at rest.
func BenchmarkManyInstances(b *testing.B) {
	for _, hosts := range []int{1, 3, 20} {
		b.Run(fmt.Sprint("hosts=", hosts), func(b *testing.B) {
			r := new(region)
			b.Cleanup(func() { r.end(b) })
			flags := []string{"--election-timeout", "5s", "--host-lease", "1m"}
			r.start(b, hosts, "test", flags...)
			perMember := func() (seconds float64) {
				for _, h := range r.hosts[:hosts] {
					u, err := h.Usage()
					must(b, err)
					seconds += u.CPU.Seconds() / float64(hosts)
				}
				return seconds
			}
			before, began := perMember(), time.Now()
			var clients sync.WaitGroup
			for client := range 4 {
				clients.Go(func() {
					for n := client; n < *instances/20; n += 4 {
						if _, err := r.ec2.RunInstances(b.Context(), r.input(func(in *ec2.RunInstancesInput) {
							in.MinCount, in.MaxCount = aws.Int32(20), aws.Int32(20)
							in.Placement = &types.Placement{AvailabilityZone: new("us-east-1" + "abc"[n%3:][:1])}
						})); err != nil {
							b.Error(err)
						}
					}
				})
			}
			clients.Wait()
			b.ReportMetric(float64(*instances)/time.Since(began).Seconds(), "accepted/s")
			eventually(b, "all run", func() error {
				out, err := r.ec2.DescribeInstances(b.Context(), &ec2.DescribeInstancesInput{MaxResults: aws.Int32(5),
					Filters: []types.Filter{{Name: new("instance-state-code"), Values: []string{"0", "32", "48", "64", "80"}}}})
				if err == nil && len(out.Reservations) > 0 {
					err = fmt.Errorf("one is %s", out.Reservations[0].Instances[0].State.Name)
				}
				return err
			})
			b.ReportMetric(float64(*instances)/time.Since(began).Seconds(), "running/s")
			b.ReportMetric(perMember()-before, "cpu-s/member")
			idle := func(unit string) {
				time.Sleep(3 * time.Second)
				before := perMember()
				time.Sleep(10 * time.Second)
				b.ReportMetric((perMember()-before)*10, unit)
			}
			idle("idle-%/member")
			if hosts > 1 {
				r.add(b, "test", flags...)
				r.settle(b)
				idle("idle-%/member-with-one-more")
			}
		})
	}
}

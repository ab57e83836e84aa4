//go:build long

package autoscaling

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var idleGroups = flag.Int("groups", 1000, "groups of BenchmarkIdleGroups, each with ten instances")

// BenchmarkIdleGroups measures a server whose groups do not change. Each group records all its metrics, and tracks the
// processor load of its instances by two alarms. One iteration is a minute.
func BenchmarkIdleGroups(b *testing.B) {
	f := newProcessFixture(b, "AUREOLE_PPROF=true")
	testutil.MustGet(f.s.CLI("admin", "quota", "set", "--account", f.names["account"], "auto-scaling-groups=1000"))(b)
	began := time.Now()
	for n := range *idleGroups {
		name := fmt.Sprint(web, n)
		f.do(create+" MinSize=10 MaxSize=10"+name, "EnableMetricsCollection Granularity=1Minute"+name,
			"PutScalingPolicy PolicyName=cpu PolicyType=TargetTrackingScaling TargetTrackingConfiguration.TargetValue=50"+
				" TargetTrackingConfiguration.PredefinedMetricSpecification.PredefinedMetricType=ASGAverageCPUUtilization"+name)
	}
	for n := range *idleGroups {
		testutil.Must(b, testutil.Poll(20*time.Minute, func() error {
			return f.matches(fmt.Sprint(group, n), "LifecycleState", "(InService ?){10}")
		}))
	}
	b.Logf("in service after %v and %v of processor time", time.Since(began),
		testutil.MustGet(f.process.Usage())(b).CPU)
	// The alarms for scale-in need 15 datapoints. From then on each calls its policy every minute.
	for deadline := time.Now().Add(25 * time.Minute); ; time.Sleep(10 * time.Second) {
		in := func(state string) string {
			return strings.Join(f.list("monitoring:DescribeAlarms MaxRecords=1 StateValue="+state, "AlarmName"), "")
		}
		last := fmt.Sprint("monitoring:DescribeAlarms AlarmNamePrefix=TargetTracking-web", *idleGroups-1, "-")
		if err := f.matches(last, "StateValue", "ALARM OK"); err == nil && in("INSUFFICIENT_DATA") == "" {
			break
		} else if time.Now().After(deadline) {
			b.Fatalf("the alarms have not settled: %v %s", err, in("INSUFFICIENT_DATA"))
		}
	}
	f.has("monitoring:GetMetricStatistics Namespace=AWS/AutoScaling MetricName=GroupInServiceInstances Period=3600 "+
		"Dimensions#1.Name=AutoScalingGroupName Dimensions#1.Value=web0 Statistics#1=Maximum StartTime="+
		began.UTC().Format(time.RFC3339)+" EndTime="+time.Now().UTC().Format(time.RFC3339), "Maximum", `10(\.0)?`)
	time.Sleep(time.Minute)

	const reviews = `aureole_controller_reconciles_total{controller="auto-scaling-groups"}`
	reviewed, before := testutil.MustGet(f.process.Metric(reviews))(b), testutil.MustGet(f.process.Usage())(b)
	for b.Loop() {
		time.Sleep(time.Minute)
	}
	after := testutil.MustGet(f.process.Usage())(b)
	b.ReportMetric((after.CPU-before.CPU).Seconds()/b.Elapsed().Seconds(), "cores")
	b.ReportMetric(float64(after.RSS>>20), "MiB")
	b.ReportMetric(testutil.MustGet(f.process.Metric(reviews))(b)-reviewed, "reviews")
}

package observe

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/awshttp/throttle"
)

// Accounts is a Prometheus collector for per-account throttling and limits. No metric is labeled by account.
type Accounts struct {
	Calls       *throttle.Counts
	RecordBytes func() (all, largest int64)
	PolicySteps func() int64
}

var (
	delayedDesc = prometheus.NewDesc("aureole_calls_delayed_total",
		"Calls delayed by their account's limits.", nil, nil)
	throttledDesc = prometheus.NewDesc("aureole_calls_throttled_total",
		"Calls that got a throttling error, by the limit that refused them.", []string{"limit"}, nil)
	slotsDesc = prometheus.NewDesc("aureole_call_turns",
		"Concurrent calls allowed for each busy account; 0 while accounts do not compete.", nil, nil)
	policyStepsDesc = prometheus.NewDesc("aureole_costly_policy_steps_total",
		"Evaluation steps (a few nanoseconds each) that unusually expensive policy decisions charged to request "+
			"budgets.", nil, nil)
	recordBytesDesc = prometheus.NewDesc("aureole_record_bytes",
		"Control plane metadata of all accounts, as counted by the record-bytes quota.", nil, nil)
	largestRecordBytesDesc = prometheus.NewDesc("aureole_record_bytes_largest_account",
		"The largest single account's share of aureole_record_bytes.", nil, nil)
)

// Describe implements prometheus.Collector.
func (a Accounts) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(a, ch) }

// Collect implements prometheus.Collector.
func (a Accounts) Collect(ch chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, kind prometheus.ValueType, value int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, kind, float64(value), labels...)
	}
	send(delayedDesc, prometheus.CounterValue, a.Calls.Delayed.Load())
	send(throttledDesc, prometheus.CounterValue, a.Calls.RefusedRate.Load(), "rate")
	send(throttledDesc, prometheus.CounterValue, a.Calls.RefusedConcurrency.Load(), "concurrency")
	send(throttledDesc, prometheus.CounterValue, a.Calls.RefusedContention.Load(), "competition")
	send(slotsDesc, prometheus.GaugeValue, a.Calls.Slots.Load())
	send(policyStepsDesc, prometheus.CounterValue, a.PolicySteps())
	all, largest := a.RecordBytes()
	send(recordBytesDesc, prometheus.GaugeValue, all)
	send(largestRecordBytesDesc, prometheus.GaugeValue, largest)
}

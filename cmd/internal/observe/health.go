package observe

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/core/cluster/health"
)

// Health is a collector for the verdict that "aureole cluster status" shows. It asks for a new verdict at each scrape.
type Health func(context.Context) health.Verdict

// Describe implements prometheus.Collector. It describes nothing, so that registering it does not query other nodes.
func (Health) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (h Health) Collect(ch chan<- prometheus.Metric) {
	v := h(context.Background())
	send := func(name, help string, value int, labels prometheus.Labels) {
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc("aureole_health_"+name, help, nil, labels),
			prometheus.GaugeValue, float64(value))
	}
	send("ready", "1 if /readyz returns 200.", map[bool]int{true: 1}[v.Ready()], nil)
	if v.Surveyed {
		send("tolerated_failures",
			"Additional node failures that can be tolerated without interrupting reads or writes.", v.Tolerates,
			nil)
	}
	if v.Volumes != nil {
		const help = "EBS volumes that have only one good copy."
		send("unprotected_volumes", help, v.Volumes.SingleCopy, prometheus.Labels{"redundancy": "single-copy"})
		send("unprotected_volumes", help, v.Volumes.Degraded, prometheus.Labels{"redundancy": "degraded"})
	}
	counts := make(map[health.Kind]int)
	for _, p := range v.Problems {
		counts[p.Kind]++
	}
	for _, kind := range health.Kinds() {
		send("problems", "Problems that aureole status lists.", counts[kind],
			prometheus.Labels{"kind": string(kind)})
	}
}

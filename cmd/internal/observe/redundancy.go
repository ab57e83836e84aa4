package observe

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/core/cluster"
)

// Redundancy is a collector for the redundancy that "aureole status" shows. It asks for the metrics at each scrape.
type Redundancy func(context.Context) cluster.Redundancy

// Describe implements prometheus.Collector. It describes nothing, so that registering it does not query other nodes.
func (Redundancy) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (ask Redundancy) Collect(ch chan<- prometheus.Metric) {
	r := ask(context.Background())
	desc := prometheus.NewDesc("aureole_redundancy_losses",
		"Node failures (disk failures on a single server) that can be tolerated without data loss.",
		[]string{"of"}, nil)
	for of, n := range map[string]*int{"all": r.Tolerates, "bodies": r.Bodies, "store": &r.Store, "keys": &r.Keys} {
		if n != nil {
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(*n), of)
		}
	}
}

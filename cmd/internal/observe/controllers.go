package observe

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/core/base/controller"
)

// Controllers returns a collector for the background work, with the name of each controller as a label.
func Controllers(metrics *controller.Metrics) prometheus.Collector {
	const label = "controller"
	keys := gauge("controller_keys", "Keys that are waiting or being reconciled.", label)
	active := gauge("controller_active_reconciles", "Reconciles in progress.", label)
	reconciles := counter("controller_reconciles_total", "Finished reconciles.", label)
	failures := counter("controller_failures_total", "Reconciles that failed and are retried with backoff.", label)
	seconds := counter("controller_reconcile_seconds_total", "Total duration of the finished reconciles.", label)
	return prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		for name, s := range metrics.Stats() {
			for f, value := range map[value]float64{
				keys: float64(s.Keys), active: float64(s.Active),
				reconciles: float64(s.Reconciles), failures: float64(s.Failures), seconds: s.Time.Seconds(),
			} {
				ch <- prometheus.MustNewConstMetric(f.desc, f.kind, value, name)
			}
		}
	})
}

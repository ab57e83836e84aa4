package observe

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/core/services/audit"
)

// Audit returns a collector for the two audit logs.
func Audit(t *audit.Trail) prometheus.Collector {
	used := gauge("audit_bytes", "Size of the audit log files.", "log")
	undelivered := gauge("audit_undelivered_bytes", "Audit records not yet delivered to the audit bucket.", "log")
	lost := counter("audit_lost_records_total",
		"Records that could not be written, or were removed from the full log without having been delivered.",
		"log", "reason")
	age := gauge("audit_copy_age_seconds",
		"Age of the audit log's newest complete copy on another node; 0 if no copy is needed.")
	return prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		send := func(f value, value int64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(f.desc, f.kind, float64(value), labels...)
		}
		send(age, int64(t.CopyAge().Seconds()))
		for name, l := range map[string]*audit.Log{"management": t.Management, "data": t.Data} {
			s := l.Stats()
			send(used, s.Used, name)
			send(undelivered, s.Undelivered, name)
			send(lost, s.Unwritten, name, "unwritten")
			send(lost, s.Removed, name, "removed")
		}
	})
}

// BucketLogs returns a collector for the access logs of buckets.
func BucketLogs(dropped func() int64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "aureole_s3_access_log_dropped_records_total",
		Help: "Bucket access log records dropped because they arrived faster than they could be delivered.",
	}, func() float64 { return float64(dropped()) })
}

package server

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/cloudtrail"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/audit"
)

func (s *Server) openAudit(ctx context.Context) (err error) {
	c := audit.TrailConfig{
		Disks: s.dir, Dir: "audit", Size: s.cfg.AuditSize, Interval: s.cfg.AuditInterval,
		Disk: diskspace.Disk{Dir: s.dir.Path()}, Cluster: s.node, Delivered: s.cluster.RecordAuditDelivery,
		Logger: s.log.With("part", "audit"), Controllers: &s.controllers,
	}
	_, root := s.identity.iam.Root()
	if s.cfg.AuditBucket != "" && !s.node.ComputeOnly() {
		c.Deliver = audit.ToBucket(s.s3.objects.Buckets, s.s3.objects, root.Principal, s.cfg.AuditBucket)
	}
	if s.monitor.audit, err = audit.OpenTrail(ctx, c); err != nil {
		return err
	}
	s.onClose("audit", s.monitor.audit.Close)
	close(s.monitor.auditOpened)
	return s.monitor.registry.Register(observe.Audit(s.monitor.audit))
}

// saveAudit makes a node hand over its audit log before it is removed. For a lost node, it instead records the time
// after which calls may be missing from the log.
func (s *Server) saveAudit(ctx context.Context, node string, lost bool) error {
	if !lost {
		return s.monitor.audit.HandOver(ctx, node)
	}
	if s.cfg.Audit == "off" {
		return nil
	}
	since := "unknown"
	if copied := s.monitor.audit.CopiedAt(ctx, node); !copied.IsZero() {
		since = copied.UTC().Format(time.RFC3339)
	}
	s.log.Warn("the audit log is missing the calls that a lost node served after its log was last copied",
		"node", node, "since", since)
	_, root := s.identity.iam.Root()
	err := s.monitor.audit.Management.Append(ctx, cloudtrail.Gap(s.cfg.Region, root.Principal.AccountID, node, since))
	if err != nil {
		s.monitor.audit.RecordLost(err) // a failed disk must not prevent the repair of the cluster
	}
	return nil
}

// observers returns the observers of a front end's requests: its metrics, the access log and the audit log.
func (s *Server) observers(requests awshttp.Observer, log *slog.Logger) observe.Tee {
	return observe.Tee{
		&s.monitor.history, &s.monitor.tracer,
		requests, observe.NewAccessLog(log, s.cfg.AccessLog), &s.monitor.denials, s.recorder(),
		observe.Clients(s.storage.repairer.CountRequest), &s.monitor.symptoms,
	}
}

func (s *Server) recorder() awshttp.Observer {
	if s.cfg.Audit == "off" {
		return awshttp.NoObserver{}
	}
	_, root := s.identity.iam.Root()
	r := &cloudtrail.Recorder{
		Region: s.cfg.Region, Account: root.Principal.AccountID, Management: s.monitor.audit.Management,
		Failed: s.monitor.audit.RecordLost,
	}
	if s.cfg.Audit == "all" {
		r.Data = s.monitor.audit.Data
	}
	return r
}

// actingAs returns the context for the background work of an AWS service, whose calls the audit log then records.
func (s *Server) actingAs(ctx context.Context, service string) context.Context {
	recorder := sync.OnceValue(s.recorder)
	return iam.WithService(ctx, service+".amazonaws.com", func(ctx context.Context, call *iam.ServiceCall) {
		select {
		case <-s.monitor.auditOpened: // imports can start before the audit log is open
		case <-ctx.Done():
		}
		// Check again: if both channels were ready, the first select may have picked ctx.Done.
		select {
		case <-s.monitor.auditOpened:
			if r, ok := recorder().(*cloudtrail.Recorder); ok {
				r.ObserveServiceCall(call)
			}
		default:
		}
	})
}

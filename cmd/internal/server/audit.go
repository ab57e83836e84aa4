package server

import (
	"context"
	"log/slog"
	"path/filepath"

	"github.com/aureole-cloud/aureole/awsapi/cloudtrail"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/core/audit"
)

func (s *Server) openAudit(ctx context.Context) (err error) {
	c := audit.TrailConfig{
		Dir: filepath.Join(s.dir.Path(), "audit"), Size: s.cfg.AuditSize, Interval: s.cfg.AuditInterval,
		Logger: s.log.With("part", "audit"), Controllers: &s.controllers,
	}
	if _, root := s.iam.Root(); s.cfg.AuditBucket != "" {
		c.Deliver = audit.ToBucket(s.objects.Buckets, s.objects, root.Principal, s.cfg.AuditBucket)
	}
	if s.audit, err = audit.OpenTrail(ctx, c); err != nil {
		return err
	}
	s.onClose("audit", s.audit.Close)
	return s.registry.Register(observe.Audit(s.audit))
}

// observers returns the observers of a front end's requests: its metrics, the access log and the audit.
func (s *Server) observers(requests awshttp.Observer, log *slog.Logger) observe.Tee {
	return observe.Tee{requests, observe.NewAccessLog(log, s.cfg.AccessLog), &s.denials, s.recorder()}
}

func (s *Server) recorder() awshttp.Observer {
	if s.cfg.Audit == "off" {
		return awshttp.NoObserver{}
	}
	_, root := s.iam.Root()
	r := &cloudtrail.Recorder{
		Region: s.cfg.Region, Account: root.Principal.AccountID, Management: s.audit.Management,
		Failed: s.audit.RecordLost,
	}
	if s.cfg.Audit == "all" {
		r.Data = s.audit.Data
	}
	return r
}

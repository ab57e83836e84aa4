package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/cloudtrail"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/core/audit"
	"github.com/aureole-cloud/aureole/core/object"
)

// auditTrail is the audit of this server.
type auditTrail struct {
	management, data *audit.Log
	lost             atomic.Pointer[error] // why a record was not written, until that is logged
}

// openAudit opens the logs of the audit, and starts to sync and deliver them.
func (s *Server) openAudit(ctx context.Context) (err error) {
	t := &s.audit
	if t.management, err = audit.Open(filepath.Join(s.dir.Path(), "audit", "management"), s.cfg.AuditSize); err != nil {
		return err
	}
	if t.data, err = audit.Open(filepath.Join(s.dir.Path(), "audit", "data"), s.cfg.AuditSize); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var done sync.WaitGroup
	done.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(s.cfg.AuditInterval):
				s.flushAudit(ctx)
			}
		}
	})
	s.onClose("audit", func() error {
		cancel()
		done.Wait()
		return errors.Join(t.management.Close(), t.data.Close())
	})
	return nil
}

func (s *Server) flushAudit(ctx context.Context) {
	if err := s.audit.lost.Swap(nil); err != nil {
		s.log.Error("calls are missing from the audit", "err", *err)
	}
	for _, l := range []*audit.Log{s.audit.management, s.audit.data} {
		err := l.Sync()
		if s.cfg.AuditBucket != "" {
			err = errors.Join(err, l.Deliver(ctx, s.putAudit))
		}
		if err != nil && ctx.Err() == nil {
			s.log.Error("the audit is not synced or not delivered; trying again later", "err", err)
		}
	}
}

// putAudit stores records in the bucket. That must be the root account's: else anybody could take its name and read the calls
// of all accounts.
func (s *Server) putAudit(ctx context.Context, key string, body []byte) error {
	bucket, key, _ := strings.Cut(strings.TrimSuffix(s.cfg.AuditBucket, "/")+"/"+key, "/")
	_, root := s.iam.Root()
	owner, err := s.objects.Buckets.Owner(ctx, bucket)
	if err != nil {
		return err
	}
	if owner.AccountID != root.Principal.AccountID {
		return fmt.Errorf("the bucket %s does not belong to the root account", bucket)
	}
	_, err = s.objects.Put(ctx, root.Principal, &object.PutInput{
		Bucket: bucket, Key: key, Body: bytes.NewReader(body), Size: int64(len(body)),
		Headers: object.Headers{ContentType: "application/json", ContentEncoding: "gzip"},
	})
	return err
}

// observers returns what is told of the requests of a front end: its metrics, the access log and the audit.
func (s *Server) observers(requests awshttp.Observer, log *slog.Logger) observe.Tee {
	all := observe.Tee{requests, observe.NewAccessLog(log, s.cfg.AccessLog), &s.denials}
	if s.cfg.Audit == "off" {
		return all
	}
	_, root := s.iam.Root()
	r := &cloudtrail.Recorder{
		Region: s.cfg.Region, Account: root.Principal.AccountID, Management: s.audit.management,
		Failed: func(err error) { s.audit.lost.Store(&err) },
	}
	if s.cfg.Audit == "all" {
		r.Data = s.audit.data
	}
	return append(all, r)
}

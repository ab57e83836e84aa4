package balancing

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/balancer/proxy"
	"github.com/aureole-cloud/aureole/netfw"
)

const deliveryTimeout = time.Minute

// accessLog holds the state for delivering a load balancer's access log. A file has the same key at each attempt, so no
// line is stored twice.
type accessLog struct {
	logged [balancer.LogKinds]atomic.Pointer[balancer.Balancer] // per log kind, the last record with that log enabled
	node   atomic.Pointer[netip.Addr]                           // an address of the load balancer, for the S3 keys
	// Set of undelivered *proxy.LogFile from proxies that have exited.
	rescued sync.Map
}

// flushProxy collects the metrics and the access log of a proxy that is about to exit.
func (c *Controller) flushProxy(ctx context.Context, s *served) {
	if now := s.inForce.Load(); now != nil {
		c.recordTraffic(ctx, s, now, time.Now(), netfw.LoadBalancerStats{})
	}
	// Bound the undelivered files in memory. Any beyond that are dropped.
	space := balancer.LogKinds * proxy.MaxFiles
	for range s.rescued.Range {
		space--
	}
	_ = s.proxy.TakeLogs(ctx, true, func(f *proxy.LogFile) error { // the proxy may have exited already
		if space--; space >= 0 {
			s.rescued.Store(f, nil)
			c.logs.Add(s.id)
		}
		return nil
	})
}

func (c *Controller) deliverLogs(ctx context.Context, id string) (result controller.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	if s := c.find(id); s != nil && c.frontend(id) != nil {
		if err = c.deliverRescued(ctx, s); err == nil {
			err = s.proxy.TakeLogs(ctx, false, func(f *proxy.LogFile) error { return c.deliver(ctx, s, f) })
		}
	}
	return result, err
}

func (c *Controller) deliverRescued(ctx context.Context, s *served) error {
	for f := range s.rescued.Range {
		if err := c.deliver(ctx, s, f.(*proxy.LogFile)); err != nil {
			return err
		}
		s.rescued.Delete(f)
	}
	return nil
}

func (c *Controller) deliver(ctx context.Context, s *served, f *proxy.LogFile) error {
	b, node := s.logged[f.Kind].Load(), netip.IPv4Unspecified()
	if b == nil {
		return nil
	}
	if a := s.node.Load(); a != nil {
		node = *a
	}
	file := logFile(c.cfg.Region, b, node, f)
	stored, err := c.cfg.Deliver(ctx, file)
	if !stored && err == nil {
		c.cfg.Logger.Warn("a bucket rejected an access log file", "balancer", s.id, "bucket", file.Bucket)
	}
	return err
}

// logFile assigns a log file the object key that AWS would use.
func logFile(region string, b *balancer.Balancer, node netip.Addr, f *proxy.LogFile) *flowlog.File {
	to, end, address := b.Attributes.Logs()[f.Kind], f.End.UTC(), "_"+node.String()
	if b.Type == balancer.Network {
		address = ""
	}
	kind := [...]string{balancer.ConnectionLogs: "conn_log_", balancer.HealthLogs: "health_check_log_"}[f.Kind]
	key := fmt.Sprintf("AWSLogs/%s/elasticloadbalancing/%s/%s/%s%[1]s_elasticloadbalancing_%[2]s_%[5]s_%sZ%s_%08x.log",
		b.Account, region, end.Format("2006/01/02"), kind, strings.ReplaceAll(b.Dimension(), "/", "."),
		end.Format("20060102T1504"), address, f.ID)
	if b.Type != balancer.Classic {
		key += ".gz"
	}
	return &flowlog.File{Balancer: b.Dimension(), Account: b.Account, Bucket: to.Bucket, Body: f.Body,
		Key: strings.TrimPrefix(to.Prefix+"/"+key, "/")}
}

// CheckLogBucket returns a hook for balancer.Config that checks whether a load balancer may write to its log bucket.
func CheckLogBucket(logs *flowlog.Service) func(context.Context, *balancer.Balancer, int) error {
	return func(ctx context.Context, b *balancer.Balancer, kind int) error {
		f := logFile(logs.Region, b, netip.IPv4Unspecified(), &proxy.LogFile{Kind: kind, End: time.Now()})
		if takes, err := logs.Takes(ctx, f); takes || err != nil {
			return err
		}
		return errs.New(errs.Invalid, "InvalidConfigurationRequest",
			"Access Denied for bucket: %s. Please check S3bucket permission", errs.Clip(f.Bucket))
	}
}

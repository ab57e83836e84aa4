package observe

import (
	"cmp"
	"context"
	"log/slog"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
)

// AccessLog writes a log line for each request, or only for those that failed with a server error.
type AccessLog struct {
	log  *slog.Logger
	mode string
}

// NewAccessLog returns an access log. mode is all, errors or off.
func NewAccessLog(log *slog.Logger, mode string) *AccessLog { return &AccessLog{log: log, mode: mode} }

// Observe implements awshttp.Observer.
func (a *AccessLog) Observe(e *awshttp.Event) {
	level := slog.LevelInfo
	switch {
	case e.Status >= 500 && e.Status != 501 && e.Status != 503, e.Truncated:
		level = slog.LevelError
	case e.Status == 503, failedByServer(e): // a copy or a batch can fail after its status 200
		level = slog.LevelWarn
	case a.mode != "all":
		return
	}
	ctx := context.Background()
	if a.mode == "off" || !a.log.Enabled(ctx, level) {
		return
	}
	attrs := make([]slog.Attr, 0, 16)
	attrs = append(attrs, slog.String("req", e.RequestID), slog.String("op", e.Operation), slog.Int("status", e.Status),
		slog.Duration("took", e.Duration), slog.Int64("in", e.BytesIn), slog.Int64("out", e.BytesOut))
	text := func(name, value string) {
		if value != "" {
			// Copy the strings, because they may be in a buffer that is reused after the request.
			attrs = append(attrs, slog.String(name, strings.Clone(value)))
		}
	}
	text("method", e.Method)
	text("bucket", e.Bucket)
	text("key", e.Key)
	text("code", e.Code)
	if e.Truncated {
		attrs = append(attrs, slog.Bool("cut", true))
	}
	text("account", e.Account)
	text("access_key", e.AccessKey)
	text("auth", e.Scheme)
	text("agent", e.UserAgent)
	if e.Remote != nil {
		attrs = append(attrs, slog.String("remote", e.Remote.String()))
	}
	if err := cmp.Or(e.PartErr, e.Err); err != nil { // an error may quote a parameter that is a presigned URL
		attrs = append(attrs, slog.String("err", sigv4.Redact(err.Error(), "REDACTED")))
	}
	a.log.LogAttrs(ctx, level, "request", attrs...)
}

// Tee passes each event to several observers, in order.
type Tee []awshttp.Observer

// Observe implements awshttp.Observer.
func (b Tee) Observe(e *awshttp.Event) {
	for _, o := range b {
		o.Observe(e)
	}
}

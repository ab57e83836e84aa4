package delivery

import (
	"context"
	"io"

	"golang.org/x/time/rate"
)

const (
	// minBandwidth keeps parallel uploads from pausing for so long that a target times them out.
	minBandwidth = 1 << 20
	burstBytes   = 32 << 10
)

// limit rate-limits body. All of this node's uploads to the target share its bandwidth.
func (r *Replicator) limit(ctx context.Context, target string, bandwidth int64, body io.Reader) io.Reader {
	// bandwidth is in bytes per second; 0 means unlimited.
	if bandwidth == 0 {
		return body
	}
	shared, _ := r.limiters.LoadOrStore(target, rate.NewLimiter(rate.Limit(bandwidth), burstBytes))
	limiter := shared.(*rate.Limiter)
	// The operator may have changed the bandwidth since the limiter was created.
	limiter.SetLimit(rate.Limit(bandwidth))
	return &limitedBody{ctx, limiter, body}
}

type limitedBody struct {
	ctx     context.Context
	limiter *rate.Limiter
	body    io.Reader
}

func (l *limitedBody) Read(p []byte) (int, error) {
	n, err := l.body.Read(p[:min(len(p), burstBytes)])
	if err := l.limiter.WaitN(l.ctx, n); err != nil {
		return 0, err
	}
	return n, err
}

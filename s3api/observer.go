package s3api

import (
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
)

// finish reports the request to the observer, the first time it is called.
func (r *request) finish() {
	if r.done {
		return
	}
	r.done = true
	defer r.releaseBuffer()
	e := &r.acquireBuffer().event
	*e = awshttp.Event{
		Service:   "s3",
		Operation: r.op.name,
		RequestID: r.id,
		Method:    r.method,
		Bucket:    r.bucket,
		Key:       r.key,
		Remote:    r.origin.Addr,
		UserAgent: r.header("User-Agent"),
		AccessKey: r.verified.AccessKeyID,
		Account:   r.who.AccountID,
		Scheme:    r.auth.Scheme.String(),
		Status:    r.fctx.Response.StatusCode(),
		BytesIn:   r.bytesIn,
		BytesOut:  r.bytesOut,
		Start:     r.start,
		Duration:  time.Since(r.start),
		Truncated: r.truncated,
		Err:       r.disconnectErr,
		PartErr:   r.partErr,
		Principal: &r.who,
		Input:     auditInput{r},
	}
	// S3 Control requests name their bucket by an ARN.
	if r.control {
		e.Bucket, _ = r.bucketInARN() // empty for a request about the account
	}
	if r.failure != nil {
		e.Code, e.Message = string(r.failure.Code), r.failure.Message
		e.Err = r.failure.Cause
	}
	// meter counts the request for billing. monitor feeds the bucket's access log and request metrics.
	r.meter(e)
	r.srv.observer.Observe(e)
	r.monitor()
}

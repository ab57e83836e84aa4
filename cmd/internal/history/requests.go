package history

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// Requests counts the requests of a node. It is an awshttp.Observer, and the zero value is ready for use.
type Requests struct {
	all, clientErrors, serverErrors, bytesIn, bytesOut atomic.Int64
	s3, api                                            histogram
}

// Observe implements awshttp.Observer.
func (r *Requests) Observe(e *awshttp.Event) {
	switch {
	case e.Service == "s3":
		r.s3.add(e.Duration)
	case e.Service == "admin": // viewing the charts must not change them
		return
	case e.Operation != "sqs:ReceiveMessage": // long polling would distort the latency
		r.api.add(e.Duration)
	}
	r.all.Add(1)
	// 501 Not Implemented counts as a client error, and a truncated response as a server error.
	if e.Status >= 500 && e.Status != 501 || e.Truncated {
		r.serverErrors.Add(1)
	} else if e.Status >= 400 {
		r.clientErrors.Add(1)
	}
	r.bytesIn.Add(e.BytesIn)
	r.bytesOut.Add(e.BytesOut)
}

// take returns the counts since the last call. The number of requests comes first.
func (r *Requests) take() []metric.Value {
	values := []metric.Value{
		one(requests, r.all.Swap(0)), one(clientErrors, r.clientErrors.Swap(0)),
		one(serverErrors, r.serverErrors.Swap(0)), one(bytesIn, r.bytesIn.Swap(0)), one(bytesOut, r.bytesOut.Swap(0)),
	}
	return r.api.take(r.s3.take(values, s3Latency), apiLatency)
}

func one[T int64 | float64](name string, x T) metric.Value {
	return metric.One(name, "None", float64(x))
}

// binsPerDoubling is the histogram's resolution. A duration is within 5% of its bin's midpoint.
const binsPerDoubling = 8

// histogram counts durations from a microsecond to about an hour.
type histogram [32 * binsPerDoubling]atomic.Int64

func (h *histogram) add(d time.Duration) {
	bin := int(math.Log2(float64(max(d.Microseconds(), 1))) * binsPerDoubling)
	h[min(bin, len(h)-1)].Add(1)
}

// take empties the histogram. If it had any durations, take appends them to values, in seconds.
func (h *histogram) take(values []metric.Value, name string) []metric.Value {
	v := metric.Value{Name: name, Unit: "None"}
	for bin := range h {
		v.Data.Add(math.Exp2((float64(bin)+0.5)/binsPerDoubling)/1e6, float64(h[bin].Swap(0)))
	}
	if v.Data.Count == 0 {
		return values
	}
	return append(values, v)
}

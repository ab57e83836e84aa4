package observe

import (
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/awshttp"
)

// Services counts the requests of each service under the service's own name, as in aureole_kms_requests_total. The zero
// value is ready for use. It implements prometheus.Collector and awshttp.Observer.
type Services struct {
	byName sync.Map // signing name -> *Requests
}

// Observe implements awshttp.Observer.
func (s *Services) Observe(e *awshttp.Event) {
	// Strip the service prefix, if any, as in "kms:Encrypt".
	s.requests(e.Service).count(e, e.Operation[strings.IndexByte(e.Operation, ':')+1:])
}

func (s *Services) requests(name string) *Requests {
	r, ok := s.byName.Load(name)
	if !ok {
		r, _ = s.byName.LoadOrStore(name, NewRequests(name))
	}
	return r.(*Requests)
}

// Describe implements prometheus.Collector. It describes nothing, because a service's metrics appear with its first
// request.
func (s *Services) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (s *Services) Collect(ch chan<- prometheus.Metric) {
	for _, r := range s.byName.Range {
		r.(*Requests).Collect(ch)
	}
}

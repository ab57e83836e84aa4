package cloudtest

import (
	"net/http"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// Server is a *Node or a *harness.Server, for fixtures that also serve tests with real processes.
type Server interface {
	Target() wire.Target
	CLI(args ...string) (string, error)
}

// HTTPClient returns a client on the target's network, for example for the AWS SDK.
func HTTPClient(target wire.Target) *http.Client {
	transport := &http.Transport{
		DialContext: target.Network.DialContext, MaxIdleConnsPerHost: 64, IdleConnTimeout: 30 * time.Second,
	}
	if target.Network.Virtual == nil {
		return &http.Client{Transport: transport}
	}
	return &http.Client{Transport: virtualDate{transport}}
}

// virtualDate corrects the Date header, which fasthttp takes from the real clock. The AWS SDK would conclude that its
// own clock is wrong.
type virtualDate struct{ *http.Transport }

func (v virtualDate) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := v.Transport.RoundTrip(r)
	if err == nil {
		response.Header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	}
	return response, err
}

// Metrics returns the node's Prometheus metrics. The keys are the full names with labels.
func (n *Node) Metrics() (map[string]float64, error) {
	return harness.ReadMetrics(HTTPClient(n.Target()), n.Admin)
}

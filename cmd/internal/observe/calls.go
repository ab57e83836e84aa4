package observe

import (
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/resource/meter"
)

// BilledCalls is an awshttp.Observer that counts the successful calls of the services that have a price for calls. The
// caller pays.
type BilledCalls struct {
	Products meter.Products
	Tally    *meter.Tally
}

// Observe implements awshttp.Observer.
func (b BilledCalls) Observe(e *awshttp.Event) {
	for i := range b.Products {
		p := &b.Products[i]
		if p.Calls == "" || p.Signing != e.Service || e.Code != "" {
			continue
		}
		payer := meter.Resource{Account: e.Account, Service: p.Service}
		if a, _ := arn.Parse(e.Resource); a.Account == e.Account && a.Service == p.Service {
			payer.ID = a.Resource
		}
		b.Tally.Add(payer, p.Calls, 1)
	}
}

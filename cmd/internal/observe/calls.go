package observe

import (
	"cmp"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/resource/meter"
)

// BilledCalls is an awshttp.Observer that meters the successful calls of the services other than S3. It counts the
// bytes of every service, so that a new way to move data is never free by omission. Usage is billed to the calling
// account.
type BilledCalls struct {
	Products meter.Products
	Tally    *meter.Tally
}

// Observe implements awshttp.Observer.
func (b BilledCalls) Observe(e *awshttp.Event) {
	if e.Code != "" {
		return
	}
	// Internal calls between services are unsigned and incur no data transfer. Cost Explorer and admin calls are exempt
	// too, so that reading the bill does not change it.
	if e.Scheme != "" && e.Service != "ce" && e.Service != "admin" {
		api := meter.Resource{Account: e.Account, Service: meter.TransferService, ID: e.Service}
		b.Tally.Add(api, meter.TransferIn, e.BytesIn)
		b.Tally.Add(api, meter.TransferOut, e.BytesOut)
	}
	for i := range b.Products {
		if p := &b.Products[i]; p.Signing == e.Service {
			b.countCall(p, e)
		}
	}
}

func (b BilledCalls) countCall(p *meter.Product, e *awshttp.Event) {
	_, action, _ := strings.Cut(e.Operation, ":")
	usageType := cmp.Or(p.Actions[action], p.Calls)
	if usageType == "" {
		return
	}
	payer := meter.Resource{Account: e.Account, Service: p.Service}
	// Attribute the call to a resource only if that is the caller's own, in this service.
	if a, _ := arn.Parse(e.Resource); a.Account == e.Account && a.Service == p.Service && p.Calls != "" {
		payer.ID = a.Resource
	}
	n := int64(1)
	// Some services, such as SQS, bill a large payload as several requests.
	if p.Chunked {
		n = meter.Chunks(max(e.BytesIn, e.BytesOut))
	}
	b.Tally.Add(payer, usageType, n)
}

package s3api

import (
	"net/http"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

func (r *request) isWrite() bool {
	return r.method == http.MethodPut || r.method == http.MethodPost || r.method == http.MethodDelete
}

// checkIntendedOperation rejects a request whose client meant another operation than the one it was routed to.
//
// AWS ignores unknown query parameters, but AWS is never older than its clients. Here, "PUT /bucket/key?future" from a
// newer SDK would replace the object with the request's XML document.
func (r *request) checkIntendedOperation() error {
	// Clients send HEAD and OPTIONS to the URLs of other operations.
	if r.method == http.MethodHead || r.method == http.MethodOptions {
		return nil
	}
	for _, p := range r.query {
		// Some AWS SDKs name the operation in the x-id parameter.
		otherID := p.Name == "x-id" && p.Value != "" && p.Value != r.op.name
		switch {
		case otherID && r.srv.routes.named[p.Value] != nil:
			return s3err.Newf(s3err.InvalidRequest, "The parameter x-id names %s, but the request would run as %s. %s",
				p.Value, r.op.name, addressingAdvice)
		// A misrouted read changes nothing, so the remaining checks apply only to writes.
		case !r.isWrite():
		case otherID:
			return s3err.Newf(s3err.NotImplemented, "The operation %q is not implemented", errs.Clip(p.Value))
		// An unknown parameter without a value is taken for a subresource.
		case p.Value == "" && !r.srv.routes.knowsParam(p.Name) && !r.op.usesParam(p.Name):
			return s3err.Newf(s3err.NotImplemented, "The subresource %q is not implemented", errs.Clip(p.Name))
		}
	}
	return nil
}

// knowsParam reports whether a query parameter cannot be the subresource of an unknown operation.
func (t *routes) knowsParam(name string) bool {
	return name == "" || t.params[name] || hasPrefixFold(name, "x-")
}

package proxy

import (
	"net/http"
	"slices"
	"strings"
)

// mitigateDesync applies the desync mitigation mode, and reports whether the request may pass.
//
// net/http has already refused what AWS calls severe. It has also joined folded lines and dropped a Content-Length that
// was repeated or stood beside Transfer-Encoding, so those cannot be refused here, and never reach a target.
func (x *exchange) mitigateDesync() bool {
	r, mode := x.request, x.table.Balancer.Attributes.Desync
	if mode == "monitor" || r.ProtoMajor != 1 {
		return true
	}
	bodiless := r.Method == http.MethodGet || r.Method == http.MethodHead
	// After an ambiguous request, both the client's and the target's connection are closed.
	x.ambiguous = bodiless && r.ContentLength != 0
	for name := range r.Header {
		x.ambiguous = x.ambiguous || resembles(name, "Content-Length") || resembles(name, "Transfer-Encoding")
	}
	if mode != "strictest" {
		return true
	}
	foreign := func(text string) bool { return strings.ContainsFunc(text, func(c rune) bool { return c > '~' }) }
	refused := x.ambiguous || r.ProtoMinor > 1 || foreign(r.RequestURI) || bodiless && r.Header["Content-Length"] != nil
	for _, values := range r.Header {
		refused = refused || slices.ContainsFunc(values, foreign)
	}
	x.ambiguous = refused || r.TransferEncoding != nil // Transfer-Encoding may have hidden a Content-Length
	return !refused
}

// resembles reports whether name differs from header only in case, or by underscores in place of hyphens.
func resembles(name, header string) bool {
	return len(name) == len(header) && name != header && strings.EqualFold(strings.ReplaceAll(name, "_", "-"), header)
}

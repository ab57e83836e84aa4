package queryserver

import (
	"context"
	"net"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Invoke implements awshttp.Invoker.
func (s *Server) Invoke(ctx context.Context, caller awshttp.Caller, action string, input any) (any, error) {
	r := s.newExchange(caller)
	r.Who.Owners = &iam.Owners{Service: s.route.SigningName}
	r.Who.MarkUsed(s.route.SigningName, r.Time)
	out, _, e := r.invoke(ctx, func() (*query.Form, error) {
		return s.service.Dialect.Form(action, input.(map[string]string))
	})
	// e is never nil. An empty code means success.
	if e.Code != "" {
		return nil, &awshttp.Failure{Status: e.Status, Code: e.Code, Message: e.Message}
	}
	return out, nil
}

// InvokeForm is like Invoke for the operator's commands, which speak the Query protocol: it takes the text of a form,
// and returns a status and an XML document.
func (s *Server) InvokeForm(ctx context.Context, who iam.Principal, form string) (status int, document []byte) {
	local := httpd.Origin{Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	r := s.newExchange(awshttp.Caller{Who: who, Origin: local, UserAgent: "aureole admin"})
	r.Operator = true
	_, document, e := r.invoke(ctx, func() (*query.Form, error) { return s.service.Dialect.Parse("", form) })
	return e.Status, document
}

// invoke performs the action of the form that parse returns, and calls the observer.
func (r *exchange) invoke(ctx context.Context, parse func() (*query.Form, error)) (Result, []byte, *queryerr.Error) {
	ctx, cancel := context.WithTimeout(ctx, maxDuration)
	defer cancel()
	defer r.finish()
	out, err := func() (_ Result, err error) {
		defer r.onPanic(func(failure error) { err = failure })
		form, err := parse()
		if err != nil {
			return nil, err
		}
		return r.perform(ctx, r.accept(form))
	}()
	document, failure := r.render(nil, out, err)
	r.observe(fasthttp.MethodPost, document, len(document), failure)
	// Some results encode their XML directly. A calling service needs the API model's struct instead.
	if lazy, ok := out.(interface{ Model() Result }); ok && err == nil && !r.Operator {
		out = lazy.Model()
	}
	return out, document, failure
}

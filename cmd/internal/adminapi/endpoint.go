package adminapi

import (
	"context"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// SigningName is the service in the signatures of requests to the endpoint, and the prefix of the actions in policies.
const SigningName = "aureole"

// serviceName names the admin API in metrics and in the audit log.
const serviceName = "admin"

// NewService returns the admin API as a service of the endpoint.
func NewService(c awshttp.Config, services Services) (awshttp.Service, error) {
	h := &handler{Services: services, Logger: c.WithDefaults().Logger}
	api := awsjson.API{
		Model: awsjson.Model{SigningName: SigningName, Operations: map[string]awsjson.Operation{}},
		Own:   serviceName, Actions: map[string]awsjson.Action{},
	}
	for _, rt := range Routes() {
		parts := strings.Split(prefix+rt.Path, "/")
		for i := range rt.wildcards() {
			// This pattern matches any non-empty path segment.
			parts[i] = "?*"
		}
		api.Operations[rt.Action] = awsjson.Operation{Route: rt.Method + " " + strings.Join(parts, "/")}
		api.Actions[rt.Action] = awsjson.Untyped(
			func(ctx context.Context, r *awsjson.Request, m awsjson.Message) (any, awshttp.Input, error) {
				return h.serveSigned(ctx, &rt, r, m)
			})
	}
	return awsjson.New(c, api)
}

// serveSigned authorizes and performs a request whose signature is valid.
func (h *handler) serveSigned(
	ctx context.Context, rt *Route, r *awsjson.Request, m awsjson.Message,
) (any, awshttp.Input, error) {
	// Drop the parameters of a presigned URL, which the route would reject as unknown.
	maps.DeleteFunc(m.Query, func(name string, _ []string) bool { return strings.HasPrefix(name, "X-Amz-") })
	c := &call{route: rt, account: r.Who.AccountID, who: &r.Who}
	c.bind(ctx, &http.Request{
		Method: rt.Method, URL: &url.URL{Path: m.Path, RawQuery: m.Query.Encode()},
		Body: io.NopCloser(strings.NewReader(m.Body)),
	})
	parts := strings.Split(m.Path, "/")
	for i, name := range rt.wildcards() {
		c.request.SetPathValue(name, parts[i])
	}
	if err := h.authorize(ctx, rt, r); err != nil {
		return nil, c, err
	}
	if rt.Reach == Operator { // a scrub may take hours
		r.ReleaseSlot()
	}
	out, err := h.perform(c)
	if err == nil {
		return out, c, nil
	}
	if rt.Reach == AnyAccount && errs.ReasonOf(err) == awsjson.AccessDenied {
		return nil, c, err
	}
	status := statusOf(err)
	if status >= http.StatusInternalServerError && rt.Reach != Operator {
		return nil, c, err // hide the error's causes from tenants
	}
	return nil, c, awsjson.Exception(status, codeOf(status), message(err), err)
}

// authorize returns an error unless the caller may call a route on the endpoint.
func (h *handler) authorize(ctx context.Context, rt *Route, r *awsjson.Request) error {
	refuse := func(why string) error {
		return errs.New(errs.Denied, awsjson.AccessDenied, "User: %s is not authorized to perform: %s because %s",
			r.Who.ARN, r.Action, why)
	}
	switch {
	case rt.Reach == AnyAccount:
	case r.Who.AccountID != h.operatorAccount():
		return refuse("only principals of the operator's account may do so")
	case rt.Reach != Operator:
		return refuse(socketOnly)
	case h.SocketOnly:
		return refuse("the server runs with --remote-admin=false")
	case r.FromGuest():
		return refuse("VPC endpoints do not serve operator actions")
	case r.Origin.Exposed:
		return refuse("an action of the operator " + httpd.NeedsTLS)
	case rt.Action == createJoinToken && !h.RemoteJoinTokens:
		return refuse(`the server runs without --remote-join-tokens; run "aureole cluster token" on its machine`)
	}
	// An empty request stands for the call's own action on the resource "*".
	err := r.Authorize(ctx, iam.Request{})
	// These two actions need no explicit Allow, except from inside a VPC, because the policy of the VPC's S3 endpoint
	// is not known here.
	if d := iam.DenialOf(err); d != nil && !d.Explicit && !r.FromGuest() &&
		(rt.Action == getOwnAccess || rt.Action == listOwnBuckets) {
		return nil
	}
	return err
}

const socketOnly = "it is available only on the admin socket; run the command on the server's machine, with --data"

// operatorAccount returns the account of the server's root.
func (h *handler) operatorAccount() string {
	_, root := h.IAM.Root()
	return root.Principal.AccountID
}

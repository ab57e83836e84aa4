// Package provider has the resource types of CloudFormation. They are clients of the server's own API: each call is
// checked, authorized and audited as if the stack's caller or role had sent it. The package knows neither how a service
// stores its resources nor how stacks are stored.
package provider

import (
	"context"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// Provider implements stack.Cloud.
type Provider struct {
	env    awsapi.Environment
	stacks *stack.Service // for signals
}

// New returns a Provider.
func New(env awsapi.Environment, stacks *stack.Service) *Provider { return &Provider{env, stacks} }

// Type implements stack.Cloud.
func (p *Provider) Type(name string) *stack.Type { return nil }

// Lookup implements stack.Cloud.
func (p *Provider) Lookup(ctx context.Context, who iam.Principal, function string, args ...string) (any, error) {
	return nil, template.Invalid("%s is not supported.", function)
}

// Publish implements stack.Cloud.
func (p *Provider) Publish(ctx context.Context, who iam.Principal, topic, subject, message string) error {
	input := map[string]string{"TopicArn": topic, "Subject": subject, "Message": message}
	_, err := p.Invoke(ctx, &stack.Request{Who: who}, "sns", "Publish", input)
	return err
}

// Invoke is awshttp.Router.Invoke for a step. The reason of its error is the service's code.
func (p *Provider) Invoke(ctx context.Context, r *stack.Request, service, action string, input any) (any, error) {
	caller := awshttp.Caller{
		Who: r.Who, Origin: httpd.Origin{Secure: true}, UserAgent: stack.Principal, Keys: r.Who.Facts.Conditions(),
		Secrets: r,
	}
	caller.Who.Budget = new(iam.Budget)
	out, err := p.env.Router.Invoke(ctx, caller, service, action, input)
	f, failed := errors.AsType[*awshttp.Failure](err)
	if !failed {
		return out, err
	}
	kind := errs.Invalid
	if f.Status >= 500 && !strings.HasPrefix(f.Code, "Insufficient") || strings.HasPrefix(f.Code, "Throttling") ||
		strings.HasPrefix(f.Code, "ConcurrentModification") {
		kind = errs.Unavailable
	}
	message, _, _ := strings.Cut(f.Message, " Encoded authorization")
	return nil, errs.New(kind, errs.Reason(f.Code), "%s (%s: %s)", r.Redact(message), action, f.Code)
}

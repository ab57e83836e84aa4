package provider

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack"
)

// Provider implements stack.Cloud.
type Provider struct {
	env    awsapi.Environment
	stacks *stack.Service // for signals

	// These are built lazily.
	models func() map[string]*model
	types  func() map[string]*stack.Type
}

// New returns a Provider.
func New(env awsapi.Environment, stacks *stack.Service) *Provider {
	p := &Provider{env: env, stacks: stacks, models: sync.OnceValue(models)}
	p.types = sync.OnceValue(p.allTypes)
	return p
}

// declarations returns the types that have a schema.
func (p *Provider) declarations() resources {
	all, schemas := resources{}, readSchemas()
	for _, some := range []resources{
		vpcTypes(), gatewayTypes(), securityGroupTypes(), interfaceTypes(), instanceTypes(), fleetTypes(),
		volumeTypes(), identityTypes(), policyTypes(), scalingTypes(), balancerTypes(), classicTypes(), bucketTypes(),
		messagingTypes(), secretTypes(), zoneTypes(), monitoringTypes(), logTypes(),
	} {
		maps.Copy(all, some)
	}
	for name, r := range all {
		r.defaults = strings.ReplaceAll(r.defaults, "{region}", p.env.Region)
		r.bind(schemas[name], p.models())
	}
	return all
}

func (p *Provider) allTypes() map[string]*stack.Type {
	name := func(_ context.Context, r *stack.Request) error {
		r.ID = generatedName(r, 128)
		return nil
	}
	all := map[string]*stack.Type{"AWS::CDK::Metadata": {Create: name}} // AWS uses it only for usage statistics
	for name, r := range p.declarations() {
		all[name] = p.withPolicies(name, r, p.typeOf(r))
	}
	maps.Copy(all, p.waitTypes())
	maps.Copy(all, p.cdkTypes())
	all[customType] = p.customResource()
	// The other types that accept ssm-secure references in AWS are unsupported.
	all["AWS::IAM::User"].SecureStringProperty = "LoginProfile"
	return all
}

// Type implements stack.Cloud.
func (p *Provider) Type(name string) *stack.Type {
	if t := p.types()[name]; t != nil || !isCustom(name) {
		return t
	}
	return p.types()[customType]
}

// Publish implements stack.Cloud.
func (p *Provider) Publish(ctx context.Context, who iam.Principal, topic, subject, message string) error {
	input := map[string]string{"TopicArn": topic, "Subject": subject, "Message": message}
	_, err := p.Invoke(ctx, &stack.Request{Who: who}, "sns", "Publish", input)
	return err
}

// Invoke calls a service action as the stack's principal. If the call fails, the error's Reason is the service's error
// code.
func (p *Provider) Invoke(ctx context.Context, r *stack.Request, service, action string, input any) (any, error) {
	caller := awshttp.Caller{
		Who: r.Who, Origin: httpd.Origin{Secure: true}, UserAgent: stack.Principal,
		Keys:    r.Who.ContextKeys.Conditions(),
		Secrets: r,
	}
	caller.Who.Budget = new(iam.Budget)
	out, err := p.env.Router.Invoke(ctx, caller, service, action, input)
	f, failed := errors.AsType[*awshttp.Failure](err)
	if !failed {
		return out, err
	}
	message, _, _ := strings.Cut(f.Message, " Encoded authorization")
	return nil, errs.New(kindOf(f), errs.Reason(f.Code), "%s (%s: %s)", r.Redact(message), action, f.Code)
}

func kindOf(f *awshttp.Failure) errs.Kind {
	switch {
	// These count as Invalid even with a 5xx status, so that the step fails instead of retrying.
	case containsAny(f.Code, "Insufficient,NotImplemented"):
	case f.Status >= 500, containsAny(f.Code, "Throttling,RequestLimitExceeded,ConcurrentModification,OperationAborted"):
		return errs.Unavailable
	case containsAny(f.Code, "NotFound,NoSuch,DoesNotExist,NonExistent,.Unknown"):
		return errs.NotFound
	}
	return errs.Invalid
}

// containsAny reports whether a text contains one of the words of a list.
func containsAny(s, list string) bool {
	return slices.ContainsFunc(words(list), func(word string) bool { return strings.Contains(s, word) })
}

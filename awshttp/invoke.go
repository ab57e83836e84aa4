package awshttp

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Caller is an authenticated principal, and where its request came from.
type Caller struct {
	Who       iam.Principal
	Origin    httpd.Origin
	UserAgent string

	// Keys and Secrets are set by a service that calls on a principal's behalf. Keys holds the condition keys of the
	// principal's original request.
	Keys    map[string][]string
	Secrets Redactor
}

// Redactor hides secrets that may be anywhere in a request. The ContextKeys of a request's principal implement
// Redactor.
type Redactor interface {
	// Redact returns a text without the secrets.
	Redact(text string) string
}

// Redact implements Redactor.
func (c *Caller) Redact(text string) string {
	if c.Secrets == nil {
		return text
	}
	return c.Secrets.Redact(text)
}

// ConditionKeys returns the condition keys that every request has.
func (c *Caller) ConditionKeys(region string) map[string][]string {
	if c.Keys != nil {
		return maps.Clone(c.Keys)
	}
	keys := map[string][]string{
		"aws:requestedregion": {region}, "aws:securetransport": {strconv.FormatBool(c.Origin.Secure)},
	}
	if guest := c.Origin.VPCClient(); guest != nil {
		keys["aws:sourcevpce"], keys["aws:sourcevpc"] = []string{guest.Endpoint}, []string{guest.VPC}
		keys["aws:vpcsourceip"] = []string{guest.Private.String()}
	} else if ip := c.Origin.IP(); ip.IsValid() {
		keys["aws:sourceip"] = []string{ip.String()}
	}
	if c.UserAgent != "" {
		keys["aws:useragent"] = []string{c.UserAgent}
	}
	return keys
}

// Invoker is a [Service] whose actions other services can call.
type Invoker interface {
	// Invoke performs an action as if the caller had sent it: the action is checked, authorized and audited. The input
	// of a Query service is a map[string]string of its parameters. The input of a JSON service is a pointer to the
	// action's model struct. The output points to such a structure, or is nil. Errors are of the type *Failure.
	Invoke(ctx context.Context, caller Caller, action string, input any) (any, error)
}

// S3Input is the input of all S3 actions. The action gives the method and the sub-resource.
type S3Input struct {
	Bucket, Key, Body string
	Query, Headers    map[string]string
}

// S3Output is the output of all S3 actions.
type S3Output struct {
	Body string
	// Document holds the elements of an XML body by name: a text, a map of children, or a list for a repeated element.
	Document map[string]any
}

// Failure is the error response that a client would have got.
type Failure struct {
	Status        int
	Code, Message string
}

func (f *Failure) Error() string { return f.Code + ": " + f.Message }

// Invoke performs an action of a service; see [Invoker]. service is the signing name. If two services share that name,
// a slash and the version must follow.
func (r *Router) Invoke(ctx context.Context, caller Caller, service, action string, input any) (any, error) {
	s := r.bySigningName[service]
	if _, version, ok := strings.Cut(service, "/"); ok {
		s = r.byVersion[version]
	}
	invoker, ok := s.(Invoker)
	if service == "s3" {
		invoker, ok = r.s3.(Invoker)
	}
	if !ok {
		return nil, &Failure{400, "InvalidAction", fmt.Sprintf("This server does not support the service %.64s.",
			service)}
	}
	controller.CountCall(ctx)
	return invoker.Invoke(ctx, caller, action, input)
}

// TagChange adds tags to a resource, or removes tags by key. One of Add and Remove is empty.
type TagChange struct {
	Resource arn.ARN
	Add      tags.Set
	Remove   []string
}

// Tagging tells the tagging API which of a service's actions change its resources' tags.
type Tagging struct {
	Service string // the service name in the resources' ARNs
	// Action returns the arguments of Invoke for a change, or "" if the service has no such type of resource.
	Action func(TagChange) (action string, input any)
}

// ChangeTags invokes the action that makes a change. It returns false if no service has such resources.
func (r *Router) ChangeTags(ctx context.Context, caller Caller, change TagChange) (bool, error) {
	for _, s := range r.tagging[change.Resource.Service] {
		if action, input := s.Route().Tagging.Action(change); action != "" {
			_, err := s.(Invoker).Invoke(ctx, caller, action, input)
			return true, err
		}
	}
	return false, nil
}

// Params returns the change as parameters of the Query protocol. The tags become list.N.Key and list.N.Value. removal
// is the format of the parameter name for each key to remove, such as "TagKeys.member.%d".
func (c *TagChange) Params(list, removal string) map[string]string {
	p := map[string]string{}
	for n, t := range c.Add {
		item := list + "." + strconv.Itoa(n+1)
		p[item+".Key"], p[item+".Value"] = t.Key, t.Value
	}
	for n, key := range c.Remove {
		p[fmt.Sprintf(removal, n+1)] = key
	}
	return p
}

// Choose returns the first name for a change that adds tags, and otherwise the second.
func (c *TagChange) Choose(adding, removing string) string {
	if len(c.Add) > 0 {
		return adding
	}
	return removing
}

// Package preset carries values that CloudFormation sets on a new resource and that no API request can set. A service
// applies the values in the commit that creates the resource, so a stack that has lost the response can find the
// resource. The values need no permission, and policies do not see them in the request.
package preset

import (
	"context"
	"maps"
)

// Values are the presets of one call.
type Values struct {
	Tags map[string]string // tags with reserved keys
	// ID replaces a random id, for resources with neither names nor reserved tags. Secret is the secret access key.
	ID, Secret string
}

type key struct{}

// With returns the context for a call that creates a resource.
func With(ctx context.Context, v Values) context.Context { return context.WithValue(ctx, key{}, v) }

// Of returns a copy of the presets. They are zero for a client request.
func Of(ctx context.Context) Values {
	v, _ := ctx.Value(key{}).(Values)
	v.Tags = maps.Clone(v.Tags)
	return v
}

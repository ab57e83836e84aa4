package provider

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

// typed is a resource type that is written in Go rather than in the call notation of doc.go. P has a field for each
// supported property, and D is the service's description of a resource. Once the job has failed, API calls do nothing
// and return empty results.
type typed[P, D any] struct {
	create func(j *job, want *P) (id string)
	// complete sets the properties that cannot be set at creation. It may be nil.
	complete func(j *job, want *P)
	// update must be safe to repeat. In a rollback, old may have been applied only in part, or not at all.
	update func(j *job, old, want *P)
	remove func(j *job, p *P)
	// describe returns nil, or fails with the kind errs.NotFound, if the resource is gone.
	describe func(j *job) *D
	// view returns the attributes, and the properties that drift detection compares.
	view func(j *job, d *D) object
	// search finds the EC2 resources by their reserved tags.
	search func(j *job, filters []ec2.Filter) (ids []string)
}

// resource installs t's functions as the hooks of r, which must declare no calls.
func (t typed[P, D]) resource(r resource) *resource {
	r.properties, r.search = reflect.TypeFor[P](), t.search
	r.construct = func(j *job) string { return t.create(j, desired[P](j)) }
	r.deleting = func(j *job) { t.remove(j, stored[P](j, j.given)) }
	r.apply = func(j *job) {
		want := desired[P](j)
		switch {
		case j.err != nil:
		case j.Previous != nil:
			t.update(j, stored[P](j, j.old), want)
		case t.complete != nil:
			t.complete(j, want)
		}
	}
	r.describe = func(j *job) any {
		d := t.describe(j)
		if d == nil {
			return nil
		}
		j.response = d
		return valueOf(reflect.ValueOf(t.view(j, d)))
	}
	return &r
}

// bindFields marks the fields of a typed resource as supported, and returns their properties.
func (kind *resource) bindFields(m *model) (names []string) {
	for _, name := range kind.schema.members("") {
		if f, _ := m.field(kind.properties, name); f.Type != nil {
			kind.support(name, m, f.Type)
			names = append(names, name)
		}
	}
	return names
}

// decode converts as many properties as it can, and returns the first error.
func decode[P any](j *job, properties object) (p *P, err error) {
	// checkBooleans accepts an invalid boolean only if an earlier version already applied it, as true.
	properties = j.kind.mapInvalidBooleans(properties, func(string, any) any { return true })
	p, m := new(P), j.provider.models()[j.kind.service]
	for _, name := range template.Names(properties) {
		if f, _ := m.field(reflect.TypeFor[P](), name); f.Type != nil {
			failure := m.assign(reflect.ValueOf(p).Elem().FieldByIndex(f.Index), name, properties[name])
			err = cmp.Or(err, failure)
		}
	}
	return p, err
}

// desired returns the properties that the step applies.
func desired[P any](j *job) *P {
	p, err := decode[P](j, j.given)
	j.err = cmp.Or(j.err, err)
	return p
}

// stored decodes properties that the step is not applying, ignoring errors. They may come from a failed update or
// contain unresolved dynamic references, and neither may block a rollback or a deletion.
func stored[P any](j *job, properties object) *P {
	p, _ := decode[P](j, properties)
	return p
}

// current returns the description of a typed resource that must exist.
func current[D any](j *job) *D {
	if j.describeExisting() == nil {
		return new(D)
	}
	return j.response.(*D)
}

// call sends a request to the resource's service. The action name is derived from the request's Go type.
func (j *job) call(request any) (response any) {
	if j.err != nil {
		return nil
	}
	m, in := j.provider.models()[j.kind.service], reflect.ValueOf(request)
	action := strings.TrimSuffix(in.Type().Elem().Name(), "Request")
	if !onlyReads(action) {
		j.described = nil
	}
	response, j.err = j.provider.Invoke(j.ctx, j.Request, m.route, action, m.encode(in))
	return response
}

// fetch is like call, and returns a response that is never nil.
func fetch[R any](j *job, request any) *R {
	response := j.call(request)
	if r, ok := response.(*R); ok && j.err == nil {
		return r
	}
	j.err = cmp.Or(j.err, fmt.Errorf("the response to %T has the unexpected type %T", request, response))
	return new(R)
}

// head returns the first item of a list, or nil.
func head[T any](items []T) *T {
	if len(items) == 0 {
		return nil
	}
	return &items[0]
}

// differs compares two optional values.
func differs[T any](a, b T) bool { return !reflect.DeepEqual(a, b) }

// missingFrom returns the items whose key does not occur in others.
func missingFrom[T any, K comparable](others, items []T, key func(T) K) (missing []T) {
	known := opt.Map(others, key)
	for _, item := range items {
		if !slices.Contains(known, key(item)) {
			missing = append(missing, item)
		}
	}
	return missing
}

func itself[T any](v T) T { return v }

func where(name, value string) []ec2.Filter {
	return []ec2.Filter{{Name: &name, Values: []string{value}}}
}

// tag is an item of the property Tags.
type tag struct{ Key, Value string }

func (t tag) key() string     { return t.Key }
func (t tag) forEC2() ec2.Tag { return ec2.Tag{Key: &t.Key, Value: &t.Value} }

func tagSpecifications(resourceType string, tags []tag) []ec2.TagSpecification {
	if len(tags) == 0 {
		return nil
	}
	return []ec2.TagSpecification{{ResourceType: &resourceType, Tags: opt.Map(tags, tag.forEC2)}}
}

func updateEC2Tags(j *job, old, want []tag) {
	for _, t := range missingFrom(want, old, tag.key) {
		request := &ec2.DeleteTagsRequest{Resources: []string{j.ID}, Tags: []ec2.Tag{{Key: &t.Key}}}
		j.undoInvalid(func() { j.call(request) })
	}
	if added := missingFrom(old, want, itself); added != nil {
		j.call(&ec2.CreateTagsRequest{Resources: []string{j.ID}, Tags: opt.Map(added, tag.forEC2)})
	}
}

// undoInvalid calls remove, which removes one item. During a rollback it ignores validation errors, because the failed
// update cannot have added an invalid item.
func (j *job) undoInvalid(remove func()) {
	codes := ""
	if j.RollingBack {
		codes = "Malformed,InvalidParameter,MissingParameter,Validation,TagException"
	}
	j.try(codes, remove)
}

// owningStack returns the ARN of the stack that created an EC2 resource, or "".
func owningStack(tags []ec2.Tag) string {
	for _, t := range tags {
		if opt.Value(t.Key) == stackIDTag {
			return opt.Value(t.Value)
		}
	}
	return ""
}

// detail adds a property to a description for drift detection. It calls read only if the template has the property.
func (j *job) detail(d object, name string, read func() any) {
	if j.Properties[name] != nil {
		d[name] = valueOf(reflect.ValueOf(read()))
	}
}

package provider

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

type resources map[string]*resource

// resource declares a CloudFormation resource type, using the call and expression notation in doc.go. String fields
// that hold lists are space-separated.
type resource struct {
	service string
	name    string // the name property, whose value is generated if absent
	length  int    // maximum length of a generated name; 0 means 128
	tags    string // the property with the tags, if it is not Tags

	// Each type sets one of the following, so that a resource can be found again if its create response is lost.
	id     string            // an expression for the physical id
	newID  func(*job) string // generates the id in advance; package preset passes it to the service
	find   string            // a call whose result is the id
	locate func(*job) any    // like find
	tagged string            // the EC2 resource type; the resource is found by its stack tags

	unique string // with find or locate: an expression whose value is unique to the resource

	unchecked    bool   // skip the check for an existing resource: none can be found, or a rollback restores it
	readPrevious string // a call before the creation, whose result a rollback restores
	create       calls  // the last result is the id, unless that is known before
	// An update call runs if a property that it uses has changed. It also runs after creation if it uses a property
	// that create does not. It must be idempotent.
	update  calls
	remove  calls
	read    calls // the first result is the description, whose fields are the attributes and the observed properties
	details calls // like read, but only for drift, and only if the template has the property after as=
	// Extra description fields, written as call arguments and evaluated against the description; Ref sets the Ref
	// value.
	view  string
	state string // the path of the state in the description

	imported   string // an expression that maps an import identifier to the id; "-" if import is unsupported
	attributes string // Fn::GetAtt attributes in addition to the read-only properties
	volatile   string // see stack.Type
	live       string
	defaults   string // PATH=VALUE, where the schema lacks the default of a property that cannot change in place
	immutable  string // properties of a typed resource that no update can change
	handled    string // properties that the functions below use, also in updates
	hints      string // properties that are accepted without an effect
	refused    string // unsupported property paths and attributes; PATH=VALUE allows that one value

	// replaceIf decides whether changing a conditionally create-only property requires replacement. It can also exempt
	// create-only ones.
	replaceIf conditions
	// irreversible holds the error codes by which update indicates that a change cannot be undone. A rollback ignores
	// them.
	irreversible string

	// These are set by [typed.resource].
	properties reflect.Type
	construct  func(*job) string                 // in place of create; returns the id
	search     func(*job, []ec2.Filter) []string // returns the ids of the resources that match

	// Hooks for logic that declared calls cannot express. Each function may be nil.
	derive   func(*job, object) // changes a copy of the properties to the form that the calls need; makes no call
	prepare  func(*job)         // runs before the id is chosen
	updating func(*job)         // runs before an update that is not a rollback
	created  func(*job)         // runs after create, with its result
	apply    func(*job)         // runs after update
	settle   func(*job)         // waits until the resource works
	deleting func(*job)         // runs before remove
	describe func(*job) any     // replaces the first call in read
	observe  func(*job, object) // completes the description for drift
	adjust   func(*stack.Type)

	coverage
}

// Keys of stack.State.Memo, the per-resource state that persists between steps.
const (
	memoID       = "id"      // ID that the resource will have
	memoSecret   = "secret"  // the secret of a new access key or key pair
	memoOthers   = "others"  // ids of earlier resources with the same tags
	memoPrevious = "former"  // see resource.readPrevious
	memoApplied  = "applied" // id of the step that has made all its changes and is only waiting
	memoDeleted  = "deleted" // the same, for a deletion
	memoShared   = "shared"  // present if the resource belongs to another, and so is not deleted
	memoFixed    = "fixed"   // hash of the immutable properties, saved when an update tries to change them
)

// typeOf builds the stack.Type that executes a resource declaration.
func (p *Provider) typeOf(kind *resource) *stack.Type {
	step := func(f func(*job)) stack.Step {
		return func(ctx context.Context, r *stack.Request) error {
			j := p.newJob(ctx, r)
			j.kind = kind
			j.old, j.given = j.properties(cmp.Or(r.Previous, &stack.Spec{})), j.properties(&r.Spec)
			f(j)
			return j.err
		}
	}
	t := &stack.Type{
		Check: kind.check, Replaces: kind.needsReplacement, Diverged: diverged,
		HasAttribute: func(name string) bool { return slices.Contains(kind.attributeNames, name) },
		Prepare:      step((*job).prepare), Create: step((*job).create), Apply: step((*job).apply),
		Find: step(func(j *job) { j.ID = j.find() }), Delete: step((*job).delete),
		NameProperty: kind.name, Volatile: words(kind.volatile), Live: words(kind.live),
		Tagged: kind.tags != "", DeleteFirst: slices.Contains(kind.schema["replacement"], "delete_then_create"),
	}
	if kind.name != "" || kind.id != "" {
		t.Claim = func(ctx context.Context, r *stack.Request) (claim string) {
			_ = step(func(j *job) { claim = j.claim() })(ctx, r) // the step that follows meets the same error
			return claim
		}
	}
	if kind.readable() {
		t.Read = func(ctx context.Context, r *stack.Request) (observed object, err error) {
			err = step(func(j *job) { observed = j.observed() })(ctx, r)
			return observed, err
		}
	}
	if kind.readable() && kind.imported != "-" {
		t.Identifier = kind.schema["identifier"]
		t.Identify = func(ctx context.Context, r *stack.Request, identifier map[string]string) error {
			return step(func(j *job) { j.identify(identifier) })(ctx, r)
		}
	}
	if kind.service == "iam" {
		t.Capability = func(properties any) string {
			if template.Member(properties, kind.name) != nil {
				return stack.CapabilityNamedIAM
			}
			return stack.CapabilityIAM
		}
	}
	if kind.adjust != nil {
		kind.adjust(t)
	}
	return t
}

func deleteFirst(t *stack.Type) { t.DeleteFirst = true }

func (kind *resource) readable() bool { return kind.read != nil || kind.describe != nil }

// generatedName returns a name in AWS's format, STACK-LOGICALID-SUFFIX. It is stable for the life of a physical
// resource.
func generatedName(r *stack.Request, length int) string {
	// Reserve two hyphens and the 12-character suffix. The stack name and logical ID share the rest.
	left := length - 14
	prefix := r.Stack.Name[:min(len(r.Stack.Name), max(left/2, left-len(r.LogicalID)))]
	return fmt.Sprintf("%s-%.*s-%.12s", strings.TrimRight(prefix, "-"), left-len(prefix), r.LogicalID, r.Token)
}

// properties returns the properties as the calls see them: with a name and the stack's tags, and without empty ones.
func (j *job) properties(spec *stack.Spec) object {
	kind, p := j.kind, compact(copyOf(spec.Properties))
	if kind.name != "" && p[kind.name] == nil {
		p[kind.name] = generatedName(j.Request, cmp.Or(kind.length, 128))
	}
	if kind.tags != "" {
		own := pairs(p[kind.tags])
		if kind.tagged != "" {
			own = slices.Concat(own, list(get(p, "TagSpecifications.ResourceType="+kind.tagged+".Tags")))
		}
		p[kind.tags] = mapItems(append(without(stackTags(spec), own, "Key"), own...), func(tag object) any {
			tag["Value"] = text(tag["Value"])
			return tag
		})
	}
	if kind.tagged != "" && p["Tags"] != nil {
		own := object{"ResourceType": kind.tagged, "Tags": p["Tags"]}
		p["TagSpecifications"] = append(without(p["TagSpecifications"], own, "ResourceType"), own)
	}
	j.mapImages(p)
	if kind.derive != nil {
		kind.derive(j, p)
	}
	return compact(p)
}

func stackTags(spec *stack.Spec) (all []any) {
	for _, key := range template.Names(spec.Tags) {
		all = append(all, object{"Key": key, "Value": spec.Tags[key]})
	}
	return all
}

// reset restores the defaults of the properties that an update has removed. Each word of defaults is PATH=VALUE. It is
// for defaults that must not be sent otherwise.
func (j *job) reset(p object, defaults string) {
	for _, word := range words(defaults) {
		path, value, _ := strings.Cut(word, "=")
		if j.Previous != nil && get(j.Previous.Properties, path) != nil && get(p, path) == nil {
			// No property is named "absent", so the expression yields its default, with [] as an empty list.
			set(p, path, j.value("{absent|"+value+"}"))
		}
	}
}

// tagCalls returns the updates for a service whose actions take Tags and TagKeys. subject names the resource.
func tagCalls(tag, untag, subject string) calls {
	return calls{
		untag + " " + subject + " TagKeys={items.Key} removed=Tags key=Key",
		tag + " " + subject + " Tags={items} added=Tags",
	}
}

// ec2Resource completes the declaration of a taggable EC2 type. It adds the tagging calls, and derives any missing
// create, read and remove calls from noun.
func ec2Resource(noun, tagged string, r resource) *resource {
	usual := func(given calls, line string) calls {
		if given != nil {
			return given
		}
		return calls{strings.ReplaceAll(line, "%", noun)}
	}
	r.service, r.tagged, r.tags = "ec2", tagged, "Tags"
	r.create = usual(r.create, "Create% * > %.%Id")
	r.read = usual(r.read, "Describe%s %Ids={id} > %s")
	r.remove = usual(r.remove, "Delete% %Id={id}")
	subject := "Resources={id}"
	if r.id != "" { // the id is a name
		subject = "Resources={now." + noun + "Id}"
	}
	r.update = append(r.update, "DeleteTags "+subject+" Tags.Key={item.Key} removed=Tags key=Key",
		"CreateTags "+subject+" Tags={items} added=Tags uses=TagSpecifications")
	return &r
}

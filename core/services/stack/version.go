package stack

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Capabilities that a caller can acknowledge.
const (
	CapabilityIAM        = "CAPABILITY_IAM"
	CapabilityNamedIAM   = "CAPABILITY_NAMED_IAM"
	CapabilityAutoExpand = "CAPABILITY_AUTO_EXPAND"
)

// Version is the desired stack definition from a create, an update or a change set.
type Version struct {
	Settings
	Parameters map[string]Argument `json:",omitempty"`
	Adopt      map[string]string   `json:",omitempty"` // physical ids of the resources to import, by logical id
	// AdoptARNs holds the ARNs of those resources, because a physical id such as a queue's URL has several spellings.
	AdoptARNs map[string]string `json:",omitempty"`
	// Outputs are set once all resources are complete. Imports names the exports that the outputs use.
	Outputs []Output `json:",omitempty"`
	Imports []string `json:",omitempty"`

	Dialect template.Dialect `json:",omitempty"` // dialect of the Body
	// KeepsYAML12 is set once a template of the stack has depended on that dialect.
	KeepsYAML12 bool `json:",omitempty"`

	Body   Body `json:"-"` // has a row of its own
	parsed *template.Template
}

// Body is the text of a template.
type Body struct {
	Original  string
	Processed string `json:",omitempty"` // JSON, if the template has transforms
}

// Argument is the value of a parameter.
type Argument struct {
	Value    string
	Resolved string `json:",omitempty"` // from Parameter Store
	NoEcho   bool   `json:",omitempty"`
}

// Output is an evaluated output.
type Output struct {
	Key, Value          string
	Description, Export string `json:",omitempty"`
	Secret              bool   `json:",omitempty"` // shown, as in AWS, but hidden where a parent stack uses it
}

// Version returns a version of a stack or a change set, without its Body. The id "" names the current version, and then
// st is read again, so that st and the version are consistent. A stack under review has an empty version.
func (s *Service) Version(ctx context.Context, st *Stack, id string) (*Version, error) {
	return read(ctx, s, func(v kv.View) (*Version, error) { return s.version(v, st, id, false) })
}

// VersionWithBody is like Version, with the Body.
func (s *Service) VersionWithBody(ctx context.Context, st *Stack, id string) (*Version, error) {
	return read(ctx, s, func(v kv.View) (*Version, error) { return s.version(v, st, id, true) })
}

func (s *Service) version(v kv.View, st *Stack, id string, withBody bool) (*Version, error) {
	if id == "" {
		now, err := stacks.Get(v, st.Account, st.ID)
		if now == nil {
			return new(Version), err
		}
		*st, id = *now, now.Version
	}
	found, err := versions.get(s, v, st.Account, st.row(id))
	// A YAML 1.2 version always needs its body, for repairNoEcho.
	if found == nil || err != nil || !withBody && found.Dialect == template.YAML11 {
		return cmp.Or(found, new(Version)), err
	}
	body, err := bodies.get(s, v, st.Account, st.row(id))
	found.Body = opt.Value(body)
	if found.Dialect == template.YAML12 {
		found.repairNoEcho()
	}
	return found, err
}

var noEchoWord = regexp.MustCompile(`NoEcho\W+(?i:yes|on)\b`)

// repairNoEcho hides the parameters with "NoEcho: yes", which development builds stored as visible.
func (v *Version) repairNoEcho() {
	if !noEchoWord.MatchString(v.Body.Original) || v.parse() != nil {
		return
	}
	for name, a := range v.Parameters {
		a.NoEcho = a.NoEcho || v.parsed.Parameter(name).NoEcho()
		v.Parameters[name] = a
	}
}

// nextDialect returns the dialect for the next template of a stack.
//
// A stack that was deployed as YAML 1.2 keeps that dialect if it matters to the stack's template. Otherwise an
// unchanged line such as "!Equals [!Ref Keep, yes]" would become false, and an update would delete or replace
// resources. The stack keeps the dialect for good, because its owner may return to an earlier template.
func (s *Service) nextDialect(ctx context.Context, st *Stack) (template.Dialect, error) {
	for _, id := range slices.Compact([]string{st.Version, st.Stable}) {
		if id == "" {
			continue
		}
		v, err := s.VersionWithBody(ctx, st, id)
		if err != nil {
			return 0, err
		}
		if v.KeepsYAML12 ||
			v.Dialect == template.YAML12 && template.DependsOnDialect(v.Body.Original, v.Body.Processed) {
			return template.YAML12, nil
		}
	}
	return template.YAML11, nil
}

func (s *Service) putVersion(tx table.Tx, st *Stack, id string, v *Version) error {
	if err := bodies.put(s, tx, st.row(id), &v.Body); err != nil {
		return err
	}
	return versions.put(s, tx, st.row(id), v)
}

func (st *Stack) deleteVersion(tx table.Tx, id string) error {
	if err := bodies.Delete(tx, st.row(id)); err != nil {
		return err
	}
	return versions.Delete(tx, st.row(id))
}

// setVersions sets Version and Stable, and deletes the versions that are no longer either.
func (st *Stack) setVersions(tx table.Tx, version, stable string) error {
	for _, old := range []string{st.Version, st.Stable} {
		if old != "" && old != version && old != stable {
			if err := st.deleteVersion(tx, old); err != nil {
				return err
			}
		}
	}
	st.Version, st.Stable = version, stable
	return nil
}

// Input holds the request parameters for a new stack version.
type Input struct {
	Settings        // without Description
	Body       Body // Processed is set only when reusing an earlier version's template
	Parameters map[string]string
	Types      []string // patterns of the allowed resource types; nil allows all
	Secret     []string // parameters that count as having NoEcho
	// Reviewed indicates that the version is for a change set, whose transforms need no capability.
	Reviewed bool
}

// Compile validates a template and its parameters as far as possible without creating anything, and returns the new
// version. who is the [Service.Actor].
func (s *Service) Compile(ctx context.Context, who iam.Principal, st *Stack, in Input) (*Version, error) {
	dialect, err := s.nextDialect(ctx, st)
	if err != nil {
		return nil, err
	}
	t, err := template.Parse(cmp.Or(in.Body.Processed, in.Body.Original), dialect)
	if err != nil {
		return nil, err
	}
	transforms, problems := t.Transforms()
	switch {
	case len(problems) > 0:
		return nil, t.Refuse(append(problems, s.UnknownTypes(t)...))
	case len(transforms) == 0:
		err = t.Check()
	case !in.Reviewed && slices.Contains(transforms, template.LanguageExtensions):
		err = requireCapability(in.Capabilities, CapabilityAutoExpand)
	}
	if err != nil {
		return nil, err
	}
	v := &Version{Settings: in.Settings, Dialect: dialect, Body: in.Body, parsed: t}
	v.KeepsYAML12 = dialect == template.YAML12
	if v.Parameters, err = s.arguments(ctx, who, t, in.Parameters, in.Secret); err != nil {
		return nil, err
	}
	e := s.newEvaluator(st, v)
	// Rules cannot refer to resources, so they need no resource callback.
	e.connect(ctx, who, nil)
	if err := e.CheckRules(); err != nil {
		return nil, err
	}
	if len(transforms) > 0 {
		if err := s.expand(ctx, who, e, v); err != nil {
			return nil, err
		}
	}
	v.Description = template.Text(v.parsed.Root["Description"])
	// Building the dependency graph validates the resources and outputs.
	if _, err := s.newEvaluator(st, v).graph(); err != nil {
		return nil, err
	}
	if in.Types != nil {
		return v, checkTypes(v.parsed, in.Types)
	}
	needed, _ := s.Capability(v.parsed)
	return v, requireCapability(in.Capabilities, needed)
}

// expand applies the template's transforms, stores the result in v.Body.Processed, and validates it.
func (s *Service) expand(ctx context.Context, who iam.Principal, e *evaluator, v *Version) (err error) {
	v.parsed, err = e.Expand(func(location string) (string, error) {
		text, err := s.Cloud.Lookup(ctx, who, "object", location)
		if err != nil && !transient(err) {
			err = template.Invalid("Transform AWS::Include failed with: %s", Message(err))
		}
		return template.Text(text), err
	})
	if err != nil {
		return err
	}
	v.Body.Processed = template.Text(v.parsed.Root)
	// The controller will have to parse the stored text.
	if _, err := template.Parse(v.Body.Processed, v.Dialect); err != nil {
		return err
	}
	return v.parsed.Check()
}

// parse sets v.parsed from the stored template text.
func (v *Version) parse() (err error) {
	v.parsed, err = template.Parse(cmp.Or(v.Body.Processed, v.Body.Original, "{}"), v.Dialect)
	return err
}

// arguments returns the values of all parameters of a template.
func (s *Service) arguments(
	ctx context.Context, who iam.Principal, t *template.Template, given map[string]string, secret []string,
) (map[string]Argument, error) {
	declared := template.Names(t.Section("Parameters"))
	unknown := slices.DeleteFunc(template.Names(given), func(name string) bool { return t.Parameter(name) != nil })
	missing := slices.DeleteFunc(slices.Clone(declared), func(name string) bool {
		_, ok := given[name]
		return ok || t.Parameter(name)["Default"] != nil
	})
	if len(missing) > 0 {
		return nil, template.Invalid("Parameters: [%s] must have values", strings.Join(missing, ", "))
	} else if len(unknown) > 0 {
		return nil, template.Invalid("Parameters: [%.1024s] do not exist in the template", strings.Join(unknown, ", "))
	}
	all, find, spent := map[string]Argument{}, s.newFinder(), 0
	for _, name := range declared {
		p := t.Parameter(name)
		a := Argument{Value: template.Text(p["Default"]), NoEcho: p.NoEcho() || slices.Contains(secret, name)}
		if value, ok := given[name]; ok {
			a.Value = value
		}
		if err := p.Check(name, a.Value, &spent); err != nil {
			return nil, err
		}
		if err := a.resolve(ctx, who, find, p); transient(err) {
			return nil, err
		} else if err != nil && a.NoEcho {
			return nil, template.Invalid("Parameter validation failed for parameter name %s", name)
		} else if err != nil {
			return nil, template.Invalid("Parameter validation failed for parameter name %s: %s", name, Message(err))
		}
		all[name] = a
	}
	return all, nil
}

// resolve reads a value from Parameter Store, and checks that the resources exist which the value names.
func (a *Argument) resolve(ctx context.Context, who iam.Principal, find *finder, p template.Parameter) error {
	kind := p.Type()
	if kind.FromSSM {
		value, err := find.lookup(ctx, who, "ssm", a.Value)
		if err != nil {
			return err
		}
		if err := template.RejectReferences(value, "the value in Parameter Store"); err != nil {
			return err
		}
		a.Resolved = template.Text(value)
	}
	if !strings.HasPrefix(kind.Item, "AWS::") {
		return nil
	}
	for _, item := range template.List(p.Value(cmp.Or(a.Resolved, a.Value))) {
		if _, err := find.lookup(ctx, who, "exists", kind.Item, template.Text(item)); err != nil {
			return err
		}
	}
	return nil
}

// UnknownTypes returns a problem for each resource without a condition whose type the server lacks.
func (s *Service) UnknownTypes(t *template.Template) (problems []template.Problem) {
	for _, name := range template.Names(t.Section("Resources")) {
		if kind := t.TypeOf(name); kind != "" && t.Resource(name)["Condition"] == nil && s.Cloud.Type(kind) == nil {
			problems = append(problems, unknownType(name, kind))
		}
	}
	return problems
}

func unknownType(name, kind string) template.Problem {
	return template.Problem{
		Path: []string{"Resources", name, "Type"}, Message: "the type " + errs.Clip(kind) + " is not supported",
	}
}

// Capability returns the capability that a template needs, or "", and the types that need one.
func (s *Service) Capability(t *template.Template) (needed string, types []string) {
	for name, declaration := range t.Section("Resources") {
		if kind := s.Cloud.Type(t.TypeOf(name)); kind != nil && kind.Capability != nil {
			needed = max(needed, kind.Capability(template.Member(declaration, "Properties"))) // NAMED_IAM includes IAM
			types = append(types, t.TypeOf(name))
		}
	}
	slices.Sort(types)
	return needed, slices.Compact(types)
}

func requireCapability(given []string, needed string) error {
	if needed == "" || slices.Contains(given, needed) ||
		needed == CapabilityIAM && slices.Contains(given, CapabilityNamedIAM) {
		return nil
	}
	return errs.New(errs.Invalid, "InsufficientCapabilitiesException", "Requires capabilities : [%s]", needed)
}

// checkTypes rejects the types that no pattern allows. IAM policies can require these patterns (the ResourceTypes
// parameter), so a nested stack, whose template could have any type, must be allowed like every other type.
func checkTypes(t *template.Template, patterns []string) error {
	for _, name := range template.Names(t.Section("Resources")) {
		if !slices.ContainsFunc(patterns, func(p string) bool {
			prefix, wild := strings.CutSuffix(p, "::*")
			return p == t.TypeOf(name) || wild && strings.HasPrefix(t.TypeOf(name), prefix+"::")
		}) {
			return template.Invalid("Resource type %s is not allowed by parameter ResourceTypes [%s]",
				errs.Clip(t.TypeOf(name)), strings.Join(patterns, ", "))
		}
	}
	return nil
}

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// openEnums are enumerations that decoders do not check, because the server adds values or handlers return errors of
// their own.
var openEnums = map[string]bool{
	"InstanceType":         true, // the configuration can add types
	"VolumeType":           true,
	"PermissionGroup":      true,
	"ResourceType":         true, // handlers return another error for an unknown type
	"RegionName":           true,
	"AccountAttributeName": true,

	// EC2 takes other spellings too, and Terraform sends them.
	"ExcessCapacityTerminationPolicy": true,
	"FleetOnDemandAllocationStrategy": true,
	"SpotAllocationStrategy":          true,
}

// checkedByHandler are fields whose presence and length the handler checks, because the error is not the generic
// MissingParameter or InvalidParameterValue.
var checkedByHandler = map[string]bool{
	"RebootInstancesRequest.InstanceIds": true, "StartInstancesRequest.InstanceIds": true,
	"StopInstancesRequest.InstanceIds": true, "TerminateInstancesRequest.InstanceIds": true,
	"MonitorInstancesRequest.InstanceIds": true, "UnmonitorInstancesRequest.InstanceIds": true,
	"RegisterImageRequest.Name": true,
}

// longStrings are fields of EC2's requests that may be longer than query.MaxText, although the model does not say so.
var longStrings = map[string]bool{"UserData": true, "PresignedUrl": true, "ModifyInstanceAttributeRequest.Value": true}

// anyCase are enumerations whose values EC2 accepts in upper and lower case.
var anyCase = map[string]bool{"RuleAction": true}

// generator tracks which shapes are needed, and for which purpose.
type generator struct {
	*apiModel
	built []string
	// Request fields that no handler uses, with the no-op values that are still accepted.
	unsupported map[string][]string
	only        map[string][]string // enum request fields, with the subset of values that is supported
	in, out     map[string]bool     // structures to decode; to encode
	structs     []string            // all, sorted
	enumNames   []string            // enumerations that requests are checked against
	constraints map[string]string   // fields of the variables of type query.Constraint, by name
}

func newGenerator(m *apiModel, built, unsupported []string) (*generator, error) {
	g := &generator{
		apiModel: m, built: built, unsupported: map[string][]string{}, in: map[string]bool{}, out: map[string]bool{},
		constraints: map[string]string{}, only: map[string][]string{},
	}
	for _, line := range unsupported {
		f := strings.Fields(line)
		if f[0] == "only" {
			g.only[f[1]] = f[2:]
		} else {
			g.unsupported[f[0]] = f[1:]
		}
	}
	for _, a := range built {
		op, ok := m.Operations[a]
		if !ok {
			return nil, fmt.Errorf("the model has no action %s", a)
		}
		g.reach(op.Input.Shape, g.in, true)
		if op.Output != nil {
			g.reach(op.Output.Shape, g.out, false)
		}
	}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(g.only)), maps.Keys(g.unsupported)) {
		of, field, _ := strings.Cut(name, ".")
		if s := m.Shapes[of]; !g.in[of] ||
			!slices.ContainsFunc(s.Members, func(m member) bool { return m.name == field }) {
			return nil, fmt.Errorf("%s: no request has %s", unsupportedFile, name)
		}
	}
	for name := range g.Shapes {
		switch s := g.Shapes[name]; {
		case s.Type == "structure" && (g.in[name] || g.out[name]):
			g.structs = append(g.structs, name)
		case s.Type == "string" && len(s.Enum) > 0 && g.in[name] && !openEnums[name] && g.isEC2():
			g.enumNames = append(g.enumNames, name)
		}
	}
	slices.Sort(g.structs)
	slices.Sort(g.enumNames)
	return g, nil
}

// unread reports whether no handler uses a field of a request.
func (g *generator) unread(name string, m *member) bool {
	_, ok := g.unsupported[name+"."+m.name]
	return ok
}

// reach adds a shape and all shapes reachable from it to set. In requests, it skips unsupported fields.
func (g *generator) reach(name string, set map[string]bool, request bool) {
	if set[name] {
		return
	}
	set[name] = true
	s := g.Shapes[name]
	for i := range s.Members {
		if !request || !g.unread(name, &s.Members[i]) {
			g.reach(s.Members[i].Shape, set, request)
		}
	}
	if s.Member != nil {
		g.reach(s.Member.Shape, set, request)
	}
	if s.Value != nil {
		g.reach(s.Value.Shape, set, request)
	}
}

// goType returns the Go type of a field. Lists are slices of values. All other types are pointers, so that nil means a
// missing value.
func (g *generator) goType(name string) string {
	s := g.Shapes[name]
	switch s.Type {
	case "structure":
		return "*" + name
	case "list":
		if e := g.Shapes[s.Member.Shape]; e.Type == "structure" {
			return "[]" + s.Member.Shape
		}
		return "[]" + strings.TrimPrefix(g.goType(s.Member.Shape), "*")
	case "map":
		return "map[string]" + strings.TrimPrefix(g.goType(s.Value.Shape), "*")
	case "blob":
		return "[]byte"
	}
	return "*" +
		map[string]string{"string": "string", "boolean": "bool", "integer": "int", "long": "int64", "double": "float64",
			"float": "float64", "timestamp": "time.Time"}[s.Type]
}

func (g *generator) requests() string { return g.types(func(n string) bool { return g.in[n] }) }

func (g *generator) results() string {
	return g.types(func(n string) bool { return !g.in[n] })
}

func (g *generator) types(want func(string) bool) string {
	var b strings.Builder
	for _, name := range g.structs {
		if !want(name) {
			continue
		}
		fmt.Fprintf(&b, "// %s is the structure of that name in the API model.\ntype %s struct {\n", name, name)
		for _, m := range g.Shapes[name].Members {
			if g.out[name] || !g.unread(name, &m) {
				fmt.Fprintf(&b, "%s %s\n", upper(m.name), g.goType(m.Shape))
			}
		}
		b.WriteString("}\n\n")
	}
	return withImports(b.String(), "time")
}

// withImports adds the import declaration for the packages in pkgs that body uses.
func withImports(body string, pkgs ...string) string {
	var b strings.Builder
	b.WriteString("import (\n")
	for _, p := range pkgs {
		if strings.Contains(body, p[strings.LastIndexByte(p, '/')+1:]+".") {
			fmt.Fprintf(&b, "%q\n", p)
		}
	}
	b.WriteString(")\n\n")
	return b.String() + body
}

// common generates the code that reads the common parameters of requests.
func (g *generator) common() string {
	var b strings.Builder
	for _, a := range g.built {
		name := g.Operations[a].Input.Shape
		fmt.Fprintf(&b, "// Common returns the parameters that mean the same in every action.\nfunc (v *%s) Common() "+
			"Common {\nreturn Common{", name)
		var fields []string
		for _, m := range g.Shapes[name].Members {
			switch n := upper(m.name); n {
			case "DryRun", "ClientToken", "MaxResults", "NextToken", "Filters", "TagSpecifications":
				if n == "Filters" && g.goType(m.Shape) != "[]Filter" ||
					n == "MaxResults" && g.goType(m.Shape) != "*int" ||
					n == "TagSpecifications" && g.goType(m.Shape) != "[]TagSpecification" {
					continue
				}
				fields = append(fields, n+": v."+n)
			case "Filter":
				if g.goType(m.Shape) == "[]Filter" {
					fields = append(fields, "Filters: v.Filter")
				}
			}
		}
		b.WriteString(strings.Join(fields, ", ") + "}\n}\n\n")
	}
	return b.String()
}

// enums generates the checks of enumerations. For short enumerations it also generates constants.
func (g *generator) enums() string {
	var b strings.Builder
	var names []string
	for name, s := range g.Shapes {
		if s.Type == "string" && len(s.Enum) > 0 && len(s.Enum) <= 40 && (g.in[name] || g.out[name]) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		fmt.Fprintf(&b, "// Values of %s.\nconst (\n", name)
		seen := map[string]bool{}
		for _, v := range g.Shapes[name].Enum {
			id := upper(name) + camel(v)
			// Skip a constant whose name collides with another constant or a type.
			if seen[id] || g.Shapes[id] != nil {
				continue
			}
			seen[id] = true
			fmt.Fprintf(&b, "%s = %q\n", id, v)
		}
		b.WriteString(")\n\n")
	}
	for _, name := range g.enumNames {
		fmt.Fprintf(&b, "func is%s(s string) bool {\nswitch s {\ncase ", name)
		quoted := make([]string, len(g.Shapes[name].Enum))
		for i, v := range g.Shapes[name].Enum {
			quoted[i] = fmt.Sprintf("%q", v)
		}
		b.WriteString(strings.Join(quoted, ", ") + ":\nreturn true\n}\nreturn false\n}\n\n")
	}
	return b.String()
}

// camel returns a Go identifier for a value: "ShuttingDown" for "shutting-down".
func camel(v string) string {
	var b strings.Builder
	capital := true
	for _, c := range v {
		switch {
		case c >= 'a' && c <= 'z' && capital:
			b.WriteRune(c - 'a' + 'A')
			capital = false
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
			b.WriteRune(c)
			capital = false
		default:
			capital = true
		}
	}
	return b.String()
}

// actions generates the names of all actions of the model, and the names of their filters.
func (g *generator) actions() string {
	var b strings.Builder
	b.WriteString("// Actions lists all actions of the API model.\nfunc Actions() []string {\nreturn []string{\n")
	for _, a := range sortedKeys(g.Operations) {
		fmt.Fprintf(&b, "%q,\n", a)
	}
	if !g.isEC2() {
		return b.String() + "}\n}\n"
	}
	b.WriteString("}\n}\n\n// filterNames are the filters that an action documents; " +
		"\"tag\" stands for tag:KEY.\nfunc filterNames(action string) string {\nswitch action {\n")
	for _, a := range sortedKeys(g.Operations) {
		if f := g.Operations[a].Filters; len(f) > 0 {
			fmt.Fprintf(&b, "case %q:\nreturn %q\n", a, strings.Join(f, " "))
		}
	}
	b.WriteString("}\nreturn \"\"\n}\n")
	return b.String()
}

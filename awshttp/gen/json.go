package main

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

const (
	awsjsonPackage = "github.com/aureole-cloud/aureole/awshttp/awsjson"
	errsPackage    = "github.com/aureole-cloud/aureole/core/errs"
)

// jsonTypes generates the structures of a JSON service, with the tags that awsjson.Do checks. Members that the REST
// protocol puts outside of the JSON body are left out. Each line of overrides is "Structure.Member CONSTRAINTS", and
// replaces the constraints of the model; the member has none if the line ends after its name.
func (g *generator) jsonTypes(overrides []string) (string, error) {
	replaced := map[string]string{}
	for _, line := range overrides {
		name, constraints, _ := strings.Cut(line, " ")
		replaced[name] = strings.TrimSpace(constraints)
	}
	var b strings.Builder
	for _, name := range g.structs {
		s := g.Shapes[name]
		fmt.Fprintf(&b, "// %s is the structure of that name in the API model.\ntype %s struct {\n", name, name)
		for i := range s.Members {
			m := &s.Members[i]
			if m.Location != "" || m.name == s.Payload || g.unread(name, m) {
				continue
			}
			tag := fmt.Sprintf(`json:"%s,omitzero"`, m.element())
			constraints, ok := replaced[name+"."+m.name]
			if delete(replaced, name+"."+m.name); !ok {
				constraints = g.jsonConstraints(s, m)
			}
			if g.in[name] && constraints != "" {
				tag += fmt.Sprintf(` check:"%s"`, constraints)
			}
			fmt.Fprintf(&b, "%s %s `%s`\n", upper(m.name), g.jsonType(name, m), tag)
		}
		b.WriteString("}\n\n")
	}
	if len(replaced) > 0 {
		return "", fmt.Errorf("%s: no structure has %v", constraintsFile, sortedKeys(replaced))
	}
	return withImports(b.String(), awsjsonPackage), nil
}

// jsonType returns the Go type of a member of a structure. In a request, a string that cannot be empty is not a
// pointer.
func (g *generator) jsonType(structure string, m *member) string {
	s := g.Shapes[m.Shape]
	switch {
	case s.Type == "timestamp":
		return "*awsjson.Time"
	case s.Type == "string" && g.in[structure] && (s.Enum != nil || s.Min != nil && *s.Min > 0):
		return "string"
	}
	return g.goType(m.Shape)
}

// jsonConstraints returns the constraints of a member of s, in the syntax of awsjson.Do.
func (g *generator) jsonConstraints(s *shape, m *member) string {
	var all []string
	if s.requires(m.name) {
		all = append(all, "required")
	}
	t := g.Shapes[m.Shape]
	if t.Min != nil && *t.Min != 0 {
		all = append(all, fmt.Sprintf("min=%.0f", *t.Min))
	}
	if t.Max != nil {
		all = append(all, fmt.Sprintf("max=%.0f", *t.Max))
	}
	if t.Member != nil {
		t = g.Shapes[t.Member.Shape]
	}
	if t.Enum != nil {
		all = append(all, "enum="+strings.Join(t.Enum, "|"))
	}
	return strings.Join(all, ",")
}

var pathLabel = regexp.MustCompile(`\{[^}]*\}`)

// jsonService generates the awsjson.Model of a service.
func (g *generator) jsonService() string {
	var b strings.Builder
	target := g.Metadata.TargetPrefix
	b.WriteString("// Service describes the service and its implemented actions.\nfunc Service() awsjson.Model {\n")
	fmt.Fprintf(&b, "return awsjson.Model{\nSigningName: %q,\nTarget: %q,\nOperations: map[string]awsjson.Operation{\n",
		cmp.Or(g.Metadata.SigningName, g.Metadata.EndpointPrefix), target[strings.LastIndexByte(target, '.')+1:])
	for _, name := range g.built {
		call := g.Operations[name].HTTP
		if call.Method == "" {
			fmt.Fprintf(&b, "%q: {},\n", name)
			continue
		}
		path := strings.ReplaceAll(call.RequestURI, "{resourceArn}", "*/*") // the ARN of a resource has a slash
		fmt.Fprintf(&b, "%q: {Route: %q, Status: %d},\n", name, call.Method+" "+pathLabel.ReplaceAllString(path, "*"),
			call.ResponseCode)
	}
	b.WriteString("},\n")
	if g.Metadata.Protocol == "rest-json" {
		b.WriteString("Status: map[errs.Reason]int{\n")
		if g.Shapes["AccessDeniedException"] == nil { // one of the errors that all services have
			b.WriteString("awsjson.AccessDenied: 403,\n")
		}
		for _, name := range sortedKeys(g.Shapes) {
			if status := g.Shapes[name].Error.Status; status != 0 && status != 400 {
				fmt.Fprintf(&b, "%q: %d,\n", name, status)
			}
		}
		b.WriteString("},\n")
	}
	return withImports(b.String()+"}\n}\n", awsjsonPackage, errsPackage)
}

package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	awsjsonPackage = "github.com/aureole-cloud/aureole/awshttp/awsjson"
	errsPackage    = "github.com/aureole-cloud/aureole/core/base/errs"
)

// jsonTypes generates the structures of a JSON service, with the tags that awsjson.Do checks. Members that the REST
// protocol puts outside of a response's JSON body are omitted. Each line of overrides is "Structure.Member
// CONSTRAINTS", and replaces the constraints of the model; the field has none if the line ends after its name.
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
			located := m.Location != "" || m.name == s.Payload
			inXML := g.Metadata.Protocol == "rest-xml"
			if located && !g.in[name] && !inXML || g.unread(name, m) {
				continue
			}
			tag := fmt.Sprintf(`json:"%s,omitzero"`, m.element())
			if located {
				tag = fmt.Sprintf(`json:"-" in:"%s"`, g.location(name, m))
			}
			if item := g.Shapes[m.Shape].Member; inXML && item != nil {
				tag += fmt.Sprintf(` item:"%s"`, cmp.Or(item.LocationName, "member"))
			}
			constraints, ok := replaced[name+"."+m.name]
			delete(replaced, name+"."+m.name)
			if !ok {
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

// location returns where the REST protocol puts a field of a request, in the syntax of awsjson.Do.
func (g *generator) location(structure string, m *member) string {
	switch m.Location {
	case "querystring":
		return "query=" + m.LocationName
	case "header":
		return "header=" + m.LocationName
	case "uri":
		for _, name := range g.built {
			op := g.Operations[name]
			if i := slices.Index(strings.Split(op.HTTP.RequestURI, "/"), "{"+m.LocationName+"}"); i > 0 &&
				op.Input.Shape == structure {
				if m.LocationName == arnLabel {
					return fmt.Sprintf("rest=%d", i)
				}
				return fmt.Sprintf("path=%d", i)
			}
		}
	}
	return "body"
}

// jsonType returns the Go type of a field of a structure. In a request, a string that cannot be empty is not a pointer.
func (g *generator) jsonType(structure string, m *member) string {
	s := g.Shapes[m.Shape]
	switch {
	case s.TimestampFormat == "iso8601":
		return "*string"
	case s.Type == "timestamp":
		return "*awsjson.Time"
	case s.Type == "list" && g.Shapes[s.Member.Shape].Type == "timestamp":
		return "[]awsjson.Time"
	case s.Type == "string" && g.in[structure] && (m.Location != "" || s.Enum != nil || s.Min != nil && *s.Min > 0):
		return "string"
	}
	return g.goType(m.Shape)
}

// jsonConstraints returns the constraints of a field of s, in the syntax of awsjson.Do.
func (g *generator) jsonConstraints(s *shape, m *member) string {
	var all []string
	if s.requires(m.name) {
		all = append(all, "required")
	}
	t := g.Shapes[m.Shape]
	// A minimum of 0 matters for numbers, but not for lengths.
	if t.Min != nil && (*t.Min != 0 || t.Type == "integer" || t.Type == "long") {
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

// arnLabel is the label of a trailing path parameter that holds a resource ARN, and so contains a slash.
const arnLabel = "resourceArn"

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
		path := pathLabel.ReplaceAllString(strings.ReplaceAll(call.RequestURI, "{"+arnLabel+"}", "*/*"), "*")
		if g.Metadata.Protocol == "rest-xml" {
			path = strings.TrimSuffix(path, "/")
		}
		fmt.Fprintf(&b, "%q: {Route: %q, Status: %d", name, call.Method+" "+path, call.ResponseCode)
		if g.Shapes[g.Operations[name].Input.Shape].Payload != "" {
			b.WriteString(", Data: true")
		}
		b.WriteString("},\n")
	}
	b.WriteString("},\n")
	if g.isREST() {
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

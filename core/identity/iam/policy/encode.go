package policy

import "encoding/json"

// members is a JSON object of a policy.
type members map[string]any

// set adds an element or its Not form, unless it has no values. A single value needs no list, which saves room.
func (m members) set(name string, negated bool, values ...string) {
	if negated {
		name = "Not" + name
	}
	if len(values) > 1 {
		m[name] = values
	} else if len(values) == 1 && values[0] != "" {
		m[name] = values[0]
	}
}

// encode returns the document in JSON. Equal documents give equal texts.
func (d *Document) encode() string {
	var statements []members
	for i := range d.Statements {
		statements = append(statements, d.Statements[i].encode())
	}
	m := members{"Version": d.Version, "Statement": statements}
	m.set("Id", false, d.ID)
	text, _ := json.Marshal(m) // encoding strings cannot fail
	return string(text)
}

func (s *Statement) encode() members {
	m := members{"Effect": [...]string{Allow: "Allow", Deny: "Deny"}[s.Effect]}
	m.set("Sid", false, s.Sid)
	m.set("Action", s.NotAction, s.Actions...)
	m.set("Resource", s.NotResource, s.Resources...)
	if s.NotPrincipal {
		m["NotPrincipal"] = s.Principal.encode()
	} else if s.Principal != nil {
		m["Principal"] = s.Principal.encode()
	}
	conditions := map[string]members{}
	for _, c := range s.Conditions {
		operator := c.Operator.String()
		if conditions[operator] == nil {
			conditions[operator] = members{}
		}
		conditions[operator][c.Name] = c.Values
	}
	if len(conditions) > 0 {
		m["Condition"] = conditions
	}
	return m
}

func (ps *PrincipalSet) encode() members {
	m := members{}
	m.set("AWS", false, ps.AWS...)
	if ps.Any {
		m["AWS"] = "*"
	}
	m.set("CanonicalUser", false, ps.Canonical...)
	m.set("Service", false, ps.Service...)
	m.set("Federated", false, ps.Federated...)
	return m
}

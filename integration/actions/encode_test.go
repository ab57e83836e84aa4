package actions

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// param is a parameter of a form or of a query.
type param struct{ name, value string }

func encodeParams(params []param) string {
	var b strings.Builder
	for _, p := range params {
		b.WriteString("&" + p.name + "=" + wire.Escape(p.value, false))
	}
	return strings.TrimPrefix(b.String(), "&")
}

// queryName returns the name that a member has in a form.
func (s *service) queryName(structure, name string) string {
	m := s.Shapes[structure].Members[name]
	if m.QueryName == "" && m.LocationName != "" {
		return strings.ToUpper(m.LocationName[:1]) + m.LocationName[1:]
	}
	return cmp.Or(m.QueryName, name)
}

// flatten returns the parameters of a form. If odd is set, it numbers lists and spells values in unusual ways.
func (s *service) flatten(prefix, shapeName string, value any, odd bool) (params []param) {
	switch v := value.(type) {
	case object:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			params = append(params, s.flatten(strings.TrimPrefix(prefix+"."+s.queryName(shapeName, name), "."),
				s.Shapes[shapeName].Members[name].Shape, v[name], odd)...)
		}
		return params
	case entries:
		m := s.Shapes[shapeName]
		for i, key := range slices.Sorted(maps.Keys(v)) {
			entry := fmt.Sprint(prefix, ".entry.", i+1, ".")
			params = append(params, param{entry + cmp.Or(m.Key.LocationName, "key"), key})
			params = append(params, s.flatten(entry+cmp.Or(m.Value.LocationName, "value"),
				m.Value.Shape, v[key], odd)...)
		}
		return params
	case []any:
		if s.Metadata.Protocol == "query" {
			prefix += ".member"
		}
		for i, item := range v {
			if odd {
				i = 10*i + 6
			}
			params = append(params, s.flatten(fmt.Sprint(prefix, ".", i+1), s.Shapes[shapeName].Member.Shape, item,
				odd)...)
		}
		return params
	case []byte:
		value = base64.StdEncoding.EncodeToString(v)
	case bool:
		if odd {
			value = strings.ToUpper(fmt.Sprint(v))
		}
	case int:
		if odd {
			value = fmt.Sprint("+0", v)
		}
	}
	return []param{{prefix, fmt.Sprint(value)}}
}

// emptyHasMeaning matches the parameters of EC2 for which an empty value is not the same as none.
var emptyHasMeaning = regexp.MustCompile(`(Value|NoDevice|\d|^LaunchTemplateData.UserData)$`)

// encode returns the request for an action, without a signature. If noisy is set, the request also has everything that
// must make no difference: repeated, empty and ignored parameters, another order and other spellings.
func (a action) encode(in object, noisy bool) *wire.Request {
	if a.isQuery() {
		return a.encodeForm(in, noisy)
	}
	op, s := a.Operations[a.name], a.Shapes[a.input()]
	r := &wire.Request{Method: cmp.Or(op.HTTP.Method, "POST"), Path: cmp.Or(op.HTTP.RequestURI, "/"), NoHash: true}
	if a.Metadata.TargetPrefix != "" {
		r.Set("X-Amz-Target", a.Metadata.TargetPrefix+"."+a.name)
	}
	var query []param
	var members []string
	inXML := a.Metadata.Protocol == "rest-xml"
	for _, name := range a.members(a.input()) {
		m, v := s.Members[name], in[name]
		text, _ := json.Marshal(v)
		switch {
		case v == nil && noisy && m.Location == "querystring" && a.Shapes[m.Shape].Type != "list":
			query = append(query, param{m.LocationName, ""})
		case inXML && m.Location == "":
			if v != nil {
				members = append(members, a.element(name, m.Shape, v))
			}
		case v == nil && noisy && m.Location == "":
			members = append(members, fmt.Sprintf("%q:null", name))
		case v == nil:
		case name == s.Payload:
			r.Body = v.([]byte)
		case m.Location == "uri":
			r.Path = strings.Replace(r.Path, "{"+m.LocationName+"}", fmt.Sprint(v), 1)
		case m.Location == "header":
			r.Set(m.LocationName, fmt.Sprint(v))
		case m.Location == "querystring":
			list, isList := v.([]any)
			for _, item := range list {
				query = append(query, param{m.LocationName, fmt.Sprint(item)})
			}
			p := (param{m.LocationName, fmt.Sprint(v)})
			if !isList && noisy {
				query = append(query, param{p.name, ""}, p, p)
			} else if !isList {
				query = append(query, p)
			}
		case noisy: // the last of two members counts, however its name is spelled
			if _, isText := v.(string); isText {
				members = append(members, fmt.Sprintf(`%q:"decoy"`, name))
			}
			members = append(members, fmt.Sprintf("%q:%s", strings.ToLower(name), text))
		default:
			members = append(members, fmt.Sprintf("%q:%s", name, text))
		}
	}
	if noisy {
		query = append(query, param{"pad", "x"})
	}
	r.Query = encodeParams(query)
	if s.Payload == "" && (members != nil || r.Method == "POST") {
		r.Body = []byte("{" + strings.Join(members, ",") + "}")
		if inXML {
			r.Body = []byte(a.element(a.input(), "", strings.Join(members, "")))
		}
		if noisy {
			r.Body = append(r.Body, strings.Repeat(" ", padding)...)
		}
	}
	return r
}

// element returns a value in the REST XML protocol.
func (s *service) element(name, shapeName string, value any) string {
	var content strings.Builder
	of := s.Shapes[shapeName]
	switch v := value.(type) {
	case object:
		for _, m := range slices.Sorted(maps.Keys(v)) {
			content.WriteString(s.element(m, of.Members[m].Shape, v[m]))
		}
	case []any:
		for _, item := range v {
			content.WriteString(s.element(of.Member.LocationName, of.Member.Shape, item))
		}
	default:
		fmt.Fprint(&content, v)
	}
	return "<" + name + ">" + content.String() + "</" + name + ">"
}

// padding is more than the parameters of a record may have, in bytes.
const padding = 110_000

func (a action) encodeForm(in object, noisy bool) *wire.Request {
	params := a.flatten("", a.input(), in, noisy)
	if noisy {
		reversed := slices.Clone(params)
		slices.Reverse(reversed)
		params = slices.Concat(reversed, params)
		if a.Metadata.Protocol == "ec2" {
			for _, name := range a.members(a.input()) {
				reversed = append(reversed, param{name: a.queryName(a.input(), name)})
			}
			for _, p := range reversed {
				if !emptyHasMeaning.MatchString(p.name) &&
					a.name+p.name != "ModifyInstancePlacementGroupName" {
					params = append(params, param{p.name, ""})
				}
			}
		}
		if len(in) > 3 || a.Metadata.Protocol != "ec2" { // padding every request would take too long
			params = append(params, param{"X-Amz-Pad", strings.Repeat("x", padding)})
		}
	}
	version := map[string]string{"iam": "2010-05-08", "sts": "2011-06-15", "sns": "2010-03-31"}[a.service.name]
	params = append(params, param{"Action", a.name}, param{"Version", cmp.Or(a.version, version, "2016-11-15")})
	r := &wire.Request{Method: "POST", Path: "/", Body: []byte(encodeParams(params)), NoHash: true}
	r.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

package query

import (
	"slices"
	"strings"
)

// Input holds exactly the values that a [Decoder] has given to the structure of a request, by their dotted names.
// Requests with the same meaning have the same Input: it has the order of the API model, its lists are numbered from 1
// without gaps, and booleans, numbers, times and blobs have one spelling.
type Input struct{ params []param }

// Get returns the value of a parameter, or "".
func (in Input) Get(name string) string {
	value, _ := in.Lookup(name)
	return value
}

// Lookup returns the value of a parameter, and whether the request has the parameter.
func (in Input) Lookup(name string) (string, bool) {
	for _, p := range in.params {
		if p.name == name {
			return p.value, true
		}
	}
	return "", false
}

// Values returns the values of all parameters whose names match a pattern, without empty values. "InstanceId.*" matches
// InstanceId.1 and InstanceId.2.
func (in Input) Values(pattern string) []string {
	var out []string
	for _, p := range in.params {
		if _, ok := matchName(pattern, p.name); ok && p.value != "" {
			out = append(out, p.value)
		}
	}
	return out
}

// Tags calls yield with the members Key and Value of each item of a list, such as "Tag" or "Tags.member".
func (in Input) Tags(list string, yield func(key, value string)) {
	values, keys := map[string]string{}, list+".*.Key"
	for _, p := range in.params {
		if number, ok := matchName(list+".*.Value", p.name); ok {
			values[number] = p.value
		}
	}
	for _, p := range in.params {
		if number, ok := matchName(keys, p.name); ok {
			yield(p.value, values[number])
		}
	}
}

// Names returns the names of the request's top-level fields: the first parts of the parameters' names, each once.
func (in Input) Names() []string {
	names := make([]string, len(in.params))
	for i, p := range in.params {
		names[i] = p.part(0)
	}
	// The parameters of one field are adjacent, so no sorting is needed.
	return slices.Compact(names)
}

// Params returns all parameters in a new map.
func (in Input) Params() map[string]string {
	all := make(map[string]string, len(in.params))
	for _, p := range in.params {
		all[p.name] = p.value
	}
	return all
}

// Members implements awshttp.Input. All values are strings.
func (in Input) Members() map[string]any {
	if len(in.params) == 0 {
		return nil
	}
	members, _ := nest(in.params, 0).(map[string]any)
	return members
}

// nest builds a string, list or structure from params, whose names all share their first offset bytes.
func nest(params []param, offset int) any {
	// The whole name has been consumed, so this is a leaf.
	if offset > len(params[0].name) {
		return params[0].value
	}
	var list []any
	members := map[string]any{}
	for len(params) > 0 {
		part, n := params[0].part(offset), 1
		for n < len(params) && params[n].part(offset) == part {
			n++
		}
		value := nest(params[:n], offset+len(part)+1)
		switch {
		// In List.member.1, "member" adds no level of nesting.
		case part == "member":
			return value
		case part != "" && part[0] >= '0' && part[0] <= '9':
			list = append(list, value)
		default:
			members[part] = value
		}
		params = params[n:]
	}
	if list != nil {
		return list
	}
	return members
}

// part returns the part of the name that begins at an offset.
func (p param) part(offset int) string {
	part, _, _ := strings.Cut(p.name[min(offset, len(p.name)):], ".")
	return part
}

// matchName reports whether a name matches a pattern, and returns the part that the last * matches.
func matchName(pattern, name string) (star string, ok bool) {
	for {
		p, morePattern, p1 := strings.Cut(pattern, ".")
		n, moreName, n1 := strings.Cut(name, ".")
		switch {
		case p == "*":
			star = n
		case p != n:
			return "", false
		}
		if !p1 || !n1 {
			return star, p1 == n1
		}
		pattern, name = morePattern, moreName
	}
}

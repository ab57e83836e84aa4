package query

import (
	"cmp"
	"strings"
)

// Values returns the values of all parameters whose names match a pattern, in the order of the request. "InstanceId.*"
// matches InstanceId.1 and InstanceId.2.
func (f *Form) Values(pattern string) []string {
	var out []string
	for i := range f.params {
		if _, ok := fits(pattern, f.params[i].name); ok && f.params[i].value != "" {
			out = append(out, f.params[i].value)
		}
	}
	return out
}

// Pairs returns the values of all parameters whose names match a pattern. The keys of the map are the parts that the
// last * matches.
func (f *Form) Pairs(pattern string) map[string]string {
	out := map[string]string{}
	for i := range f.params {
		if star, ok := fits(pattern, f.params[i].name); ok {
			out[star] = f.params[i].value
		}
	}
	return out
}

// Names returns the names of all parameters, in the order of the request.
func (f *Form) Names() []string {
	out := make([]string, len(f.params))
	for i := range f.params {
		out[i] = f.params[i].name
	}
	return out
}

// fits reports whether a name matches a pattern, and returns the part that the last * matches.
func fits(pattern, name string) (star string, ok bool) {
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

// Get returns the value of a parameter that is not in a list or a structure, or "".
func (f *Form) Get(name string) string { return cmp.Or(f.root.kids[name], &Node{}).value }

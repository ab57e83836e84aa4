package health

import "encoding/json"

// site is the URL of the published documentation. The linker sets it for a release; see packaging/build.sh.
var site string

// Page returns the documentation page for this kind of problem: a URL in a release build, and otherwise a path in the
// source tree.
func (k Kind) Page() string {
	if site == "" {
		return "docs/problems/" + string(k) + ".md"
	}
	return site + "/docs/problems/" + string(k) + ".html"
}

// MarshalJSON adds a link to the problem's documentation page. The link is computed rather than stored in a field, so
// that another node cannot supply it.
func (p Problem) MarshalJSON() ([]byte, error) {
	type fields Problem
	return json.Marshal(struct {
		fields
		Page string `json:"page"`
	}{fields(p), p.Kind.Page()})
}

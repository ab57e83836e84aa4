package health

import "encoding/json"

// site is the URL of the published documentation. The linker sets it for a release; see packaging/build.sh.
var site string

// Page describes where problems of the kind are explained: by a URL in a release, and otherwise by a path in the
// source.
func (k Kind) Page() string {
	if site == "" {
		return "docs/problems/" + string(k) + ".md"
	}
	return site + "/docs/problems/" + string(k) + ".html"
}

// MarshalJSON adds the problem's documentation link. It is not a stored field, so that no other node can choose the
// link.
func (p Problem) MarshalJSON() ([]byte, error) {
	type fields Problem
	return json.Marshal(struct {
		fields
		Page string `json:"page"`
	}{fields(p), p.Kind.Page()})
}

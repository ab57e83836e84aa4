package main

import (
	"fmt"
	"strings"
)

// inputs generates the type table that a caller of awshttp.Router.Invoke needs to build requests by reflection.
func (g *generator) inputs() string {
	var b strings.Builder
	b.WriteString(`// Inputs returns a nil pointer to the request of each action. The other results are by "Structure.Member": the
// names in forms where they differ, and the unsupported members with the values that change nothing.
func Inputs() (requests map[string]any, names map[string]string, unsupported map[string][]string) {
requests = map[string]any{
`)
	for _, a := range g.built {
		fmt.Fprintf(&b, "%q: (*%s)(nil),\n", a, g.Operations[a].Input.Shape)
	}
	b.WriteString("}\nnames = map[string]string{\n")
	for _, name := range g.structs {
		for _, m := range g.Shapes[name].Members {
			if g.in[name] && !g.isJSON() && m.queryName() != upper(m.name) {
				fmt.Fprintf(&b, "%q: %q,\n", name+"."+upper(m.name), m.queryName())
			}
		}
	}
	b.WriteString("}\nunsupported = map[string][]string{\n")
	for _, name := range sortedKeys(g.unsupported) {
		fmt.Fprintf(&b, "%q: %s,\n", name, strings.TrimPrefix(fmt.Sprintf("%#v", g.unsupported[name]), "[]string"))
	}
	return b.String() + "}\nreturn requests, names, unsupported\n}\n"
}

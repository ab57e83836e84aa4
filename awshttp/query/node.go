package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Node is a parameter, or a common prefix of parameters.
type Node struct {
	name      string // the last part of the name; empty for the root
	inputName string // the whole name in the Input
	parent    *Node
	value     string
	set       bool // the request has a parameter with exactly this name
	read      bool // a decoder has read the value
	children  map[string]*Node
	order     []*Node // the children in request order, for deterministic errors
}

func (n *Node) add(name, value string) error {
	if len(name) > MaxName {
		return malformed("the name %q is too long", name[:32])
	}
	if strings.Count(name, ".") >= MaxDepth {
		return malformed("the name %q has too many parts", name)
	}
	at := n
	for rest := name; ; {
		step, more, nested := strings.Cut(rest, ".")
		if step == "" {
			return malformed("the name %q has an empty part", name)
		}
		kid := at.children[step]
		if kid == nil {
			kid = &Node{name: step, inputName: name[:len(name)-len(rest)+len(step)], parent: at}
			if at.children == nil {
				at.children = make(map[string]*Node)
			}
			at.children[step] = kid
			at.order = append(at.order, kid)
		}
		at = kid
		if !nested {
			break
		}
		rest = more
	}
	if at.set && at.value != value {
		return malformed("the parameter %s was sent twice with different values", name)
	}
	at.value, at.set = value, true
	return nil
}

// Lower converts the value of a parameter to lower case and returns n.
func (n *Node) Lower(name string) *Node {
	if kid := n.children[name]; kid != nil {
		kid.value = strings.ToLower(kid.value)
	}
	return n
}

// rename changes the names of n and of the nodes below n in the Input.
func (n *Node) rename(as string) {
	n.inputName = as
	for _, kid := range n.order {
		kid.rename(as + "." + kid.name)
	}
}

// path returns the full name of the node.
func (n *Node) path() string {
	if n.parent == nil {
		return ""
	}
	if p := n.parent.path(); p != "" {
		return p + "." + n.name
	}
	return n.name
}

// members returns the members of a list, sorted by their numbers. If a member is not numbered, it returns that member
// as bad, and no list.
func (n *Node) members() (list []*Node, bad *Node) {
	type numbered struct {
		i   int
		kid *Node
	}
	all := make([]numbered, 0, len(n.order))
	for _, kid := range n.order {
		i, err := strconv.ParseUint(kid.name, 10, 31)
		if err != nil {
			return nil, kid
		}
		all = append(all, numbered{int(i), kid})
	}
	slices.SortStableFunc(all, func(a, b numbered) int { return a.i - b.i })
	list = make([]*Node, len(all))
	for i := range all {
		list[i] = all[i].kid
	}
	return list, nil
}

// unnumbered reports whether the node of a list is itself a member: it has a value or fields, and no numbered member.
func (n *Node) unnumbered() bool {
	numbered := func(kid *Node) bool { return kid.name[0] >= '0' && kid.name[0] <= '9' }
	return (n.value != "" || len(n.order) > 0) && !slices.ContainsFunc(n.order, numbered)
}

// appendUnread appends the names of the parameters that were not read, until the list has MaxNamed.
func (n *Node) appendUnread(names []string) []string {
	if n.set && !n.read && n.parent != nil && len(names) < MaxNamed {
		names = append(names, errs.Clip(n.path()))
	}
	for _, kid := range n.order {
		names = kid.appendUnread(names)
	}
	return names
}

// Location returns the parent and name to pass to a [Decoder] method in order to read n itself, for example as a list
// item.
func (n *Node) Location() (parent *Node, name string) { return n.parent, n.name }

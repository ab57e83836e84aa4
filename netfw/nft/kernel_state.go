//go:build linux

package nft

import "maps"

// kernelState is the content of the table in the kernel: for each chain the texts of its rules, and for each set its
// elements.
type kernelState struct {
	chains map[object][]string
	sets   map[object]map[string]string
	// foreign indicates that another version of this binary made the rules.
	foreign bool
}

func newKernelState() *kernelState {
	return &kernelState{chains: map[object][]string{}, sets: map[object]map[string]string{}}
}

// kind distinguishes objects of the same name.
type kind byte

const (
	ofChain kind = iota
	ofSet
	ofElement
)

// kernelObject is a chain, a set or an element that is needed by one or more units: independently updated parts of the
// table, such as a tap or a security group.
type kernelObject struct {
	kind kind
	object
	key string // only for elements
}

// refCounts holds the number of units that want an object. An object that no unit wants is deleted.
type refCounts map[kernelObject]int

// each calls f for each object that a unit wants. It may call f several times for the same object.
func (u *desiredObjects) each(f func(kernelObject)) {
	for _, c := range u.chains {
		f(kernelObject{ofChain, c.object, ""})
	}
	for _, s := range u.sets {
		f(kernelObject{ofSet, s, ""})
	}
	for _, e := range u.elements {
		f(kernelObject{ofSet, e.set, ""})
		f(kernelObject{ofElement, e.set, e.key})
	}
}

func (n refCounts) add(u *desiredObjects, by int) {
	u.each(func(t kernelObject) {
		if n[t] += by; n[t] == 0 {
			delete(n, t)
		}
	})
}

// adopt finds the objects in the kernel that no unit wants, so that the first transaction deletes them.
func (p *plan) adopt(t *Table) {
	wanted := refCounts{}
	for _, c := range p.changes {
		if c.next != nil {
			wanted.add(c.next, 1)
		}
	}
	var u desiredObjects
	k := t.mu.kernel
	for o := range k.chains {
		if wanted[kernelObject{ofChain, o, ""}] == 0 {
			u.chains = append(u.chains, chain{object: o})
		}
	}
	for o, elements := range k.sets {
		if wanted[kernelObject{ofSet, o, ""}] == 0 {
			u.sets = append(u.sets, o)
			continue // its elements are deleted with it
		}
		for key, val := range elements {
			if wanted[kernelObject{ofElement, o, key}] == 0 {
				u.elements = append(u.elements, element{o, key, val})
			}
		}
	}
	if len(u.chains)+len(u.sets)+len(u.elements) > 0 {
		p.stale = &u
	}
}

// learn updates m after the transaction has been committed.
func (b *batch) learn(m *kernelState) {
	for _, c := range b.fill {
		m.chains[c.object] = texts(c.rules)
	}
	for _, o := range b.delChains {
		delete(m.chains, o)
	}
	for _, o := range b.newSets {
		m.sets[o] = map[string]string{}
	}
	for o, elements := range b.delElements {
		for key := range elements {
			delete(m.sets[o], key)
		}
	}
	for o, elements := range b.newElements {
		maps.Copy(m.sets[o], elements)
	}
	for _, o := range b.delSets {
		delete(m.sets, o)
	}
}

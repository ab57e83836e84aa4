package stacks

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// variant is one of the templates that a file in short form stands for. Its methods return changed copies.
type variant struct {
	all      resources
	versions map[position]int // 0 for version 1
	omitted  map[string]bool
	stackTag int // 0 for none
}

// position names the nth choice of a resource.
type position struct {
	name string
	n    int
}

func isTag(choice string) bool { return choice == "<x|z>" || choice == "<|{Key: b, Value: c}>" }

func isInPlace(choice string) bool { return strings.Count(choice, "|") == 1 }

func (v variant) clone() variant {
	v.versions, v.omitted = maps.Collect(maps.All(v.versions)), maps.Collect(maps.All(v.omitted))
	return v
}

// dependencies returns the names that any version of a resource refers to or waits for.
func (r resource) dependencies() (names []string) {
	for _, m := range reference.FindAllStringSubmatch(strings.ReplaceAll(r.properties, "${", "$"), -1) {
		names = append(names, m[1])
	}
	for option := range strings.FieldsSeq(r.options) {
		if list, ok := strings.CutPrefix(option, "after="); ok {
			names = append(names, strings.Split(list, ",")...)
		}
	}
	return names
}

// withChanges chooses new values for most resources, and may add or remove some that no other needs.
func (v variant) withChanges(random *rand.Rand) variant {
	v = v.clone()
	needed := []string{v.all[0].name}
	for _, r := range v.all {
		needed = append(needed, r.dependencies()...)
	}
	pick := func() int { return random.IntN(7) / 3 } // version 3 is rare, because a replacement hides much
	for _, r := range v.all {
		if random.IntN(3) == 0 {
			continue
		}
		v.omitted[r.name] = random.IntN(8) == 0 && !slices.Contains(needed, r.name)
		version := pick()
		for n := range choice.FindAllString(r.properties, -1) {
			if !strings.Contains(r.options, "coupled") {
				version = pick()
			}
			v.versions[position{r.name, n}] = version
		}
	}
	return v
}

// toggled switches most of the choices of a kind between their first two versions.
func (v variant) toggled(random *rand.Rand, ofKind func(choice string) bool) variant {
	v = v.clone()
	for _, r := range v.all {
		for n, c := range choice.FindAllString(r.properties, -1) {
			independent := !strings.Contains(r.options, "coupled") || isTag(c) || isDefault(c)
			at := (position{r.name, n})
			if independent && ofKind(c) && random.IntN(4) > 0 {
				v.versions[at] = (v.versions[at] + 1) % 2
			}
		}
	}
	return v
}

// resources returns resources without choices.
func (v variant) resources() (present resources) {
	for _, r := range v.all {
		n := -1
		r.properties = choice.ReplaceAllStringFunc(r.properties, func(c string) string {
			n++
			return chosen(c, v.versions[position{r.name, n}]+1)
		})
		if !v.omitted[r.name] {
			present = append(present, r)
		}
	}
	return present
}

func (v variant) tagParameters() []string {
	if v.stackTag == 0 {
		return []string{"Tags", ""}
	}
	return []string{"Tags.member.1.Key", "team", "Tags.member.1.Value", fmt.Sprint(v.stackTag)}
}

// replaceable returns the resources that AWS's reference allows the updates to other variants to replace or remove:
// those that gain or lose a third value, those that use a new version of a launch template, and their dependents.
func (v variant) replaceable(others ...variant) map[string]bool {
	allowed := map[string]bool{}
	for _, other := range others {
		for _, r := range v.all {
			allowed[r.name] = allowed[r.name] || v.omitted[r.name] || other.omitted[r.name]
			for n, c := range choice.FindAllString(r.properties, -1) {
				from, to := v.versions[position{r.name, n}]+1, other.versions[position{r.name, n}]+1
				if chosen(c, from) == chosen(c, to) || isTag(c) || isDefault(c) {
					continue
				}
				allowed[r.name] = allowed[r.name] || strings.Count(c, "|") == 2 && max(from, to) == 3
				for _, user := range v.all {
					if strings.Contains(user.properties, "$"+r.name+".LatestVersionNumber") {
						allowed[user.name] = true
					}
				}
			}
		}
	}
	for _, r := range v.all { // the files list a resource that can be replaced before its dependents
		for _, name := range r.dependencies() {
			allowed[r.name] = allowed[r.name] || allowed[name]
		}
	}
	return allowed
}

package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/integration/tier"
)

var (
	goTestLine  = regexp.MustCompile(`(?m)^\t\$\(GO\) test .*$`)
	suiteRecipe = regexp.MustCompile(`(?m)^long/[\w-]+:.*\n(\t.*\n)*`)
	runFlag     = regexp.MustCompile(`-run '?([^' ]+)`)
)

// Targets finds tests that no target of the Makefile runs.
func Targets(tests []tier.Test, makefile string) []Finding {
	var found []Finding
	tiers := tier.All()
	for _, test := range tests {
		i := slices.IndexFunc(tiers, func(t tier.Tier) bool { return t.Tag == test.Tag })
		switch {
		case i < 0:
			found = append(found, Finding{
				test.File, test.Name + " belongs to no target; integration/tier lists the tags",
			})
		case !runs(tiers[i], makefile, test):
			found = append(found, Finding{
				test.File, fmt.Sprintf("make %s does not run %s", tiers[i].Target, test.Name),
			})
		}
	}
	return found
}

// recipe returns the commands of a target.
func recipe(makefile, target string) string {
	return regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(target) + `:.*\n(\t.*\n)*`).FindString(makefile)
}

// runs reports whether the recipe of a tier runs a test that has the tier's tag.
func runs(t tier.Tier, makefile string, test tier.Test) bool {
	// integration/runtests runs a tier that has steps. Other tiers have "go test" lines in the Makefile.
	if t.Steps != nil {
		return strings.Contains(makefile, "$(RUNTESTS) "+t.Target+" ")
	}
	// Several suites may share a tag; Suites checks that the release gate runs each.
	recipes := recipe(makefile, t.Target) + strings.Join(suiteRecipe.FindAllString(makefile, -1), "")
	return slices.ContainsFunc(goTestLine.FindAllString(recipes, -1), func(line string) bool {
		if m := runFlag.FindStringSubmatch(line); m != nil {
			if ok, _ := regexp.MatchString(strings.ReplaceAll(m[1], "$$", "$"), test.Name); !ok {
				return false
			}
		}
		return strings.Contains(line, ","+t.Tag+" ") && slices.Contains(strings.Fields(line), "./"+test.Package)
	})
}

var testTarget = regexp.MustCompile(`(?m)^(long/[\w-]+|test[\w-]*):`)

// Suites finds test targets that the release gate does not run, and suites that it cannot schedule.
func Suites(suites []tier.Suite, makefile string) (found []Finding) {
	add := func(format string, args ...any) {
		found = append(found, Finding{"integration/tier/suites.go", fmt.Sprintf(format, args...)})
	}
	gated := []string{"test-all", "test-long"} // these only run other targets
	names := map[string]bool{}
	for _, s := range suites {
		switch {
		case names[s.Name]:
			add("%s is listed twice", s.Name)
		case !slices.ContainsFunc(s.Args(), func(arg string) bool { return recipe(makefile, arg) != "" }):
			add("%s names no target of the Makefile", s.Name)
		case s.Minutes <= 0 || s.Cores <= 0 || s.GiB <= 0:
			add("%s must declare its minutes, cores and memory", s.Name)
		case s.Minutes > tier.MaxMinutes && !s.Has(tier.SearchOnly):
			add("%s takes more than %d minutes; split it", s.Name, tier.MaxMinutes)
		}
		names[s.Name] = true
		if !s.Has(tier.SearchOnly) {
			gated = append(gated, s.Args()...)
		}
	}
	for _, m := range testTarget.FindAllStringSubmatch(makefile, -1) {
		if !slices.Contains(gated, m[1]) {
			add("the release gate does not run make %s; add a row for it", m[1])
		}
	}
	return found
}

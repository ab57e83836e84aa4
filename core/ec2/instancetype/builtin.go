package instancetype

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

//go:embed builtin.txt
var builtin string

// parseTable reads types in the format that builtin.txt describes.
func parseTable(table string) (types []Type, err error) {
	number := func(s string) int {
		n, bad := strconv.Atoi(s)
		err = cmp.Or(err, bad)
		return n
	}
	types = make([]Type, 0, strings.Count(table, "\n")+strings.Count(table, ","))
	var architectures, families []string
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		switch {
		case len(f) == 0 || line[0] == '#':
			continue
		// An unindented line names an architecture and its families. The indented lines below it are their sizes.
		case line[0] != ' ':
			architectures, families = f[:1:1], f[1:]
			continue
		case len(f) < 8 || strings.Count(f[6], ",") != len(families)-1:
			return nil, fmt.Errorf("the line %q does not fit the families %v", line, families)
		}
		t := Type{
			VCPUs: number(f[1]), ThreadsPerCore: number(f[2]), MaxInterfaces: number(f[3]), AddressesEach: number(f[4]),
			EBSOptimized: f[5], Network: strings.Join(f[7:], " "), Architectures: architectures,
		}
		for n, memory := range strings.Split(f[6], ",") {
			family := families[n]
			class, generation := family[0], family[strings.IndexAny(family, "123456789")]
			t.Name, t.MemoryMiB = family+"."+f[0], number(memory)
			t.Burstable = class == 't' && generation >= '2'
			t.Unlimited = class == 't' && generation >= '3'
			t.PreviousGeneration = !t.Burstable && generation <= '4'
			t.FreeTier = slices.Contains([]string{
				"t2.micro", "t3.micro", "t3.small", "t4g.micro", "t4g.small", "c7i-flex.large", "m7i-flex.large",
			}, t.Name)
			types = append(types, t)
		}
	}
	return types, err
}

package nft

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestRulesCompile compares the chains that firewall rules compile to with the files in testdata/rules. It needs no
// kernel. The flag -rewrite writes the present output to the files. The commands are:
//
//	group                       lines of "in|out RULE"
//	acl                         lines of "allow|deny in|out RULE"
//	routes                      prefixes
//	base [uplink] [overlay] [metadata] [block=PREFIX]
//
// A RULE is "PROTOCOL FROM TO PEER": a protocol is a name or a number, "any" means Any, and a peer is a prefix or a
// group.
func TestRulesCompile(t *testing.T) {
	datadriven.Walk(t, "testdata/rules", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var blocks []netip.Prefix
			if arg, ok := d.Arg("block"); ok {
				blocks = append(blocks, netip.MustParsePrefix(arg.Vals[0]))
			}
			var compiled desiredObjects
			var err error
			switch d.Cmd {
			case "group":
				g := scanGroup(d.Input)
				if err = g.validate(); err == nil {
					compiled = compileGroup(g)
				}
			case "acl":
				acl := scanACL(d.Input)
				if err = acl.Validate(); err == nil {
					compiled = compileACL("acl-1", acl)
				}
			case "routes":
				return formatRoutes(d.Input)
			case "base":
				f := Firewall{
					Uplink: d.HasArg("uplink"), Overlay: d.HasArg("overlay"), Metadata: d.HasArg("metadata"),
					Blocks: blocks,
				}
				compiled = compileBase(f, 1)
			default:
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			if err != nil {
				return "error: " + err.Error()
			}
			return formatChains(compiled.chains)
		})
	})
}

func scanGroup(input string) Group {
	g := Group{ID: "sg-1"}
	for line := range strings.Lines(input) {
		if words := strings.Fields(line); words[0] == "in" {
			g.Ingress = append(g.Ingress, scanRule(words[1:]))
		} else {
			g.Egress = append(g.Egress, scanRule(words[1:]))
		}
	}
	return g
}

func scanACL(input string) (acl ACL) {
	for line := range strings.Lines(input) {
		words := strings.Fields(line)
		entry := (ACLEntry{Allow: words[0] == "allow", Rule: scanRule(words[2:])})
		if words[1] == "in" {
			acl.Ingress = append(acl.Ingress, entry)
		} else {
			acl.Egress = append(acl.Egress, entry)
		}
	}
	return acl
}

// formatRoutes lists which of some prefixes each range of addresses belongs to.
func formatRoutes(input string) (text string) {
	var routes []Route
	for _, word := range strings.Fields(input) {
		routes = append(routes, Route{Destination: netip.MustParsePrefix(word)})
	}
	for _, s := range append(flatten(routes, true), flatten(routes, false)...) {
		if s.route.Mark != Blackhole {
			text += fmt.Sprintf("%s: %s\n", blockText(s.span), s.route.Destination)
		}
	}
	return text
}

func scanRule(words []string) Rule {
	number := func(word string) int {
		if n, err := strconv.Atoi(word); err == nil {
			return n
		}
		return map[string]int{"any": Any, "tcp": TCP, "udp": UDP, "icmp": ICMP, "icmpv6": ICMPv6}[word]
	}
	r := Rule{Protocol: number(words[0]), From: number(words[1]), To: number(words[2])}
	if strings.HasPrefix(words[3], "sg-") {
		r.Group = words[3]
	} else {
		r.CIDR = netip.MustParsePrefix(words[3])
	}
	return r
}

// formatChains lists the rules of chains by their texts, by which the table also compares them with the kernel's.
func formatChains(chains []chain) string {
	var b strings.Builder
	for _, c := range chains {
		family := "inet"
		if c.family == arp {
			family = "arp"
		}
		fmt.Fprintf(&b, "%s %s:\n", family, c.name)
		for _, r := range c.rules {
			fmt.Fprintf(&b, "  %s\n", r.text)
		}
	}
	return b.String()
}

package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// avoidEverywhere maps words that names, comments, messages and documents must not contain to the terms to use instead.
// See docs/reference/glossary.md.
var avoidEverywhere = map[string]string{
	"anew":       "again",
	"answer":     "response, or respond",
	"answered":   "responded, or acknowledged",
	"answering":  "responding",
	"answers":    "responses, or responds",
	"duties":     "coordinator",
	"folder":     "directory",
	"folders":    "directories",
	"mend":       "repair",
	"mended":     "repaired",
	"mending":    "repairing",
	"mends":      "repairs",
	"patience":   "timeout",
	"unanswered": "without a response",
	"unmended":   "not repaired",
}

// avoidInNames is like avoidEverywhere, for ordinary words that are unclear only as a part of a name.
var avoidInNames = map[string]string{
	"away":      "unreachable",
	"bring":     "replicate",
	"bury":      "erase",
	"card":      "interface",
	"cards":     "interfaces",
	"condemned": "confirmed",
	"doomed":    "pending deletion",
	"figure":    "metric, or measurement",
	"figures":   "metrics, or measurements",
	"forgive":   "reset backoff",
	"heeds":     "uses",
	"hoist":     "promote",
	"hopeless":  "permanent, or unrepairable",
	"hurry":     "retry now",
	"intake":    "ingest, or stored body",
	"patiently": "with retry, or with keep-alive",
	"presence":  "bucket state",
	"question":  "request",
	"questions": "requests",
	"rehearsal": "dry run",
	"rented":    "acquire",
	"room":      "capacity, or free space",
	"roomy":     "buffer",
	"said":      "applied",
	"taker":     "writer",
	"tend":      "reconcile",
	"toss":      "enqueue for the collector",
	"vacate":    "release",
	"wires":     "host network",
	"wish":      "desired, or requested",
}

// dnsPackage may say question and answer, which are the terms of RFC 1035.
const dnsPackage = "netfw/dns"

// awsName is a name of EC2's API, although it has a word to avoid.
const awsName = "NetworkCard"

var (
	camel = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
	// word matches a word of a text, or code in backticks, which the check skips.
	word = regexp.MustCompile("`[^`]*`|[A-Za-z]+")
)

// Words finds words to avoid in the declared names, the comments and the messages of packages and of their tests. It
// also finds log calls with another key than "err" for an error.
func Words(pkgs []*Package) ([]Finding, error) {
	var found []Finding
	fset := token.NewFileSet()
	for _, p := range pkgs {
		if p.Path() == "integration/lint" { // has the list
			continue
		}
		for _, name := range slices.Concat(p.Sources(), p.Tests()) {
			file, err := parser.ParseFile(fset, name, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			if ast.IsGenerated(file) {
				continue
			}
			checkWords(file, p.Path() == dnsPackage, func(at token.Pos, what string) {
				found = append(found, Finding{fset.Position(at).String(), what})
			})
		}
	}
	return found, nil
}

func checkWords(file *ast.File, dns bool, report func(at token.Pos, what string)) {
	check := func(at token.Pos, words []string, lists ...map[string]string) {
		for _, w := range words {
			w = strings.ToLower(w)
			if dns && (strings.HasPrefix(w, "answer") || strings.HasPrefix(w, "question")) {
				continue
			}
			for _, list := range lists {
				if better, ok := list[w]; ok {
					report(at, "say "+better+" instead of "+w)
				}
			}
		}
	}
	for _, group := range file.Comments {
		for _, c := range group.List {
			check(c.Pos(), word.FindAllString(c.Text, -1), avoidEverywhere)
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		for _, id := range declaredNames(n) {
			check(id.Pos(), camel.FindAllString(strings.ReplaceAll(id.Name, awsName, ""), -1), avoidEverywhere,
				avoidInNames)
		}
		switch n := n.(type) {
		case *ast.BasicLit:
			if n.Kind == token.STRING && strings.Contains(n.Value, " ") { // a message, and no name on the wire
				check(n.Pos(), word.FindAllString(n.Value[1:len(n.Value)-1], -1), avoidEverywhere)
			}
		case *ast.Field:
			n.Tag = nil // not inspected, because stored and JSON fields keep their names
		case *ast.CallExpr:
			if at := otherErrorKey(n); at != nil {
				report(at.Pos(), `errors are logged under the key "err"`)
			}
		}
		return true
	})
}

// declaredNames returns the names that a node declares.
func declaredNames(n ast.Node) (names []*ast.Ident) {
	var locals []ast.Expr
	switch n := n.(type) {
	case *ast.FuncDecl:
		return []*ast.Ident{n.Name}
	case *ast.TypeSpec:
		return []*ast.Ident{n.Name}
	case *ast.Field:
		return n.Names
	case *ast.ValueSpec:
		return n.Names
	case *ast.AssignStmt:
		if n.Tok == token.DEFINE {
			locals = n.Lhs
		}
	case *ast.RangeStmt:
		if n.Tok == token.DEFINE {
			locals = []ast.Expr{n.Key, n.Value}
		}
	}
	for _, e := range locals {
		if id, ok := e.(*ast.Ident); ok {
			names = append(names, id)
		}
	}
	return names
}

// DocumentWords finds words to avoid in a Markdown document.
func DocumentWords(name, text string) (found []Finding) {
	for i, line := range strings.Split(text, "\n") {
		for _, w := range word.FindAllString(line, -1) {
			if better, ok := avoidEverywhere[strings.ToLower(w)]; ok {
				found = append(found, Finding{fmt.Sprintf("%s:%d", name, i+1), "say " + better + " instead of " + w})
			}
		}
	}
	return found
}

// otherErrorKey returns the key "error" of a log call, or nil if the call does not use it.
func otherErrorKey(c *ast.CallExpr) ast.Node {
	f, ok := c.Fun.(*ast.SelectorExpr)
	if !ok {
		return nil
	}
	switch f.Sel.Name {
	case "Debug", "Info", "Warn", "Error":
		for _, a := range c.Args[min(1, len(c.Args)):] {
			if l, ok := a.(*ast.BasicLit); ok && l.Value == `"error"` {
				return l
			}
		}
	}
	return nil
}

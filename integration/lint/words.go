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
	"intake":    "ingest",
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
	"toss":      "enqueue for garbage collection",
	"vacate":    "release",
	"wires":     "host network",
	"wish":      "desired, or requested",
}

// term is nonstandard wording, with the term that readers know and search for.
type term struct {
	keyword string // occurs in every match; searching for it first is much faster than the pattern
	pattern *regexp.Regexp
	use     string
}

// optional matches the parts of a pattern that need not occur in a match: groups, and letters before a question mark.
var optional = regexp.MustCompile(`\(.*?\)|\w\?`)

// avoid matches a pattern as whole words, in any case and across line breaks. If the pattern's capturing group
// matches too, the wording is fine, as in "the audit log". RE2 has no negative lookahead to say that directly.
// Alternatives must be inside a group.
func avoid(pattern, use string) term {
	keyword := ""
	for _, w := range word.FindAllString(optional.ReplaceAllString(pattern, " "), -1) {
		if len(w) > len(keyword) {
			keyword = strings.ToLower(w)
		}
	}
	return term{keyword, regexp.MustCompile(`(?i)\b(?:` + strings.ReplaceAll(pattern, " ", `\s+`) + `)\b`), use}
}

// terms has only wording that is wrong in every context. Words such as "list", "group", "body" and "ends" also
// have a standard meaning, so they are left to review.
var terms = []term{
	avoid(`rights`, "permissions"),
	avoid(`strangers?`, "unauthenticated client"),
	avoid(`the audit( logs?| logging| records?| bucket| trail)?`, "the audit log"),
	avoid(`the store`, "the metadata store"),
	avoid(`(?:large|small|cold|stored) bod(?:y|ies)`, "object, or object data"),
	avoid(`second site`, "secondary region, or disaster recovery"),
	avoid(`cold (?:class|classes|stores?)`, "storage tiering, or remote tier"),
	avoid(`move in from`, "migrate"),
	avoid(`comes? along`, "migrate"),
	avoid(`node by node`, "rolling upgrade"),
	avoid(`empty(?:ing)? (?:a|the|that) host`, "drain a host"),
	avoid(`damaged bytes`, "corruption, or bit rot"),
	avoid(`the collector`, "garbage collection"),
	avoid(`(?:ends?|ended|deleted) by time`, "expires"),
	avoid(`clocks? (?:is |are )?in doubt`, "clock skew"),
	avoid(`(?:takes?|took|taking) turns`, "fair queuing, or alternate"),
	avoid(`places? of (?:the )?backups`, "backup destination"),
	avoid(`the program`, "the binary, or the application"),
	avoid(`processor time`, "CPU time"),
	avoid(`(?:a|the|each|every) balancers?`, "load balancer"),
	avoid(`stacks? of CloudFormation`, "CloudFormation stack"),
	avoid(`checklist for production`, "production checklist"),
	avoid(`locks? of snapshots`, "snapshot lock"),
	avoid(`wait of a receive`, "receive message wait time"),
	avoid(`first cause`, "root cause"),
}

// checkTerms reports nonstandard terms by their byte offset. It takes plain text, so that it can check comments,
// messages and console labels as well as pages.
func checkTerms(text string, report func(offset int, what string)) {
	lower := strings.ToLower(text)
	for _, t := range terms {
		if !strings.Contains(lower, t.keyword) {
			continue
		}
		for _, m := range t.pattern.FindAllStringSubmatchIndex(text, -1) {
			// The capturing group matched, which marks acceptable wording (see avoid).
			if len(m) > 2 && m[2] >= 0 {
				continue
			}
			report(m[0], "say "+t.use+" instead of "+strings.Join(strings.Fields(text[m[0]:m[1]]), " "))
		}
	}
}

// checkGoTerms reports nonstandard terms in the comments and messages of a file. In the comments of a package that
// implements a store, "the store" is the natural name of the receiver.
func checkGoTerms(file *ast.File, implementsStore bool, report func(at token.Pos, what string)) {
	for _, group := range file.Comments {
		checkTerms(group.Text(), func(_ int, what string) {
			if !implementsStore || !strings.HasSuffix(strings.ToLower(what), "the store") {
				report(group.Pos(), what)
			}
		})
	}
	for n := range ast.Preorder(file) {
		if s, ok := n.(*ast.BasicLit); ok && s.Kind == token.STRING && strings.Contains(s.Value, " ") {
			checkTerms(s.Value, func(_ int, what string) { report(s.Pos(), what) })
		}
	}
}

// TextTerms finds nonstandard terms anywhere in a file, such as a source file of the console.
func TextTerms(name, text string) (found []Finding) {
	checkTerms(text, func(offset int, what string) {
		found = append(found, Finding{fmt.Sprintf("%s:%d", name, 1+strings.Count(text[:offset], "\n")), what})
	})
	return found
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
		if p.Path() == "integration/lint" { // this package contains the word lists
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
			report := func(at token.Pos, what string) {
				found = append(found, Finding{fset.Position(at).String(), what})
			}
			checkWords(file, p.Path() == dnsPackage, report)
			if !strings.HasSuffix(name, "_test.go") {
				checkGoTerms(file, strings.HasPrefix(p.Path(), "storage/"), report)
			}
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
			if n.Kind == token.STRING && strings.Contains(n.Value, " ") { // a message, not a protocol identifier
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

// DocumentTerms finds nonstandard terms in a page for users. Code, which may quote the server's output, link
// targets and comments are not checked.
func DocumentTerms(name, text string) []Finding {
	if !forUsers(name) {
		return nil
	}
	for _, skipped := range []*regexp.Regexp{codeBlock, codeSpan, unseen} {
		// The dot keeps the neighboring words apart, and the line breaks keep the line numbers.
		text = skipped.ReplaceAllStringFunc(text, func(s string) string {
			return "." + strings.Repeat("\n", strings.Count(s, "\n"))
		})
	}
	return TextTerms(name, strings.ReplaceAll(text, "[", "")) // a phrase may continue into a link's text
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

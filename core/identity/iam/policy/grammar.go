package policy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The stages of IAM's checks. Of all faults in a document, IAM reports the first one of the earliest stage.
const (
	stageSyntax = iota
	stageVersion
	stageLegacy
	stagePrincipal
	stageSids
	stageHasActions
	stageHasResources
	stageResources
	stageActions
	stages
)

const (
	syntaxFault = "Syntax errors in policy."
	legacyFault = "The policy failed legacy parsing"

	eucalyptusFault = "The policy version " + EucalyptusVersion + " belongs to Eucalyptus. Use " + Version2012 +
		", or send the policy to IAM at the path /services/Euare, which translates it."
)

// grammar holds the first fault of each stage.
type grammar struct {
	faults [stages]string
	sids   map[string]bool
}

// need records fault for a stage if ok is false, unless the stage already has one.
func (g *grammar) need(ok bool, stage int, fault string) {
	if !ok && g.faults[stage] == "" {
		g.faults[stage] = fault
	}
}

// CheckGrammar returns an error that wraps ErrMalformed if IAM refuses a new identity policy, with IAM's message. A
// managed policy must have the newer version of the language; inline and session policies need not.
//
// The document must still be parsed, which finds the faults for which IAM's message is not known.
func CheckGrammar(data []byte, managed bool) error {
	if len(data) > MaxDocument {
		return malformed("policy exceeds the maximum size of %d bytes", MaxDocument)
	}
	var document map[string]any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	if _, err := checkShape(data, false); err != nil || !json.Valid(data) || dec.Decode(&document) != nil {
		return malformed(syntaxFault)
	}
	g := grammar{sids: map[string]bool{}}
	g.onlyMembers(document, "Version", "Id", "Statement")
	g.text(document, "Id")
	version := g.text(document, "Version")
	g.need(version != EucalyptusVersion, stageSyntax, eucalyptusFault)
	g.need(document["Version"] == nil || version == Version2008 || version == Version2012, stageSyntax, syntaxFault)
	g.need(!managed || version == Version2012, stageVersion, "Policy document must be version 2012-10-17 or greater.")
	statements := asList(document["Statement"])
	g.need(len(statements) > 0, stageSyntax, syntaxFault)
	for _, s := range statements {
		g.statement(g.object(s))
	}
	for _, fault := range g.faults {
		if fault != "" {
			return malformed("%s", fault)
		}
	}
	return nil
}

var validSid = regexp.MustCompile(`^[0-9A-Za-z]*$`)

func (g *grammar) statement(s map[string]any) {
	g.onlyMembers(s, "Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Resource", "NotResource",
		"Condition")
	effect := g.text(s, "Effect")
	g.need(strings.EqualFold(effect, "Allow") || strings.EqualFold(effect, "Deny"), stageSyntax, syntaxFault)
	g.need(effect == "Allow" || effect == "Deny", stageLegacy, legacyFault)
	g.need(s["Principal"] == nil && s["NotPrincipal"] == nil, stagePrincipal,
		"Policy document should not specify a principal.")

	sid := g.text(s, "Sid")
	g.need(sid == "" || !g.sids[sid], stageSids, "Statement IDs (SID) in a single policy must be unique.")
	g.need(validSid.MatchString(sid), stageSids,
		"Statement IDs (SID) must be alpha-numeric. Check that your input satisfies the regular expression [0-9A-Za-z]*")
	g.sids[sid] = true

	actions, resources := g.element(s, "Action"), g.element(s, "Resource")
	g.need(len(actions) > 0, stageHasActions, "Policy statement must contain actions.")
	g.need(len(resources) > 0, stageHasResources, "Policy statement must contain resources.")
	for _, action := range actions {
		fault := actionFault(action)
		g.need(fault == "", stageActions, fault)
	}
	for _, resource := range resources {
		fault := resourceFault(resource)
		g.need(fault != legacyFault, stageLegacy, fault)
		g.need(fault == "", stageResources, fault)
	}
	if conditions := s["Condition"]; conditions != nil {
		for operator, keys := range g.object(conditions) {
			g.condition(operator, g.object(keys))
		}
	}
}

func (g *grammar) condition(operator string, keys map[string]any) {
	op, _, err := parseOperator(operator)
	g.need(err == nil || len(keys) == 0, stageSyntax, syntaxFault)
	for _, values := range keys {
		for _, value := range asList(values) {
			switch value.(type) {
			case string, bool, json.Number:
				text := fmt.Sprint(value)
				g.need(!strings.HasPrefix(op.Test, "Date") || strings.Contains(text, "${") || isAnyDate(text),
					stageLegacy, legacyFault)
			default:
				g.need(false, stageSyntax, syntaxFault)
			}
		}
	}
}

func (g *grammar) object(value any) map[string]any {
	object, ok := value.(map[string]any)
	g.need(ok, stageSyntax, syntaxFault)
	return object
}

// onlyMembers records a fault if an object has a field that is not in names, or a null field.
func (g *grammar) onlyMembers(object map[string]any, names ...string) {
	for name, value := range object {
		g.need(slices.Contains(names, name) && value != nil, stageSyntax, syntaxFault)
	}
}

// text returns a string field of a JSON object, or "" if it is absent.
func (g *grammar) text(object map[string]any, name string) string {
	text, ok := object[name].(string)
	g.need(ok || object[name] == nil, stageSyntax, syntaxFault)
	return text
}

// element returns the strings of an element or of its Not form.
func (g *grammar) element(s map[string]any, name string) (all []string) {
	value := s[name]
	if negated := s["Not"+name]; negated != nil {
		g.need(value == nil, stageSyntax, syntaxFault)
		value = negated
	}
	if value == nil {
		return nil
	}
	for _, item := range asList(value) {
		text, ok := item.(string)
		g.need(ok, stageSyntax, syntaxFault)
		all = append(all, text)
	}
	return all
}

// asList returns a list, or else a list of the one value.
func asList(value any) []any {
	if list, ok := value.([]any); ok {
		return list
	}
	return []any{value}
}

var validVendor = regexp.MustCompile(`^(\*|[A-Za-z0-9.-]+)$`)

// actionFault returns the problem with an action pattern, or "". IAM does not check the name after the vendor.
func actionFault(action string) string {
	switch vendor, name, ok := strings.Cut(action, ":"); {
	case action == "*":
	case !ok:
		return "Actions/Conditions must be prefaced by a vendor, e.g., iam, sdb, ec2, etc."
	case strings.Contains(name, ":"):
		return "Actions/Condition can contain only one colon."
	case !validVendor.MatchString(vendor):
		return "Vendor " + vendor + " is not valid"
	}
	return ""
}

const iamPaths = "user/, federated-user/, role/, group/, instance-profile/, mfa/, server-certificate/, policy/, " +
	"sms-mfa/, saml-provider/, oidc-provider/, report/, access-report/"

// resourceFault is like arnFault, with the further rules for identity policies.
func resourceFault(resource string) string {
	const partition, service, path, count = 1, 2, 5, 6
	if resource == "*" {
		return ""
	}
	fields := strings.SplitN(policyVariable.ReplaceAllString(resource, "*"), ":", count)
	if len(fields) > partition && fields[partition] != "aws" && !strings.ContainsAny(fields[partition], "*?") {
		// The message pads the ARN to six fields with wildcards.
		shown := append([]string{"arn"}, strings.SplitN(resource, ":", count)[partition:]...)
		shown = append(shown, slices.Repeat([]string{"*"}, count-len(shown))...)
		return fmt.Sprintf("Partition %q is not valid for resource %q.", fields[partition], strings.Join(shown, ":"))
	}
	if !strings.HasPrefix(resource, "arn:") {
		return fmt.Sprintf(`Resource %s must be in ARN format or "*".`, resource)
	}
	if len(fields) <= service || strings.ContainsAny(fields[service], "*?") {
		return "Resource vendor must be fully qualified and cannot contain regexes."
	}
	if fault := arnFault(resource); fault != "" || fields[service] != "iam" || len(fields) < count {
		return fault
	}
	literal, _, wild := strings.Cut(fields[path], "*")
	for known := range strings.SplitSeq(iamPaths, ", ") {
		if literal == "root" || strings.HasPrefix(literal, known) || wild && strings.HasPrefix(known, literal) {
			return ""
		}
	}
	return `IAM resource path must either be "*", root, or start with ` + iamPaths + "."
}

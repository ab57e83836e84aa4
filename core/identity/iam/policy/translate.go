package policy

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// EucalyptusVersion is the version of the policy language in Eucalyptus's manuals.
const EucalyptusVersion = "2011-04-01"

var eucalyptusVersion = regexp.MustCompile(`("Version"\s*:\s*")` + EucalyptusVersion)

// globalRegion is the value of aws:RequestedRegion in requests to IAM.
const globalRegion = "us-east-1"

// Translation converts policies of Eucalyptus, or of another region, to this server's ARNs.
//
// Nobody may gain a permission. So a value that takes permissions away (see Statement.restricts) must match at least
// what it has matched in the source, or the translation fails. Any other value may match less. Replacing strings cannot
// guarantee that, because it knows neither the role of a value nor what it has missed.
type Translation struct {
	SourceRegion string            // may be empty
	Region       string            // region of this server
	Zones        map[string]string // maps the source's Availability Zones to this server's; may be nil
	// Lost, if not nil, is called with each ARN that has granted something and no longer does.
	Lost func(arn string)
}

// Translate returns the translation of a document. A document that needs none keeps its text, and so does one that
// cannot be parsed: storing that document fails with a better message. Errors wrap ErrMalformed.
func (t Translation) Translate(text string, kind Kind) (string, error) {
	text = eucalyptusVersion.ReplaceAllString(text, "${1}"+Version2008)
	d, err := ParseLeniently([]byte(text), kind, Lenience{IAM: true})
	if err != nil {
		return text, nil
	}
	var all []Statement
	for _, s := range d.Statements {
		if s.Conditions, err = t.conditions(&s); err != nil {
			return "", err
		}
		parts, err := t.resources(s)
		if err != nil {
			return "", err
		}
		all = append(all, parts...)
	}
	if !reflect.DeepEqual(all, d.Statements) {
		d.Statements = all
		text = d.encode()
	}
	return text, d.CheckEnforceable(context.Background())
}

func untranslatable(value, advice string) error {
	return malformed("%.300s cannot be translated without granting more than the original policy. %s", value, advice)
}

// resources translates the resources of a statement. A resource that AWS expresses by a condition key gets a statement
// of its own.
func (t Translation) resources(s Statement) (parts []Statement, _ error) {
	var plain []string
	for _, pattern := range s.Resources {
		a, _ := splitARN(pattern)
		resourceType, id := a.typeAndID()
		key := map[string]string{"vmtype": "ec2:InstanceType", "availabilityzone": "ec2:AvailabilityZone"}[resourceType]
		values := []string{id}
		switch {
		case key != "" && id == "*" && !s.restricts(s.NotResource): // launches need no such permission here
			plain = append(plain, pattern)
			continue
		case key != "" && (s.Effect == Allow || s.NotResource):
			// Eucalyptus denies instance types and zones that no statement allows. This server never authorizes them as
			// resources, so the restriction would be lost.
			return nil, untranslatable(pattern, "Use the condition key "+key+".")
		case resourceType == "vmtype":
			a.resource = "instance/*"
		case resourceType == "availabilityzone":
			a.resource, values = "*", t.zones(id)
		// Image and snapshot ARNs have no account in AWS, so the owner becomes a condition.
		case a.shareable() && a.region == "" && strings.Trim(a.account, "*") != "" &&
			s.Effect == Allow && !s.NotResource:
			key, values, a.account = "ec2:Owner", []string{a.account}, ""
		default:
			translated, err := t.arn(pattern, s.restricts(s.NotResource), true)
			if err != nil {
				return nil, err
			}
			plain = append(plain, translated)
			continue
		}
		// A snapshot that is being created has no owner yet.
		added := Condition{Operator{Test: "StringLike", IfExists: s.Effect == Allow}, strings.ToLower(key), key, values}
		if slices.ContainsFunc(s.Conditions, func(c Condition) bool { return c.Key == added.Key }) {
			return nil, untranslatable(pattern, "Use only the condition key "+key+".")
		}
		a.region, a.account = t.region(cmp.Or(a.region, "*"), s.Effect == Deny), cmp.Or(a.account, "*")
		part := s
		part.Sid, part.Resources, part.Conditions = "", []string{a.String()}, append(slices.Clip(s.Conditions), added)
		parts = append(parts, part)
	}
	if plain == nil && parts != nil {
		parts[0].Sid = s.Sid
		return parts, nil
	}
	s.Resources = plain
	return append([]Statement{s}, parts...), nil
}

// arn translates an ARN pattern, and returns other text unchanged. wildcards is false if the result is for an operator
// that compares literally.
func (t Translation) arn(pattern string, restricts, wildcards bool) (string, error) {
	original, ok := splitARN(pattern)
	if !ok {
		return pattern, nil
	}
	a := original
	resourceType, id := a.typeAndID()
	switch {
	case resourceType == "keypair":
		a.resource = "key-pair/" + id
	case resourceType == "securitygroup" && (id == "*" || strings.HasPrefix(id, "sg-")):
		a.resource = "security-group/" + id
	case resourceType == "address" && id == "*":
		a.resource = "elastic-ip/*"
	case resourceType == "image" && id == "emi-*":
		a.resource = "image/ami-*"
	}
	if a.lacksAccount() && wildcards {
		a.account = "*"
	} else if a.shareable() && restricts && a.account != "*" {
		a.account = ""
	}
	switch {
	case !a.lacksRegion():
		a.region = t.region(a.region, restricts)
	case wildcards:
		a.region = "*"
	default:
		a.region = t.Region
	}
	if a.hasEucalyptusType() || a.lacksAccount() {
		if restricts {
			return "", untranslatable(pattern, "Name the resource by the ARN that it has on this server.")
		}
		if t.Lost != nil {
			t.Lost(pattern)
		}
		return pattern, nil
	}
	if a == original {
		return pattern, nil
	}
	return a.String(), nil
}

// region translates a pattern of regions.
func (t Translation) region(pattern string, restricts bool) string {
	if t.SourceRegion == "" {
		return pattern
	}
	switch before, after := Matches(pattern, t.SourceRegion), Matches(pattern, t.Region); {
	case before && !after:
		return t.Region
	case after && !before && !restricts: // it referred to another region, and must not start granting access here
		return t.SourceRegion
	}
	return pattern
}

// zones translates a pattern of Availability Zones.
func (t Translation) zones(pattern string) (all []string) {
	for _, old := range slices.Sorted(maps.Keys(t.Zones)) {
		if Matches(pattern, old) {
			all = append(all, t.Zones[old])
		}
	}
	// Keep the pattern if it already matches all the translated zones.
	if !matchAny(all, func(zone string) bool { return !Matches(pattern, zone) }) {
		return []string{pattern}
	}
	return all
}

func (t Translation) conditions(s *Statement) ([]Condition, error) {
	all := slices.Clone(s.Conditions)
	for i, c := range all {
		all[i].Values = []string{}
		for _, value := range c.Values {
			translated, err := t.conditionValue(s, &c, value)
			if err != nil {
				return nil, err
			}
			all[i].Values = append(all[i].Values, translated...)
		}
	}
	return all, nil
}

func (t Translation) conditionValue(s *Statement, c *Condition, value string) ([]string, error) {
	operator, _ := operatorTest(c.Operator.Test)
	restricts := s.restricts(operator.negated)
	switch c.Key {
	case "aws:requestedregion":
		region := t.region(value, restricts)
		if restricts { // the old value may stand for IAM, whose region does not change
			return slices.Compact([]string{region, value}), nil
		}
		if region == globalRegion && s.hasIAMAction() &&
			!matchAny(c.Values, func(v string) bool { return Matches(v, globalRegion) }) {
			return nil, untranslatable(c.Name+" "+value, "Requests to IAM have the region "+globalRegion+" too.")
		}
		return []string{region}, nil
	case "ec2:region":
		return []string{t.region(value, restricts)}, nil
	case "ec2:availabilityzone":
		return t.zones(value), nil
	case "ec2:availabilityzoneid":
		if restricts && t.SourceRegion != "" && c.Operator.Test != "Null" {
			return nil, untranslatable(c.Name, "Use the condition key ec2:AvailabilityZone.")
		}
	case "kms:viaservice", "ec2:vpceservicename":
		labels := strings.Split(value, ".")
		for i, label := range labels {
			labels[i] = t.region(label, restricts)
		}
		return []string{strings.Join(labels, ".")}, nil
	}
	arn, err := t.arn(value, restricts, operator.pattern)
	return []string{arn}, err
}

func (s *Statement) hasIAMAction() bool {
	d := Document{Statements: []Statement{{Effect: Allow, Actions: s.Actions, NotAction: s.NotAction}}}
	return d.AllowsService("iam")
}

package iam

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// spareDecisions limits policy evaluations per request: at most this many, plus the number of values of the condition
// key that has the most.
const spareDecisions = 100

// pick selects the value that the current evaluation uses for a single-valued condition key that has several. Only keys
// that statements reference get a pick, so other keys cause no extra evaluations.
type pick struct {
	key           string
	index, values int
}

// listKeys holds the keys of the type ArrayOf in AWS's Service Authorization Reference of October 2026. Like the
// managed policies, they are facts about AWS, so the list also has services that this server lacks.
var listKeys = map[string]bool{
	"aws:tagkeys": true, "acm:domainnames": true, "autoscaling:capacityreservationids": true,
	"autoscaling:capacityreservationresourcegrouparns": true, "autoscaling:loadbalancernames": true,
	"autoscaling:targetcapacitytypes": true, "autoscaling:targetgrouparns": true,
	"autoscaling:trafficsourceidentifiers": true, "autoscaling:vpczoneidentifiers": true,
	"cloudformation:resourcetypes": true, "cloudformation:targetregion": true, "cloudwatch:alarmactions": true,
	"cloudwatch:requestinsightruleloggroups": true, "cloudwatch:requestmanagedresourcearns": true,
	"ec2:fistargetarns": true, "ec2:ikeversions": true, "ec2:phase1dhgroup": true,
	"ec2:phase1encryptionalgorithms": true, "ec2:phase1integrityalgorithms": true, "ec2:phase2dhgroup": true,
	"ec2:phase2encryptionalgorithms": true, "ec2:phase2integrityalgorithms": true,
	"ec2:vpceprivatednsspecifieddomains": true, "elasticloadbalancing:listenerprotocol": true,
	"elasticloadbalancing:securitygroup": true, "elasticloadbalancing:securitypolicy": true,
	"elasticloadbalancing:subnet": true, "iam:accountpropertynamespaces": true, "kms:encryptioncontextkeys": true,
	"kms:grantoperations": true, "kms:resourcealiases": true, "logs:loggeneratingresourcearns": true,
	"route53:changeresourcerecordsetsactions": true, "route53:changeresourcerecordsetsnormalizedrecordnames": true,
	"route53:changeresourcerecordsetsrecordtypes": true, "s3:inventoryaccessibleoptionalfields": true,
	"s3:requestobjecttagkeys": true, "secretsmanager:addreplicaregions": true, "ssm:documentcategories": true,
	"ssm:documentversion": true, "ssm:inventorytypename": true, "sts:identitytokenaudience": true,
	"sts:requestcontextproviders": true, "sts:transitivetagkeys": true,
}

// isMultivalued reports whether the values of a condition key are one set, which ForAnyValue and ForAllValues compare
// as a whole. The other keys of IAM and of the action's service take one value. They get several from tags whose keys
// differ only in case, or from a request that does several things.
func isMultivalued(key, action string) bool {
	if listKeys[key] || key == "ec2:owner" { // the alias and the id of an image's owner are two names for one value
		return true
	}
	prefix, name, _ := strings.Cut(key, ":")
	if service, _, _ := strings.Cut(action, ":"); prefix != "aws" && prefix != service {
		return true // a claim of an identity provider
	}
	family, _, _ := strings.Cut(name, "/")
	// Stored tags, which do not come from the request.
	return family == "resourcetag" || family == "existingobjecttag" || family == "buckettag"
}

// pickFrom returns the values of a key that the current decision sees.
func (e *evaluation) pickFrom(key string, values []string) []string {
	if len(values) < 2 || isMultivalued(key, e.Action) {
		return values
	}
	i := slices.IndexFunc(e.picks, func(p pick) bool { return p.key == key })
	if i < 0 {
		i, e.picks = len(e.picks), append(e.picks, pick{key: key, values: len(values)})
	}
	return values[e.picks[i].index:][:1]
}

// pickNext moves to the next combination of values. It returns false after the last.
func (e *evaluation) pickNext() bool {
	for ; len(e.picks) > 0; e.picks = e.picks[:len(e.picks)-1] {
		last := &e.picks[len(e.picks)-1]
		if last.index++; last.index < last.values {
			return true
		}
	}
	return false
}

// tooManyCombinations returns the error for a request whose values were not all decided. It counts as an explicit deny,
// because a statement might deny one of the remaining values.
func (e *evaluation) tooManyCombinations() error {
	return &errs.E{
		Op: "iam.Authorize", Kind: errs.Denied, Reason: AccessDenied, Resource: e.Resource,
		Msg: "The request has too many combinations of values for the conditions of its policies.",
		Err: DenialOf(e.denied(policy.ExplicitDeny, policy.IdentityBased)),
	}
}

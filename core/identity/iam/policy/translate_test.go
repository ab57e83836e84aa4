package policy_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func translate(statement string) (string, error) {
	return policy.Translation{
		SourceRegion: "eu-west-1", Region: "us-east-1", Zones: map[string]string{"one": "us-east-1a"},
	}.Translate(`{"Version":"2012-10-17", "Statement":{`+statement+`}}`, policy.Identity)
}

func onResource(effect, element, arn string) string {
	return fmt.Sprintf(`"Effect":%q,"Action":"*",%q:"arn:aws:%s"`, effect, element, arn)
}

func onCondition(effect, operator, key, value string) string {
	return fmt.Sprintf(`"Effect":%q,"Action":"ec2:*","Resource":"*","Condition":{%q:{%q:%q}}`, effect, operator, key,
		value)
}

func TestTranslatedStatementKeepsItsMeaning(t *testing.T) {
	const here, snapshot = "arn:aws:ec2:us-east-1:111122223333:", "arn:aws:ec2:us-east-1::snapshot/snap-1"
	const instance, vpc = here + "instance/i-1", here + "vpc/vpc-1"
	for _, c := range []struct {
		statement, resource string
		matches             bool
	}{
		{onResource("Deny", "Resource", "ec2:eu-*"), instance, true},
		{onResource("Deny", "Resource", "ec2:eu-west-1:*"), instance, true},
		{onResource("Deny", "Resource", "ec2::${aws:PrincipalAccount}:instance/*"), instance, true},
		{onResource("Deny", "Resource", "ec2:::vmtype/t3.*"), instance, true},
		{onResource("Deny", "Resource", "ec2:::vmtype/m1.small"), instance, false},
		{onResource("Deny", "NotResource", "ec2:us-east-1:*:*"), instance, true},
		{onResource("Allow", "Resource", "ec2:us-east-1:*:*"), instance, false},
		{onResource("Allow", "Resource", "ec2:::instance/*"), instance, true},
		{onResource("Allow", "NotResource", "ec2:::instance/*"), instance, false},
		{onResource("Allow", "Resource", "ec2::111122223333:snapshot/*"), snapshot, true},
		{onResource("Allow", "Resource", "ec2::444455556666:snapshot/*"), snapshot, false},
		{onCondition("Deny", "ArnLike", "ec2:Vpc", "arn:aws:ec2:::vpc/vpc-1"), instance, true},
		{onCondition("Deny", "StringEquals", "ec2:Vpc", "arn:aws:ec2::111122223333:vpc/vpc-1"), instance, true},
		{onCondition("Deny", "StringEquals", "aws:RequestedRegion", "eu-west-1"), instance, true},
		{onCondition("Deny", "StringNotEquals", "aws:RequestedRegion", "eu-west-1"), instance, false},
		{onCondition("Deny", "StringNotEquals", "aws:RequestedRegion", "us-east-1"), instance, true},
		{onCondition("Deny", "StringEquals", "ec2:AvailabilityZone", "one"), instance, true},
		{onCondition("Deny", "StringEquals", "kms:ViaService", "s3.eu-west-1.amazonaws.com"), instance, true},
	} {
		text := testutil.MustGet(translate(c.statement))(t)
		testutil.Must(t, policy.CheckGrammar([]byte(text), true))
		decision := testutil.MustGet(policy.Parse([]byte(text), policy.Identity))(t).Evaluate(&policy.Request{
			Action: "ec2:CreateTags", Resource: c.resource, Context: map[string][]string{
				"aws:principalaccount": {"111122223333"}, "ec2:owner": {"111122223333"}, "ec2:vpc": {vpc},
				"aws:requestedregion": {"us-east-1"}, "ec2:availabilityzone": {"us-east-1a"},
				"ec2:instancetype": {"t3.micro"}, "kms:viaservice": {"s3.us-east-1.amazonaws.com"},
			},
		})
		if got := decision != policy.ImplicitDeny; got != c.matches {
			t.Errorf("%s became %s, which matches %s: %t, want %t", c.statement, text, c.resource, got, c.matches)
		}
	}
}

func TestTranslationFailsRatherThanLoseARestriction(t *testing.T) {
	for _, statement := range []string{
		onResource("Deny", "Resource", "ec2:::address/192.0.2.1-192.0.2.9"),
		onResource("Allow", "NotResource", "ec2:::securitygroup/web"),
		onResource("Deny", "NotResource", "ec2:::vmtype/m1.small"),
		onResource("Allow", "Resource", "ec2:::availabilityzone/one"),
		onCondition("Deny", "NumericGreaterThan", "ec2:KeepAlive", "60"),
		onCondition("Allow", "StringNotEquals", "ec2:TargetImage", "emi-1"),
		onCondition("Deny", "StringEquals", "ec2:Vpc", "arn:aws:ec2:::vpc/vpc-1"),
		strings.Replace(onCondition("Allow", "StringEquals", "aws:RequestedRegion", "eu-west-1"), "ec2:*", "*", 1),
	} {
		if text, err := translate(statement); !errors.Is(err, policy.ErrMalformed) {
			t.Errorf("%s became %s, %v; want an error", statement, text, err)
		}
	}
}

func TestARNsOfAWSWithEmptyFieldsNeedNoTranslation(t *testing.T) {
	for _, arn := range []string{
		"s3:::b/*", "ec2:*::image/*", "ec2:*", "iam::*:user/*", "iam::aws:policy/*", "route53:::hostedzone/*",
		"cloudwatch::*:dashboard/*", "ssm:*::parameter/aws/*",
	} {
		statement := onResource("Deny", "Resource", arn)
		if text, err := translate(statement); err != nil || !strings.Contains(text, statement) {
			t.Errorf("%s became %s, %v; want no change", statement, text, err)
		}
	}
}

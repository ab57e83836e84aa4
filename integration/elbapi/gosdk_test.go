//go:build system

package elbapi

import (
	"errors"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/acm"
	acmtypes "github.com/aws/aws-sdk-go-v2/service/acm/types"
	elb "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancing"
	elbtypes "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancing/types"
	elbv2 "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2"
	"github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func wantError[E error](t *testing.T, err error) {
	t.Helper()
	if want, ok := errors.AsType[E](err); !ok {
		t.Errorf("got the error %v, want a %T", err, want)
	}
}

// The test is in the system tier only so that "make test" need not compile three more SDKs.
func TestGoSDKReadsPagesAndTypedErrors(t *testing.T) {
	c, ctx := start(t).withBalancers(), t.Context()
	cfg := aws.Config{
		Region: c.Region, BaseEndpoint: &c.Endpoint,
		Credentials: credentials.NewStaticCredentialsProvider(c.AccessKey, c.SecretKey, ""),
	}
	v1, v2, certificates := elb.NewFromConfig(cfg), elbv2.NewFromConfig(cfg), acm.NewFromConfig(cfg)

	rule := &elbv2.CreateRuleInput{
		ListenerArn: new(c.vars["https"]), Priority: aws.Int32(10),
		Conditions: []types.RuleCondition{{Field: new("host-header"), Values: []string{"*.example.com"}}},
		Actions:    []types.Action{{Type: "forward", TargetGroupArn: new(c.vars["web"])}},
	}
	testutil.MustGet(v2.CreateRule(ctx, rule))(t)
	_, err := v2.CreateRule(ctx, rule)
	wantError[*types.PriorityInUseException](t, err)
	var got []string
	rules := elbv2.NewDescribeRulesPaginator(v2,
		&elbv2.DescribeRulesInput{ListenerArn: rule.ListenerArn, PageSize: aws.Int32(1)})
	for rules.HasMorePages() {
		got = append(got, *testutil.MustGet(rules.NextPage(ctx))(t).Rules[0].Priority)
	}
	balancers := elbv2.NewDescribeLoadBalancersPaginator(v2, &elbv2.DescribeLoadBalancersInput{PageSize: aws.Int32(1)})
	for balancers.HasMorePages() {
		got = append(got, *testutil.MustGet(balancers.NextPage(ctx))(t).LoadBalancers[0].LoadBalancerName)
	}
	classic := testutil.MustGet(v1.DescribeLoadBalancers(ctx, nil))(t).LoadBalancerDescriptions[0]
	got = append(got, *classic.HealthCheck.Target, *classic.ListenerDescriptions[0].Listener.Protocol)
	_, err = v1.DescribeInstanceHealth(ctx, &elb.DescribeInstanceHealthInput{LoadBalancerName: new("none")})
	wantError[*elbtypes.AccessPointNotFoundException](t, err)

	arn := testutil.MustGet(certificates.ImportCertificate(ctx, &acm.ImportCertificateInput{
		CertificateArn: new(c.vars["imported"]), Certificate: []byte(c.vars["cert2"]),
		PrivateKey: []byte(c.vars["key2"]), CertificateChain: []byte(c.vars["ca2"]),
	}))(t).CertificateArn
	detail := testutil.MustGet(certificates.DescribeCertificate(ctx,
		&acm.DescribeCertificateInput{CertificateArn: arn}))(t)
	got = append(got, *detail.Certificate.DomainName)
	_, err = certificates.DeleteCertificate(ctx, &acm.DeleteCertificateInput{CertificateArn: arn})
	wantError[*acmtypes.ResourceInUseException](t, err)

	if want := []string{"1", "10", "default", "app", "net", "TCP:80", "SSL", "localhost"}; !slices.Equal(got, want) {
		t.Errorf("the SDK has read %q, want %q", got, want)
	}
}

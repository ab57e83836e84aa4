package ec2api

import (
	"context"
	"encoding/json"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func sdkClient(t testing.TB, s *harness.Server, accessKey, secret string) *ec2.Client {
	t.Helper()
	cfg := testutil.MustGet(config.LoadDefaultConfig(t.Context(), config.WithRegion(s.Region),
		config.WithBaseEndpoint(s.Endpoint),
		config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(accessKey, secret, ""))))(t)
	return ec2.NewFromConfig(cfg)
}

func rootSDKClient(t testing.TB, s *harness.Server) *ec2.Client {
	return sdkClient(t, s, s.AccessKey, s.SecretKey)
}

func by(name string, values ...string) types.Filter {
	return types.Filter{Name: aws.String(name), Values: values}
}

// snapshot returns all network resources that the account sees, as text.
func snapshot(t testing.TB, c *ec2.Client) string {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	var b []byte
	add := func(v any) {
		text := testutil.MustGet(json.MarshalIndent(v, "", " "))(t)
		b = append(append(b, text...), '\n')
	}
	add(testutil.MustGet(c.DescribeVpcs(ctx, nil))(t).Vpcs)
	add(testutil.MustGet(c.DescribeSubnets(ctx, nil))(t).Subnets)
	add(testutil.MustGet(c.DescribeSecurityGroups(ctx, nil))(t).SecurityGroups)
	add(testutil.MustGet(c.DescribeSecurityGroupRules(ctx, nil))(t).SecurityGroupRules)
	add(testutil.MustGet(c.DescribeNetworkInterfaces(ctx, nil))(t).NetworkInterfaces)
	add(testutil.MustGet(c.DescribeInternetGateways(ctx, nil))(t).InternetGateways)
	add(testutil.MustGet(c.DescribeRouteTables(ctx, nil))(t).RouteTables)
	add(testutil.MustGet(c.DescribeNetworkAcls(ctx, nil))(t).NetworkAcls)
	add(testutil.MustGet(c.DescribeDhcpOptions(ctx, nil))(t).DhcpOptions)
	add(testutil.MustGet(c.DescribeAddresses(ctx, nil))(t).Addresses)
	return string(b)
}

func ids[T any](list []T, id func(T) *string) []string {
	out := []string{}
	for _, v := range list {
		out = append(out, aws.ToString(id(v)))
	}
	slices.Sort(out)
	return out
}

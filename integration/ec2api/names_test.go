package ec2api

import (
	"cmp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestPublicNameIsTheAddressUnlessThereIsADomain(t *testing.T) {
	for domain, name := range map[string]func(address string) string{
		"":            func(a string) string { return a },
		"off":         func(string) string { return "" },
		"example.org": func(a string) string { return "ec2-" + strings.ReplaceAll(a, ".", "-") + ".example.org" },
	} {
		t.Run(cmp.Or(domain, "default"), func(t *testing.T) {
			var args []string
			if domain != "" {
				args = []string{"--public-domain", domain}
			}
			c, ctx := root(startTest(t, args...)), t.Context()
			image := testutil.MustGet(c.DescribeImages(ctx, nil))(t).Images[0].ImageId
			testutil.MustGet(c.RunInstances(ctx, &ec2.RunInstancesInput{
				ImageId: image, MinCount: new(int32(1)), MaxCount: new(int32(1)),
			}))(t)
			testutil.Eventually(t, "the instance has a public address", func() bool {
				i := testutil.MustGet(c.DescribeInstances(ctx, nil))(t).Reservations[0].Instances[0]
				if i.PublicIpAddress != nil && *i.PublicDnsName != name(*i.PublicIpAddress) {
					t.Errorf("the public name is %q, want %q", *i.PublicDnsName, name(*i.PublicIpAddress))
				}
				return i.PublicIpAddress != nil
			})
		})
	}
}

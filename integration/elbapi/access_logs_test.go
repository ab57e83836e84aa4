package elbapi

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func TestRegionalAccountOfAWSStandsForTheServiceThatWritesLogs(t *testing.T) {
	c := start(t).withBalancers()
	s3 := wire.Target{Endpoint: c.Endpoint, Region: c.Region, Access: c.AccessKey, Secret: c.SecretKey}
	testutil.MustGet(s3.Do(&wire.Request{Method: "PUT", Path: "/logs"}))(t)
	statement := func(effect, principal string) string {
		return `{"Effect":"` + effect + `","Principal":{` + principal +
			`},"Action":"s3:PutObject","Resource":"arn:aws:s3:::logs/*"}`
	}
	const (
		regional = `"AWS":"arn:aws:iam::127311923021:root"`
		service  = `"Service":"logdelivery.elasticloadbalancing.amazonaws.com"`
		refused  = " ! InvalidConfigurationRequest Denied"
	)
	for _, tc := range []struct{ statements, want string }{
		{statement("Allow", `"AWS":"arn:aws:iam::111122223333:root"`), refused},
		{statement("Allow", service) + "," + statement("Deny", regional), refused},
		{statement("Allow", regional), ""},
	} {
		if reply := testutil.MustGet(s3.Do(&wire.Request{
			Method: "PUT", Path: "/logs", Query: "policy", Body: []byte(`{"Statement":[` + tc.statements + `]}`),
		}))(t); reply.Status >= 300 {
			t.Fatalf("the bucket refuses %s: %s", tc.statements, reply.Body)
		}
		c.run(`v2 ModifyLoadBalancerAttributes LoadBalancerArn=$alb Attributes#1.Key=access_logs.s3.enabled \
			Attributes#1.Value=true Attributes#2.Key=access_logs.s3.bucket Attributes#2.Value=logs` + tc.want)
	}
}

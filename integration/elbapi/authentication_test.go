package elbapi

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func TestAuthenticationTrustStoresAndChainedBalancers(t *testing.T) {
	c := start(t).withBalancers()
	s3 := wire.Target{Endpoint: c.Endpoint, Region: c.Region, Access: c.AccessKey, Secret: c.SecretKey}
	testutil.MustGet(s3.Do(&wire.Request{Method: "PUT", Path: "/pki"}))(t)
	testutil.MustGet(s3.Do(&wire.Request{Method: "PUT", Path: "/pki/ca", Body: []byte(c.vars["ca"])}))(t)
	const create = "v2 CreateTrustStore Name=t CaCertificatesBundleS3Bucket=pki CaCertificatesBundleS3Key=ca"
	c.user("u", `{"Effect":"Allow","Action":"elasticloadbalancing:*","Resource":"*"}`).
		run(create + " ! CaCertificatesBundleNotFound")
	c.run(create + ` Tags#1.Key=team -> trust TrustStoreArn
		v2 DescribeTags ResourceArns#1=$trust => team
		v2 ModifyListener ListenerArn=$https MutualAuthentication.Mode=verify MutualAuthentication.TrustStoreArn=$trust
		v2 DescribeTrustStoreAssociations TrustStoreArn=$trust => $https
		v2 AddTrustStoreRevocations TrustStoreArn=$trust RevocationContents#1.S3Bucket=pki \
			RevocationContents#1.S3Key=ca ! InvalidRevocationContent
		v2 RemoveTrustStoreRevocations TrustStoreArn=$trust RevocationIds#1=1 ! RevocationIdNotFound
		v2 DeleteTrustStore TrustStoreArn=$trust ! TrustStoreInUse
		v2 ModifyListener ListenerArn=$https MutualAuthentication.Mode=off
		v2 DeleteTrustStore TrustStoreArn=$trust
		v2 CreateTargetGroup Name=chain Protocol=TCP Port=443 VpcId=$vpc TargetType=alb -> chain TargetGroupArn
		v2 RegisterTargets TargetGroupArn=$chain Targets#1.Id=$nlb ! InvalidTarget
		v2 RegisterTargets TargetGroupArn=$chain Targets#1.Id=$alb
		v2 CreateTargetGroup Name=tcp Protocol=TCP Port=443 VpcId=$vpc -> second TargetGroupArn`)
	const group = " DefaultActions#1.ForwardConfig.TargetGroups#"
	const weighted = "v2 ModifyListener ListenerArn=$tcp DefaultActions#1.Type=forward" + group +
		"1.TargetGroupArn=$chain" + group + "2.TargetGroupArn="
	c.run(weighted + "$ips ! InvalidConfigurationRequest")
	c.run(weighted + "$second\nv2 DescribeTargetHealth TargetGroupArn=$chain ~> >healthy<")
	oidc := strings.NewReplacer("@", "Actions#1.AuthenticateOidcConfig.").Replace
	c.each(oidc(`v2 ModifyRule RuleArn=$rule Actions#2.Type=forward Actions#2.TargetGroupArn=$web \
		Actions#1.Type=authenticate-oidc @Issuer=https://i @AuthorizationEndpoint=https://i @ClientId=c \
		@UserInfoEndpoint=https://i @AuthenticationRequestExtraParams.entry.1.key=prompt \
		@AuthenticationRequestExtraParams.entry.1.value=login`),
		oidc(`@TokenEndpoint=http://i @ClientSecret=hidden ! ValidationError HTTPS
		@TokenEndpoint=https://i @ClientSecret=hidden => openid login ^hidden
		@TokenEndpoint=https://i @UseExistingClientSecret=true
		@TokenEndpoint=https://eve @UseExistingClientSecret=true ! ValidationError`))
}

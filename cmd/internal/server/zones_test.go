package server_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	resolver "github.com/aureole-cloud/aureole/netfw/dns"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func (r *resident) route53(path, action, members string, args ...any) tenant.Body {
	return r.must(tenant.REST("route53", "POST", "/2013-04-01"+path,
		fmt.Appendf(nil, "<%sRequest>%s</%[1]sRequest>", action, fmt.Sprintf(members, args...))))
}

func vpcMember(id string) string {
	return "<VPC><VPCRegion>us-east-1</VPCRegion><VPCId>" + id + "</VPCId></VPC>"
}

// createZone returns the path of a new zone.
func (r *resident) createZone(name, vpc string) string {
	return r.route53("/hostedzone", "CreateHostedZone", "<Name>%s</Name><CallerReference>%[1]s</CallerReference>%s",
		name, vpc).Text("Id")
}

func (r *resident) createFailingCheck() string {
	return r.route53("/healthcheck", "CreateHealthCheck", "<CallerReference>r</CallerReference><HealthCheckConfig>"+
		"<Type>CALCULATED</Type><Disabled>true</Disabled><Inverted>true</Inverted></HealthCheckConfig>").Text("Id")
}

func (r *resident) useZones() {
	r.route53("/delegationset", "CreateReusableDelegationSet", "<CallerReference>r</CallerReference>")
	for _, path := range []string{r.createZone("shop.test", ""), "/healthcheck/" + r.createFailingCheck()} {
		r.route53("/tags"+path, "ChangeTagsForResource", "<AddTags><Tag><Key>team</Key><Value>blue</Value></Tag></AddTags>")
	}
}

func (r *resident) useSecrets() {
	r.must(tenant.JSON("secretsmanager", "secretsmanager.CreateSecret",
		`{"Name":"a","SecretString":"v","ClientRequestToken":"%032d","Tags":[{"Key":"team","Value":"blue"}]}`, 1))
	r.must(tenant.JSON("secretsmanager", "secretsmanager.CreateSecret", `{"Name":"b"}`))
	r.must(tenant.JSON("secretsmanager", "secretsmanager.DeleteSecret", `{"SecretId":"b"}`))
}

func TestHostResolvesOnlyThePrivateZonesOfItsVPCs(t *testing.T) {
	h := newHostile(t, "127.0.7.53", "127.0.7.54")
	bob := h.bob
	await := func(change tenant.Body) {
		testutil.Eventually(t, "the change is in force", func() bool {
			get := tenant.REST("route53", "GET", "/2013-04-01"+change.Text("Id"), nil)
			return bob.must(get).Text("Status") == "INSYNC"
		})
	}
	want := func(node *cloud, vpc, text string) {
		t.Helper()
		m, err := node.Hosted()(t.Context(), "db.shop.test.", dns.TypeA,
			resolver.Client{Network: vpc, Account: bob.Account}, nil)
		if err != nil || !strings.Contains(m.String(), text) {
			t.Errorf("the response in %q is %v, %v; want %s", vpc, m, err, text)
		}
	}
	idle := bob.ec2Text("vpcId", "CreateVpc", "CidrBlock=10.9.0.0/16")
	others := []string{
		h.alice.createZone("shop.test", vpcMember(h.foreign.VPC)), bob.createZone("idle.test", vpcMember(idle)),
		bob.createZone("public.test", ""),
	}
	bob.useSecrets()
	zone := bob.createZone("shop.test", vpcMember(h.own.VPC))
	put := func(role, address, check string) {
		await(bob.route53(zone+"/rrset", "ChangeResourceRecordSets", "<ChangeBatch><Changes><Change><Action>UPSERT"+
			"</Action><ResourceRecordSet><Name>db.shop.test</Name><Type>A</Type><TTL>1</TTL><Failover>%s</Failover>"+
			"<SetIdentifier>%[1]s</SetIdentifier><ResourceRecords><ResourceRecord><Value>%s</Value></ResourceRecord>"+
			"</ResourceRecords><HealthCheckId>%s</HealthCheckId></ResourceRecordSet></Change></Changes></ChangeBatch>",
			role, address, check))
	}
	put("PRIMARY", "10.0.0.1", bob.createFailingCheck())
	for _, address := range []string{"10.0.0.2", "10.0.0.3"} {
		put("SECONDARY", address, "")
		want(h.host, h.own.VPC, address)
		want(h.server, h.own.VPC, address)
	}
	want(h.server, idle, "<nil>")
	want(h.server, "", "<nil>")

	it := testutil.MustGet(kv.ShareOf(h.store).View(t.Context()))(t).Scan(kv.ScanOptions{})
	for ok := it.First(); ok; ok = it.Next() {
		row := string(it.Key()) + string(it.Value())
		if strings.HasPrefix(row, "secret.") ||
			slices.ContainsFunc(others, func(z string) bool { return strings.Contains(row, filepath.Base(z)) }) {
			t.Errorf("the host has the row %q", row)
		}
	}
	bob.route53(zone+"/associatevpc", "AssociateVPCWithHostedZone", "%s", vpcMember(idle))
	await(bob.route53(zone+"/disassociatevpc", "DisassociateVPCFromHostedZone", "%s", vpcMember(h.own.VPC)))
	want(h.host, h.own.VPC, "<nil>")
	await(bob.route53(zone+"/associatevpc", "AssociateVPCWithHostedZone", "%s", vpcMember(h.own.VPC)))
	h.server.close()
	want(h.host, h.own.VPC, "10.0.0.3")
}

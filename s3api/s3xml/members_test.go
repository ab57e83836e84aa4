package s3xml_test

import (
	"encoding/json"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

func TestMembersHasTheElementsWithoutPadding(t *testing.T) {
	const want = `{"A":{"B":["1","2",{"C":"3"}],"D":""}}`
	for _, document := range []string{
		`<A><B>1</B><B>2</B><B><C>3</C></B><D/></A>`,
		`padding<!-- padding --><A xmlns="padding"> <B>&#00049;</B><B>2<!-- padding --></B><B><C>3</C></B><D/></A>`,
		`<?xml version="1.0" encoding="US-ASCII"?><A><B>1</B><B>2</B><B><C>3</C></B><D/><`,
	} {
		if got := testutil.MustGet(json.Marshal(s3xml.Members([]byte(document))))(t); string(got) != want {
			t.Errorf("Members(%s) = %s, want %s", document, got, want)
		}
	}
}

func TestMembersHasTheTypeOfAGrantee(t *testing.T) {
	const document = `<Grantee xmlns:a="u" a:type="Group"><ID>i</ID><URI>u</URI></Grantee>`
	const want = `{"Grantee":{"ID":"i","URI":"u","xsi:type":"Group"}}`
	if got := testutil.MustGet(json.Marshal(s3xml.Members([]byte(document))))(t); string(got) != want {
		t.Errorf("Members(%s) = %s, want %s", document, got, want)
	}
}

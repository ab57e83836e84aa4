package iam

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The server parses these documents only when they are used, so nothing else would notice a faulty one.
func TestBuiltInPoliciesAreValid(t *testing.T) {
	ids := map[string]bool{}
	for name, p := range awsPolicies() {
		_, err := parseStored(name, []byte(p.builtIn.text), policy.Identity)
		if grammar := policy.CheckGrammar([]byte(p.builtIn.text), true); err != nil || grammar != nil || ids[p.ID] {
			t.Errorf("%s with the ID %s: got %v and %v, want a valid document and a new ID", name, p.ID, err, grammar)
		}
		ids[p.ID] = true
	}
	for service, role := range linkedRoles {
		if p := awsPolicies()[role.policy]; p == nil || p.Path != linkedPath {
			t.Errorf("the policy %s of %s is missing", role.policy, service)
		}
	}
}

func TestStoredPoliciesThatTheGrammarRefusesKeepTheirMeaning(t *testing.T) {
	const old = `{"statement":[{"Sid":"a b","Effect":"Allow","Action":"*","Resource":["*books","arn:aws:*:::maps"]},
		{"Effect":"Deny","Action":"*","Resource":["arn:aws:s3::books","arn:aws:iam::*:users"]}]}`
	if policy.CheckGrammar([]byte(old), false) == nil {
		t.Fatal("the grammar takes the document, want a refusal")
	}
	d, h := newDirectory(nil), Holder{KindGroup, "111111111111", "staff"}
	arn := KindPolicy.ARN(h.Account, "/", "old")
	testutil.Must(t, d.put([]byte("iam.m"+h.Account+"old"),
		schema.Encode(&managedRecord{Default: 1, Versions: []versionRecord{{Number: 1, Document: []byte(old)}}}), 1))
	testutil.Must(t, d.put(policyRow(h, arn), schema.Encode(new(policyRecord)), 1))
	testutil.Must(t, d.put(policyRow(h, "inline"), schema.Encode(&policyRecord{Document: []byte(old)}), 1))
	d.compile()
	for i := range 2 {
		for bucket := range strings.FieldsSeq("books maps") {
			if d.docs[h][i].Evaluate(&policy.Request{Action: "s3:ListBucket", Resource: "arn:aws:s3:::" + bucket}) !=
				policy.Allowed {
				t.Errorf("%s does not allow the bucket %s, want it allowed", d.docs[h][i].Name, bucket)
			}
		}
	}
}

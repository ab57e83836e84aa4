package miniodrives

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/minio"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestUnreadableFileNeverLiftsADeny(t *testing.T) {
	files := map[string]string{
		"format.json":                   `{}`,
		"users/alice/identity.json":     `{"credentials":{"secretKey":"alice-secret"}}`,
		"policydb/users/alice.json":     `{"policy":"readwrite"}`,
		"groups/limited/members.json":   `{"members":["alice"]}`,
		"policydb/groups/limited.json":  `{"policy":"readonly"}`,
		"policies/readonly/policy.json": `{"Statement":[{"Effect":"Deny","Action":"s3:PutObject","Resource":"*"}]}`,
	}
	for lost := range files {
		all := export{}
		for name, document := range files {
			if name != lost {
				testutil.Must(t, all.add(name, []byte(document)))
			}
		}
		all.addUnreadable(lost)
		got := minio.Identities(migrate.NewRun(migrate.Options{}), all.files(), "", "")
		// The migration skips a user who lacks a policy.
		usable := len(got.Users) == 1 && !slices.ContainsFunc(append(got.Groups["limited"], got.Users[0].Policies...),
			func(policy string) bool { return got.Policies[policy] == "" })
		if want := lost == "format.json"; usable != want {
			t.Errorf("without %s the user comes along: %t, want %t", lost, usable, want)
		}
	}
}

func FuzzIAMFile(f *testing.F) {
	f.Add("users/a/identity.json", `{"credentials":{"secretKey":"s","status":"off"}}`)
	f.Add("service-accounts/a/identity.json", `{"credentials":{"sessionToken":"e30.eyJzZXNzaW9uUG9saWN5IjoiZTMwPSJ9.x"}}`)
	f.Add("policies/p/policy.json", `{"Policy":{"Statement":[]}}`)
	f.Add("policydb/groups/g.json", `{"policy":"a,b"}`)
	f.Fuzz(func(t *testing.T, name, document string) {
		all := export{}
		if err := all.add(name, []byte(document)); err != nil && len(all) > 0 {
			t.Errorf("a refused file has left %v", all)
		}
		if _, err := json.Marshal(all); err != nil {
			t.Errorf("one file has spoiled the export: %v", err)
		}
	})
}

package iam

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/aureole-cloud/aureole/core/iam/policy"
)

// awsAccount stands for an account in the ARNs of AWS's managed policies.
const awsAccount = "aws"

// For the services that this server has, the documents have the same meaning as AWS's. Statements about other services
// are omitted, because every request of a user would have to be compared with them.
//
//go:embed awspolicies.json
var awsPoliciesJSON []byte

// awsPolicies returns the managed policies of AWS, which every account has. Nobody may change them.
var awsPolicies = sync.OnceValue(func() (policies []*managedRecord) {
	var all []struct {
		Name, Path, ID, Description string
		Version                     int
		Document                    json.RawMessage
	}
	if err := json.Unmarshal(awsPoliciesJSON, &all); err != nil {
		panic(fmt.Sprintf("iam: AWS's policies: %v", err)) // the file is part of the program
	}
	const since = 1423161600 // 2015-02-05, when AWS created most of them
	for _, p := range all {
		doc, err := policy.Parse(p.Document, policy.Identity)
		if err != nil {
			panic(fmt.Sprintf("iam: AWS's policy %s: %v", p.Name, err))
		}
		doc.Name = KindPolicy.ARN(awsAccount, p.Path, p.Name)
		policies = append(policies, &managedRecord{
			entityRecord: entityRecord{
				kind: KindPolicy, arn: doc.Name, doc: doc, Account: awsAccount, Name: p.Name, Path: cmp.Or(p.Path, "/"),
				ID: p.ID, Created: since,
			},
			Description: p.Description, Default: p.Version,
			Versions: []versionRecord{{Number: p.Version, Document: p.Document, Created: since}},
		})
	}
	return policies
})

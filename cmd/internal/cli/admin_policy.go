package cli

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// adminPolicy returns the command for AWS's managed policies, which IAM's API cannot create.
func (p *program) adminPolicy() *cobra.Command {
	var description string
	put := p.call("put NAME FILE", "Add or replace an AWS managed policy for all accounts", 2, "NAME FILE",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			document, err := p.readPolicy(a[1])
			if err != nil {
				return nil, err
			}
			return nil, cl.PutPolicy(ctx, adminapi.Policy{ARN: a[0], Description: description, Document: document})
		})
	put.Long = `Add an AWS managed policy for all accounts, or replace its document.

NAME is the policy's ARN, or the part after arn:aws:iam::aws:policy/, such as
service-role/AWSGlueServiceRole. FILE contains the policy document; use - for standard input. The change
takes effect immediately on all nodes.`
	put.Flags().StringVar(&description, "description", "", "`text` that get-policy shows")
	return parent("policy", "Add missing AWS managed policies, and check stored policies", put,
		p.call("check", "List policies in any account whose condition keys or ARNs can never match", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.CheckPolicies(ctx) }),
		p.call("list", "List the added policies", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ListPolicies(ctx) }),
		p.call("delete NAME", "Delete an added policy, restoring any built-in policy that it replaced", 1, "NAME",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return nil, cl.DeletePolicy(ctx, a[0])
			}))
}

// readPolicy returns the text of a file, or of standard input for the name "-".
func (p *program) readPolicy(name string) (string, error) {
	in := p.in
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return "", err
		}
		defer f.Close()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, iam.MaxPolicyBytes+1))
	if len(text) > iam.MaxPolicyBytes {
		return "", fmt.Errorf("the document has more than %d bytes: remove its white space, or the actions of "+
			"services that this server lacks", iam.MaxPolicyBytes)
	}
	return string(text), err
}

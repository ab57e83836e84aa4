package logs

import (
	"context"
	"iter"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/logs/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
)

func (c *call) encodePolicy(p loggroup.Policy) model.ResourcePolicy {
	out := model.ResourcePolicy{
		PolicyName: opt.NonZero(p.Name), PolicyDocument: &p.Text, LastUpdatedTime: &p.Updated,
		PolicyScope: new("ACCOUNT"),
	}
	if p.Group != "" {
		out.PolicyScope, out.ResourceArn = new("RESOURCE"), new(c.ARN(c.tx.Account, p.Group))
		out.RevisionId = new(strconv.Itoa(p.Revision))
	}
	return out
}

func putResourcePolicy(
	ctx context.Context, c call, in *model.PutResourcePolicyRequest,
) (*model.PutResourcePolicyResponse, error) {
	p := loggroup.Policy{Name: opt.Value(in.PolicyName), Group: c.g.Name, Text: in.PolicyDocument}
	err := c.PutPolicy(ctx, c.tx, &p, in.ExpectedRevisionId)
	out := c.encodePolicy(p)
	return &model.PutResourcePolicyResponse{ResourcePolicy: &out, RevisionId: out.RevisionId}, err
}

func deleteResourcePolicy(_ context.Context, c call, in *model.DeleteResourcePolicyRequest) (none, error) {
	p := loggroup.Policy{Name: opt.Value(in.PolicyName), Group: c.g.Name}
	return none{}, p.Delete(c.tx, in.ExpectedRevisionId)
}

func describeResourcePolicies(
	_ context.Context, c call, in *model.DescribeResourcePoliciesRequest,
) (*model.DescribeResourcePoliciesResponse, error) {
	page, next, err := c.policies(in)
	list := append([]model.ResourcePolicy{}, opt.Map(page, c.encodePolicy)...)
	return &model.DescribeResourcePoliciesResponse{ResourcePolicies: list, NextToken: next}, err
}

func (c *call) policies(in *model.DescribeResourcePoliciesRequest) ([]loggroup.Policy, *string, error) {
	type row = []loggroup.Policy
	// c.g has no name if the request names no log group; then list the policies of all groups.
	if in.PolicyScope == "RESOURCE" && c.g.Name == "" {
		page, next, err := pageOf(in.NextToken, in.Limit, func(after string) iter.Seq2[table.Row[row], error] {
			return loggroup.GroupPolicies(c.tx, after)
		}, func(*row) bool { return true })
		return slices.Concat(opt.Map(page, opt.Value[row])...), next, err
	}
	all, err := loggroup.Policies(c.tx, c.g.Name)
	if err != nil {
		return nil, nil, err
	}
	position := func(p loggroup.Policy) string { return p.Group + p.Name }
	return awshttp.Page(all, position, in.NextToken, opt.Or(in.Limit, 50), errToken)
}

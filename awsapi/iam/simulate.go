package iam

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Limits of a simulation, which bound its time.
const (
	maxSimulated       = 1000      // actions times resources
	maxSimulatedInputs = 128 << 10 // bytes of policies and of values in the context
	maxMatched         = 32        // statements in a result
)

func (s *server) simulatePrincipalPolicy(
	ctx context.Context, c *call, in *model.SimulatePrincipalPolicyRequest,
) (*model.SimulatePolicyResponse, error) {
	// The principal is passed in c.target, which authorization resolved from PolicySourceArn.
	return s.simulateCustomPolicy(ctx, c, &model.SimulateCustomPolicyRequest{
		PolicyInputList: in.PolicyInputList, PermissionsBoundaryPolicyInputList: in.PermissionsBoundaryPolicyInputList,
		ActionNames: in.ActionNames, ResourceArns: in.ResourceArns, ResourcePolicy: in.ResourcePolicy,
		ResourceOwner: in.ResourceOwner, CallerArn: in.CallerArn, ContextEntries: in.ContextEntries,
	})
}

// simulateCustomPolicy returns one result for each action and resource.
func (s *server) simulateCustomPolicy(
	ctx context.Context, c *call, in *model.SimulateCustomPolicyRequest,
) (*model.SimulatePolicyResponse, error) {
	ask, err := decodeSimulation(c, in)
	if err != nil {
		return nil, err
	}
	sim, err := s.iam.Simulator(ctx, ask)
	if err != nil {
		return nil, err
	}
	resources := in.ResourceArns
	if resources == nil {
		resources = []string{"*"}
	}
	// Paginate over indexes of (action, resource) pairs, so that only this page is evaluated.
	var pairs []int
	for i := range len(in.ActionNames) * len(resources) {
		pairs = append(pairs, i)
	}
	out := &model.SimulatePolicyResponse{EvaluationResults: []model.EvaluationResult{}}
	pairs, out.IsTruncated, out.Marker = page(c, pairs, func(i int) string { return fmt.Sprintf("%06d", i) }, same)
	for _, i := range pairs {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		action, arn := in.ActionNames[i/len(resources)], resources[i%len(resources)]
		result, err := sim.Decide(action, arn)
		if err != nil {
			return nil, err
		}
		out.EvaluationResults = append(out.EvaluationResults, encodeSimulated(action, arn, result))
	}
	return out, nil
}

func decodeSimulation(c *call, in *model.SimulateCustomPolicyRequest) (iam.Simulation, error) {
	owner, _ := iam.SplitARN(val(in.ResourceOwner))
	ask := iam.Simulation{
		Account: c.Account(), Source: c.target, Policies: in.PolicyInputList,
		Boundary: cmp.Or(in.PermissionsBoundaryPolicyInputList...), ResourcePolicy: val(in.ResourcePolicy),
		ResourceOwner: owner, CallerARN: val(in.CallerArn), Context: map[string][]string{},
		Budget: c.Who.Budget,
	}
	size := len(strings.Join(in.PolicyInputList, ""))
	for _, e := range in.ContextEntries {
		if e.ContextKeyName == nil || len(e.ContextKeyValues) > 1 && !strings.HasSuffix(val(e.ContextKeyType), "List") {
			return ask, invalidInput("A context entry needs a name, and a list type if it has several values.")
		}
		ask.Context[strings.ToLower(*e.ContextKeyName)] = e.ContextKeyValues
		size += len(strings.Join(e.ContextKeyValues, " "))
	}
	switch {
	case len(in.PermissionsBoundaryPolicyInputList) > 1:
		return ask, invalidInput("Only one permissions boundary can be simulated.")
	case in.ResourceOwner != nil && owner == "":
		return ask, invalidInput("ResourceOwner is not the ARN of an account.")
	case len(in.ActionNames)*max(len(in.ResourceArns), 1) > maxSimulated || size > maxSimulatedInputs:
		return ask, invalidInput(
			"A simulation has at most %d pairs of action and resource, and %d bytes of policies and context.",
			maxSimulated, maxSimulatedInputs)
	}
	return ask, nil
}

func encodeSimulated(action, arn string, r iam.Simulated) model.EvaluationResult {
	decision := [...]string{
		policy.ImplicitDeny: "implicitDeny", policy.Allowed: "allowed", policy.ExplicitDeny: "explicitDeny",
	}[r.Decision]
	out := model.EvaluationResult{
		EvalActionName: &action, EvalResourceName: &arn, EvalDecision: &decision,
		MissingContextValues: opt.Map(r.Missing[:min(len(r.Missing), maxMatched)], same),
		MatchedStatements:    opt.Map(r.Statements[:min(len(r.Statements), maxMatched)], encodeStatement),
	}
	if r.ByBoundary != nil {
		out.PermissionsBoundaryDecisionDetail = &model.PermissionsBoundaryDecisionDetail{
			AllowedByPermissionsBoundary: r.ByBoundary,
		}
	}
	if arn != "*" {
		out.ResourceSpecificResults = []model.ResourceSpecificResult{{
			EvalResourceName: &arn, EvalResourceDecision: &decision, MatchedStatements: out.MatchedStatements,
			MissingContextValues:              out.MissingContextValues,
			PermissionsBoundaryDecisionDetail: out.PermissionsBoundaryDecisionDetail,
		}}
	}
	return out
}

func encodeStatement(m policy.Match) model.Statement {
	source := "IAM Policy" // what AWS returns, although its API model specifies other values
	if m.Type == policy.ResourceBased {
		source = "Resource Policy"
	}
	return model.Statement{
		SourcePolicyId: encodeAttached(m.Policy).PolicyName, SourcePolicyType: &source,
		StartPosition: &model.Position{Line: &m.Start.Line, Column: &m.Start.Column},
		EndPosition:   &model.Position{Line: &m.End.Line, Column: &m.End.Column},
	}
}

func (s *server) getContextKeysForPrincipalPolicy(
	ctx context.Context, c *call, in *model.GetContextKeysForPrincipalPolicyRequest,
) (*model.GetContextKeysForPolicyResponse, error) {
	return s.getContextKeysForCustomPolicy(ctx, c,
		&model.GetContextKeysForCustomPolicyRequest{PolicyInputList: in.PolicyInputList})
}

func (s *server) getContextKeysForCustomPolicy(
	ctx context.Context, c *call, in *model.GetContextKeysForCustomPolicyRequest,
) (*model.GetContextKeysForPolicyResponse, error) {
	sim, err := s.iam.Simulator(ctx,
		iam.Simulation{Account: c.Account(), Source: c.target, Policies: in.PolicyInputList})
	if err != nil {
		return nil, err
	}
	keys := []string{}
	for _, doc := range sim.Documents.Identity {
		for _, st := range doc.Statements {
			keys = append(keys, st.ConditionKeys()...)
		}
	}
	slices.Sort(keys)
	return &model.GetContextKeysForPolicyResponse{ContextKeyNames: slices.Compact(keys)}, nil
}

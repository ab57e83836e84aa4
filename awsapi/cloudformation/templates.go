package cloudformation

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/cloudformation/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

func getTemplate(ctx context.Context, c *call, in *model.GetTemplateInput) (*model.GetTemplateOutput, error) {
	// Without a change set the ID is empty, which selects the stack's current version.
	v, err := c.stacks.VersionWithBody(ctx, c.stack, opt.Value(c.changeSet).ID)
	if err != nil {
		return nil, err
	}
	body := v.Body.Original
	if opt.Value(in.TemplateStage) != "Original" {
		body = cmp.Or(v.Body.Processed, body)
	}
	return &model.GetTemplateOutput{TemplateBody: &body, StagesAvailable: []string{"Original", "Processed"}}, nil
}

// requestedTemplate parses the named stack's template or, if there is no stack, the template in the request.
func (c *call) requestedTemplate(ctx context.Context) (*template.Template, error) {
	if c.stack != nil {
		v, err := c.stacks.VersionWithBody(ctx, c.stack, "")
		if err != nil || v.Body.Original == "" {
			return nil, cmp.Or(err, template.Invalid("GetTemplateSummary cannot be called on REVIEW_IN_PROGRESS stacks."))
		}
		return template.Parse(v.Body.Original, v.Dialect)
	}
	body, err := c.templateBody(ctx)
	if err != nil {
		return nil, err
	}
	t, err := template.Parse(body, template.YAML11)
	if err != nil {
		return nil, err
	}
	// A template with transforms can be checked only after they are expanded.
	if transforms, _ := t.Transforms(); len(transforms) > 0 {
		return t, nil
	}
	return t, t.Check()
}

func getTemplateSummary(
	ctx context.Context, c *call, in *model.GetTemplateSummaryInput,
) (*model.GetTemplateSummaryOutput, error) {
	t, err := c.requestedTemplate(ctx)
	if err != nil {
		return nil, err
	}
	out := c.summarize(t)
	if opt.Value(opt.Value(in.TemplateSummaryConfig).TreatUnrecognizedResourceTypesAsWarnings) {
		unknown := slices.DeleteFunc(slices.Clone(out.ResourceTypes),
			func(name string) bool { return c.Type(name) != nil })
		out.Warnings = &model.Warnings{UnrecognizedResourceTypes: unknown}
	}
	return out, nil
}

func (c *call) summarize(t *template.Template) *model.GetTemplateSummaryOutput {
	out := &model.GetTemplateSummaryOutput{
		Description: optionalText(t.Root["Description"]), Metadata: optionalText(t.Root["Metadata"]),
		Version: new("2010-09-09"),
	}
	out.Parameters = opt.Map(template.Names(t.Section("Parameters")), func(name string) model.ParameterDeclaration {
		p, constraints := t.Parameter(name), &model.ParameterConstraints{}
		if allowed := p["AllowedValues"]; allowed != nil {
			constraints.AllowedValues = opt.Map(template.List(allowed), template.Text)
		}
		return model.ParameterDeclaration{
			ParameterKey: &name, DefaultValue: optionalText(p["Default"]), ParameterType: optionalText(p["Type"]),
			NoEcho: new(p.NoEcho()), Description: optionalText(p["Description"]), ParameterConstraints: constraints,
		}
	})
	if needed, types := c.stacks.Capability(t); needed != "" {
		out.Capabilities = []string{needed}
		out.CapabilitiesReason = new("The following resource(s) require capabilities: [" + strings.Join(types, ", ") +
			"]")
	}
	if out.DeclaredTransforms, _ = t.Transforms(); slices.Contains(out.DeclaredTransforms,
		template.LanguageExtensions) {
		out.Capabilities = append(out.Capabilities, stack.CapabilityAutoExpand)
	}
	byType := map[string][]string{}
	for _, name := range template.Names(t.Section("Resources")) {
		if kind := t.TypeOf(name); kind != "" {
			out.ResourceTypes, byType[kind] = append(out.ResourceTypes, kind), append(byType[kind], name)
		}
	}
	for _, name := range template.Names(byType) {
		// Only types that support import have Identify.
		if kind := c.Type(name); kind != nil && kind.Identify != nil {
			out.ResourceIdentifierSummaries = append(out.ResourceIdentifierSummaries, model.ResourceIdentifierSummary{
				ResourceType: &name, LogicalResourceIds: byType[name], ResourceIdentifiers: kind.Identifier,
			})
		}
	}
	return out
}

func optionalText(v any) *string {
	if v == nil {
		return nil
	}
	return new(template.Text(v))
}

// validateTemplate runs the checks that do not depend on parameter values.
func validateTemplate(
	ctx context.Context, c *call, _ *model.ValidateTemplateInput,
) (*model.ValidateTemplateOutput, error) {
	t, err := c.requestedTemplate(ctx)
	if err != nil {
		return nil, err
	}
	transforms, problems := t.Transforms()
	if len(transforms) == 0 {
		problems = t.UnknownFunctions()
	}
	if err := t.Refuse(append(problems, c.stacks.UnknownTypes(t)...)); err != nil {
		return nil, err
	}
	s := c.summarize(t)
	return &model.ValidateTemplateOutput{
		Description: s.Description, Capabilities: s.Capabilities, CapabilitiesReason: s.CapabilitiesReason,
		DeclaredTransforms: s.DeclaredTransforms,
		Parameters: opt.Map(s.Parameters, func(p model.ParameterDeclaration) model.TemplateParameter {
			return model.TemplateParameter{
				ParameterKey: p.ParameterKey, DefaultValue: p.DefaultValue, NoEcho: p.NoEcho,
				Description: p.Description,
			}
		}),
	}, nil
}

package ssm

import (
	"context"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/ssm/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/parameter"
)

// hasPolicies reports whether the Policies field contains any policy. Clients remove policies with an empty list or
// object.
func hasPolicies(text string) bool { return strings.Trim(text, "[]{} \t\r\n") != "" }

func (s *service) findPut(_ context.Context, r *awsjson.Request, in *model.PutParameterRequest) (call, error) {
	keys := tags.OfRequest(decodeTags(in.Tags))
	keys["ssm:overwrite"] = []string{strconv.FormatBool(opt.Value(in.Overwrite))}
	keys["ssm:policies"] = []string{strconv.FormatBool(hasPolicies(in.Policies))}
	c, err := s.find(r, in.Name, keys)
	if err == nil && len(in.Tags) > 0 {
		r.Require(s.parameters.Permission(r.Who.AccountID, "ssm:AddTagsToResource", c.name, c.parameter, keys))
	}
	return c, err
}

func (s *service) putParameter(
	ctx context.Context, c call, in *model.PutParameterRequest,
) (*model.PutParameterResult, error) {
	switch overwrite := opt.Value(in.Overwrite); {
	case strings.Contains(in.Name, ":"):
		return nil, parameter.Invalid("Name must be the name of a parameter, without a colon, and not its ARN.")
	case hasPolicies(in.Policies):
		return nil, errs.New(errs.Invalid, "InvalidPolicyTypeException", "This server has no parameter policies.")
	case overwrite && len(in.Tags) > 0:
		return nil, parameter.Invalid("Invalid request: tags and overwrite can't be used together. To create a " +
			"parameter with tags, please remove overwrite flag. To update tags for an existing parameter, please use " +
			"AddTagsToResource or RemoveTagsFromResource.")
	case !overwrite && c.parameter != nil:
		return nil, errs.New(errs.Exists, "ParameterAlreadyExists", "The parameter already exists. To overwrite this "+
			"value, set the overwrite option in the request to true.")
	}
	v, err := s.parameters.Put(ctx, c.Tx, c.Who, c.parameter, parameter.Change{
		Name: c.name, Value: *in.Value, Type: in.Type, DataType: opt.Value(in.DataType), Tier: in.Tier, KeyID: in.KeyId,
		Description: in.Description, AllowedPattern: in.AllowedPattern, Tags: decodeTags(in.Tags),
	})
	if err != nil {
		return nil, err
	}
	if v.DataType == parameter.ImageType {
		if err := s.checkImage(ctx, c.Who.AccountID, *in.Value); err != nil {
			return nil, err
		}
	}
	return &model.PutParameterResult{Version: &v.Number, Tier: &v.Tier}, nil
}

// checkImage verifies that id is an image that the account can use. AWS accepts an invalid value and silently drops it
// later; this server rejects it at once.
func (s *service) checkImage(ctx context.Context, account, id string) error {
	if ids.Check(ids.Image, id) == nil {
		if _, err := s.images.Image(ctx, account, id); errs.KindOf(err) != errs.NotFound || err == nil {
			return err
		}
	}
	return parameter.Invalid("The value is not the ID of an image that the account can use.")
}

func deleteParameter(_ context.Context, c call, _ *model.DeleteParameterRequest) (*model.DeleteParameterResult, error) {
	return &model.DeleteParameterResult{}, c.parameter.Delete(c.Tx)
}

func (s *service) findDeleted(
	_ context.Context, r *awsjson.Request, in *model.DeleteParametersRequest,
) ([]call, error) {
	return s.findAll(r, in.Names)
}

func deleteParameters(
	_ context.Context, all []call, _ *model.DeleteParametersRequest,
) (*model.DeleteParametersResult, error) {
	out := &model.DeleteParametersResult{DeletedParameters: []string{}, InvalidParameters: []string{}}
	for _, c := range all {
		if !c.exists() {
			out.InvalidParameters = append(out.InvalidParameters, c.given)
			continue
		}
		if err := c.parameter.Delete(c.Tx); err != nil {
			return nil, err
		}
		out.DeletedParameters = append(out.DeletedParameters, c.given)
	}
	return out, nil
}

// number returns the number of the version that a request names, or of the latest.
func (c call) number(given *int64) (int64, error) {
	return c.parameter.Number(strconv.FormatInt(opt.Or(given, c.parameter.Latest.Number), 10))
}

func labelParameterVersion(
	_ context.Context, c call, in *model.LabelParameterVersionRequest,
) (*model.LabelParameterVersionResult, error) {
	number, err := c.number(in.ParameterVersion)
	if err != nil {
		return nil, err
	}
	invalid, err := c.parameter.Label(c.Tx, number, in.Labels)
	return &model.LabelParameterVersionResult{InvalidLabels: invalid, ParameterVersion: &number}, err
}

func unlabelParameterVersion(
	_ context.Context, c call, in *model.UnlabelParameterVersionRequest,
) (*model.UnlabelParameterVersionResult, error) {
	number, err := c.number(in.ParameterVersion)
	if err != nil {
		return nil, err
	}
	removed, invalid, err := c.parameter.Unlabel(c.Tx, number, in.Labels)
	return &model.UnlabelParameterVersionResult{RemovedLabels: removed, InvalidLabels: invalid}, err
}

package ssm

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	secrets "github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/awsapi/ssm/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/parameter"
)

// secretPrefix is the prefix of parameter names that refer to Secrets Manager secrets.
const secretPrefix = "/aws/reference/secretsmanager/"

// getSecret reads a secret as the caller. The selector is a stage, or else the ID of a version.
func (s *service) getSecret(ctx context.Context, c call, decrypt bool) (*model.Parameter, error) {
	if !decrypt {
		return nil, parameter.Invalid("WithDecryption flag must be True for retrieving a Secret Manager secret.")
	}
	in := secrets.GetSecretValueRequest{SecretId: strings.TrimPrefix(c.name, secretPrefix), VersionStage: c.selector}
	// Version IDs have 32 to 64 characters; such a selector is taken as one.
	if n := len(c.selector); n >= 32 && n <= 64 {
		in.VersionId, in.VersionStage = c.selector, ""
	}
	out, err := s.router.Invoke(ctx, c.Caller, "secretsmanager", "GetSecretValue", &in)
	if f, failed := errors.AsType[*awshttp.Failure](err); failed && f.Code == "ResourceNotFoundException" {
		return nil, errs.New(errs.NotFound, "ParameterNotFound", "An error occurred (ParameterNotFound) when "+
			"referencing Secrets Manager: Secret %s not found.", errs.Clip(c.name[1:]))
	} else if failed {
		return nil, awsjson.Exception(f.Status, f.Code, f.Message, nil)
	}
	v := out.(*secrets.GetSecretValueResponse)
	source, err := json.Marshal(map[string]any{
		"ARN": v.ARN, "name": v.Name, "versionId": v.VersionId, "versionStages": v.VersionStages,
		"secretString": v.SecretString, "secretBinary": v.SecretBinary, "createdDate": v.CreatedDate,
	})
	p := &model.Parameter{
		Name: &c.name, ARN: v.ARN, Type: new(parameter.SecureString), Value: v.SecretString, Version: new(int64(0)),
		LastModifiedDate: v.CreatedDate, SourceResult: new(string(source)),
	}
	if c.selector != "" {
		p.Selector = new(":" + c.selector)
	}
	return p, err
}

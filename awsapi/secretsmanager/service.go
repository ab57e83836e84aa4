// Package secretsmanager serves AWS Secrets Manager (https://docs.aws.amazon.com/secretsmanager/latest/apireference/).
// It authorizes requests and converts API types; core/services/secret has the business logic.
package secretsmanager

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/secret"
)

const name = "secretsmanager"

// Service returns Secrets Manager.
func Service() awsapi.Service { return awsapi.Service{Declaration: secret.Declaration(), Open: open} }

type service struct {
	secrets *secret.Service
	router  *awshttp.Router
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{&secret.Service{
		Region: env.Region, Tables: env.Tables, IAM: env.IAM, KMS: env.KMS, Regions: env.Regions,
	}, env.Router}
	s.secrets.ServeReplicas()
	actions := map[string]awsjson.Action{
		"CreateSecret":             awsjson.Do(s.findNew, s.createSecret),
		"UpdateSecret":             on(s, usable, s.updateSecret),
		"PutSecretValue":           on(s, s.writable, s.putSecretValue),
		"UpdateSecretVersionStage": on(s, s.writable, updateSecretVersionStage),
		"DeleteSecret":             on(s, s.deletable, s.deleteSecret),
		"RestoreSecret":            on(s, exists, restoreSecret),
		"RotateSecret":             on(s, s.writable, rotateSecret),
		"CancelRotateSecret":       on(s, s.writable, cancelRotateSecret),
		"TagResource":              on(s, s.writable, tagResource),
		"UntagResource":            on(s, s.writable, untagResource),

		"ReplicateSecretToRegions":     on(s, s.writable, s.replicateSecretToRegions),
		"RemoveRegionsFromReplication": on(s, s.writable, removeRegionsFromReplication),
		"StopReplicationToReplica":     on(s, usable, s.stopReplicationToReplica),

		"DescribeSecret":       on(s, exists, s.describeSecret),
		"GetSecretValue":       on(s, usable, s.getSecretValue),
		"ListSecretVersionIds": on(s, exists, listSecretVersionIDs),
		"ListSecrets":          awsjson.Do(awsjson.OnAccount, s.listSecrets),
		"BatchGetSecretValue":  awsjson.Do(findBatch, s.batchGetSecretValue),
		"GetRandomPassword":    awsjson.Do(awsjson.OnAccount, getRandomPassword),

		"PutResourcePolicy":      on(s, s.writable, s.putResourcePolicy),
		"GetResourcePolicy":      on(s, usable, s.getResourcePolicy),
		"DeleteResourcePolicy":   on(s, s.writable, deleteResourcePolicy),
		"ValidateResourcePolicy": awsjson.Do(s.findValidated, s.validateResourcePolicy),
	}
	for name, action := range actions {
		actions[name] = awsjson.InTransaction(env.Tables, action)
	}
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), Actions: actions, Tagging: awshttp.Tagging{Service: name, Action: tagAction},
		Message: "Message",
	})
}

// call is a request with the secret that it names.
type call struct {
	*secret.Secret
	arn string
	who iam.Principal
	tx  table.Tx // for the account of the secret
}

// find loads the secret that id refers to, and requires permission on it for the request's action and any further
// actions.
func (s *service) find(ctx context.Context, r *awsjson.Request, id string, in any, further ...string) (call, error) {
	found, err := s.secrets.Find(r.Tx, id)
	if err != nil {
		return call{}, err
	}
	c := call{found, s.secrets.ARN(found), r.Who, r.Tx}
	c.tx.Account = found.Account
	keys, err := s.conditions(ctx, c, in)
	if err != nil {
		return c, err
	}
	q, err := s.secrets.Permission(found, keys)
	for _, q.Action = range append([]string{r.Action}, further...) {
		r.RequireOr(q, func(denial error) error { // the ARN would show whether the secret exists
			if e, ok := errors.AsType[*errs.E](denial); ok {
				e.Msg = strings.ReplaceAll(e.Msg, c.arn, id)
			}
			return denial
		})
	}
	return c, err
}

// conditions returns the condition keys of a request, with the defaults that its action applies.
func (s *service) conditions(ctx context.Context, c call, in any) (tags.Conditions, error) {
	keys := tags.Conditions{}
	set := func(key, value string) {
		if value != "" {
			keys[name+":"+strings.ToLower(key)] = []string{value}
		}
	}
	set("SecretId", c.arn)
	set("SecretPrimaryRegion", c.PrimaryRegion())
	for _, member := range []string{"Name", "Description", "KmsKeyId", "VersionId", "VersionStage"} {
		set(member, awshttp.Text(in, member))
	}
	switch in := in.(type) {
	case *model.CreateSecretRequest:
		tags.AddRequest(keys, decodeTags(in.Tags)...)
		addReplicaConditions(keys, in.AddReplicaRegions, in.ForceOverwriteReplicaSecret)
	case *model.ReplicateSecretToRegionsRequest:
		addReplicaConditions(keys, in.AddReplicaRegions, in.ForceOverwriteReplicaSecret)
	case *model.TagResourceRequest:
		tags.AddRequest(keys, decodeTags(in.Tags)...)
	case *model.UntagResourceRequest:
		keys["aws:tagkeys"] = in.TagKeys
	case *model.GetSecretValueRequest:
		set("VersionStage", stageOf(in))
	case *model.PutResourcePolicyRequest:
		set("BlockPublicPolicy", strconv.FormatBool(opt.Value(in.BlockPublicPolicy)))
	case *model.DeleteSecretRequest:
		set("ForceDeleteWithoutRecovery", strconv.FormatBool(opt.Value(in.ForceDeleteWithoutRecovery)))
		set("RecoveryWindowInDays", strconv.FormatInt(windowOf(in), 10))
	}
	// Looking up a managed key would create it, and the caller is not authorized yet.
	if id := awshttp.Text(in, "KmsKeyId"); id != "" && !namesManagedKey(id) {
		key, err := s.secrets.Key(ctx, c.Account, id)
		if err != nil && errs.OfServer(err) {
			return nil, err
		}
		set("KmsKeyArn", key.ARN)
	}
	return keys, nil
}

// namesManagedKey reports whether id is the alias of one of AWS's managed keys, or an ARN with such an alias.
func namesManagedKey(id string) bool {
	resource := id[strings.LastIndexByte(id, ':')+1:]
	return strings.HasPrefix(strings.TrimPrefix(resource, "key/"), "alias/aws/")
}

// on builds an action that operates on the secret named by the SecretId parameter, which must pass check.
func on[In, Out any](
	s *service, check func(*secret.Secret) error, perform func(context.Context, call, In) (Out, error),
) awsjson.Action {
	return awsjson.Do(func(ctx context.Context, r *awsjson.Request, in In) (call, error) {
		c, err := s.find(ctx, r, awshttp.Text(in, "SecretId"), in)
		if err != nil {
			return c, err
		}
		return c, cmp.Or(checkToken(in), check(c.Secret))
	}, perform)
}

// checkToken rejects a request that adds a version without a ClientRequestToken, which becomes the version ID.
func checkToken(in any) error {
	var needed bool
	switch in := in.(type) {
	case *model.PutSecretValueRequest:
		needed = true
	case *model.CreateSecretRequest:
		needed = in.SecretString != "" || in.SecretBinary != nil
	case *model.UpdateSecretRequest:
		needed = in.SecretString != "" || in.SecretBinary != nil
	}
	if needed && awshttp.Text(in, "ClientRequestToken") == "" {
		return secret.Refuse(secret.InvalidRequest,
			"You must provide a ClientRequestToken value. We recommend a UUID-type value.")
	}
	return nil
}

func exists(s *secret.Secret) error {
	if !s.Exists() {
		return secret.Refuse(secret.NotFound, "Secrets Manager can't find the specified secret.")
	}
	return nil
}

func usable(s *secret.Secret) error {
	if !s.Deleted.IsZero() {
		return secret.Refuse(secret.InvalidRequest,
			"You can't perform this operation on the secret because it was marked for deletion.")
	}
	return exists(s)
}

// Package ebs serves the EBS direct APIs, which read and write snapshots block by block
// (https://docs.aws.amazon.com/ebs/latest/APIReference/).
//
// Every action is authorized against its snapshots. A block token therefore grants nothing and does not expire: it only
// shows that the client got the block from a listing of this snapshot. The package does not know how blocks are stored.
package ebs

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/ebs/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Exceptions.
const (
	validation errs.Reason = "ValidationException"
	notFound   errs.Reason = "ResourceNotFoundException"
	conflict   errs.Reason = "ConflictException"
	overQuota  errs.Reason = "ServiceQuotaExceededException"
	internal   errs.Reason = "InternalServerException"
)

type service struct {
	snapshots *snapshot.Service
	compute   *compute.Service // for tags
	region    string
}

// New returns the front end of the EBS direct APIs.
func New(cfg awshttp.Config, snapshots *snapshot.Service, c *compute.Service) (awshttp.Service, error) {
	s := &service{snapshots, c, cfg.Region}
	actions := map[string]awsjson.Action{
		"StartSnapshot":      awsjson.Do(s.findNew, s.startSnapshot),
		"PutSnapshotBlock":   onSnapshot(s, s.putSnapshotBlock),
		"CompleteSnapshot":   onSnapshot(s, s.completeSnapshot),
		"ListSnapshotBlocks": onSnapshot(s, s.listSnapshotBlocks),
		"ListChangedBlocks":  awsjson.Do(s.findBoth, s.listChangedBlocks),
		"GetSnapshotBlock":   onSnapshot(s, s.getSnapshotBlock),
	}
	for name, action := range actions {
		actions[name] = func(ctx context.Context, r *awsjson.Request) (any, error) {
			out, err := action(ctx, r)
			return out, exceptionOf(err)
		}
	}
	return awsjson.New(cfg, awsjson.API{Model: model.Service(), Actions: actions})
}

const badValue = "INVALID_PARAMETER_VALUE"

func exception(name errs.Reason, reason, format string, args ...any) error {
	e := errs.New(errs.Invalid, name, format, args...)
	e.Detail = map[string]string{"Reason": reason}
	return e
}

// exceptionOf converts an error of package compute.
func exceptionOf(err error) error {
	e, ok := errors.AsType[*errs.E](err)
	if ok && e.Reason == validation && e.Detail == nil { // a violation of the model's constraints
		return exception(validation, badValue, "%s", e.Msg)
	}
	if !ok || strings.HasSuffix(string(e.Reason), "Exception") {
		return err
	}
	name, reason := validation, badValue
	switch e.Reason {
	case records.InvalidValue, records.ParameterDependency:
	case records.InvalidSize, records.InvalidBlock, records.UnrelatedSnapshots:
		reason = string(e.Reason)
	case records.WrongState:
		reason = "INVALID_SNAPSHOT_ID"
	case records.KeyNotFound, records.KeyState:
		reason = "INVALID_CUSTOMER_KEY"
	case records.KeyDenied:
		name, reason = awsjson.AccessDenied, "DEPENDENCY_ACCESS_DENIED"
	case records.SnapshotNotFound:
		name, reason = notFound, "SNAPSHOT_NOT_FOUND"
	case records.SnapshotLimit, records.ResourceLimit:
		name, reason = overQuota, "DEPENDENCY_SERVICE_QUOTA_EXCEEDED"
	case "IdempotentParameterMismatch":
		name = conflict
	default:
		if e.Kind == errs.Corrupt {
			return &errs.E{Kind: errs.Invalid, Reason: internal, Msg: e.Msg, Err: err}
		}
		return err
	}
	return &errs.E{
		Kind: errs.Invalid, Reason: name, Msg: e.Msg, Detail: map[string]string{"Reason": reason}, Err: e.Err,
	}
}

func (s *service) arn(id string) string { return arn.Format("ec2", s.region, "", "snapshot/"+id) }

// onSnapshot builds an action that operates on the snapshot named by the SnapshotId parameter.
func onSnapshot[In, Out any](
	s *service, perform func(context.Context, *awsjson.Request, In) (Out, error),
) awsjson.Action {
	return awsjson.Do(func(ctx context.Context, r *awsjson.Request, in In) (*awsjson.Request, error) {
		return r, s.require(ctx, r, awshttp.Text(in, "SnapshotId"))
	}, perform)
}

// require requires permission for the request's action on a snapshot.
func (s *service) require(ctx context.Context, r *awsjson.Request, id string) error {
	if ids.Check(ids.Snapshot, id) != nil {
		return exception(validation, "INVALID_SNAPSHOT_ID", "The snapshot ID '%.64s' is not valid.", id)
	}
	tagged, err := s.compute.Tags(ctx, r.Who.AccountID, id)
	if err != nil {
		return err
	}
	facts := map[string][]string{}
	tags.AddResource(facts, tagged)
	r.Require(iam.Request{Resource: s.arn(id), Context: facts})
	return nil
}

const (
	checksumHeader  = "x-amz-Checksum"
	algorithmHeader = "x-amz-Checksum-Algorithm"
	lengthHeader    = "x-amz-Data-Length"
	algorithm       = "SHA256"
)

func decodeChecksum(text, algorithmName string) ([]byte, error) {
	sum, err := base64.StdEncoding.DecodeString(text)
	switch {
	case err != nil || len(sum) != sha256.Size:
		return nil, exception(validation, badValue, "Checksum must be a SHA-256 hash in base64.")
	case algorithmName != algorithm:
		return nil, exception(validation, badValue, "ChecksumAlgorithm must be %s.", algorithm)
	}
	return sum, nil
}

func checksumHeaders(sum []byte) map[string]string {
	return map[string]string{checksumHeader: base64.StdEncoding.EncodeToString(sum), algorithmHeader: algorithm}
}

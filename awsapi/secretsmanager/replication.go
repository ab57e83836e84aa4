package secretsmanager

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/secret"
)

// writable is like usable, and also refuses a replica.
func (s *service) writable(of *secret.Secret) error {
	if s.secrets.IsReplica(of) {
		return secret.Refuse(secret.InvalidParameter,
			"Operation not permitted on a replica secret. Call must be made in primary secret's region.")
	}
	return usable(of)
}

func (s *service) deletable(of *secret.Secret) error {
	if of.Replication == nil {
		return nil
	}
	return cmp.Or(s.writable(of), secret.Refuse(secret.InvalidParameter,
		"You can't delete secret %s that still has replica regions [%s].", s.secrets.ARN(of), of.Replication.Replica))
}

func addReplicaConditions(keys tags.Conditions, regions []model.ReplicaRegionType, force *bool) {
	if len(regions) > 0 {
		keys[name+":addreplicaregions"] = opt.Map(regions, func(r model.ReplicaRegionType) string { return r.Region })
	}
	keys[name+":forceoverwritereplicasecret"] = []string{strconv.FormatBool(opt.Value(force))}
}

// replicationStatus returns the replicas of a primary secret.
func (s *service) replicationStatus(ctx context.Context, of *secret.Secret) ([]model.ReplicationStatusType, error) {
	if of.Replication == nil || s.secrets.IsReplica(of) {
		return nil, nil
	}
	status, message, err := s.secrets.ReplicationStatus(ctx, of)
	return []model.ReplicationStatusType{{
		Region: &of.Replication.Replica, KmsKeyId: new(cmp.Or(of.Replication.ReplicaKey, secret.DefaultKey)),
		Status: &status, StatusMessage: opt.NonZero(message),
	}}, err
}

// addReplicas changes the secret, which the caller must save.
func (s *service) addReplicas(
	ctx context.Context, c call, regions []model.ReplicaRegionType, force *bool,
) (added []model.ReplicationStatusType, _ error) {
	if len(regions) > 1 {
		return nil, secret.Refuse(secret.InvalidParameter, "A secret can have one replica, in the paired region.")
	}
	for _, to := range regions {
		key := opt.Value(to.KmsKeyId)
		if key == secret.DefaultKey {
			key = ""
		}
		if err := s.secrets.Replicate(ctx, c.who, c.Secret, to.Region, key, opt.Value(force)); err != nil {
			return nil, err
		}
		added = append(added, model.ReplicationStatusType{
			Region: &to.Region, KmsKeyId: new(cmp.Or(key, secret.DefaultKey)), Status: new("InProgress"),
		})
	}
	return added, nil
}

func (s *service) replicateSecretToRegions(
	ctx context.Context, c call, in *model.ReplicateSecretToRegionsRequest,
) (*model.ReplicateSecretToRegionsResponse, error) {
	status, err := s.addReplicas(ctx, c, in.AddReplicaRegions, in.ForceOverwriteReplicaSecret)
	if err != nil {
		return nil, err
	}
	return &model.ReplicateSecretToRegionsResponse{ARN: &c.arn, ReplicationStatus: status}, c.Save(c.tx)
}

func removeRegionsFromReplication(
	_ context.Context, c call, in *model.RemoveRegionsFromReplicationRequest,
) (*model.RemoveRegionsFromReplicationResponse, error) {
	for _, from := range in.RemoveReplicaRegions {
		if c.Replication == nil || c.Replication.Replica != from {
			return nil, secret.Refuse(secret.InvalidParameter, "The secret has no replica in %s.", errs.Clip(from))
		}
	}
	c.Replication = nil
	return &model.RemoveRegionsFromReplicationResponse{
		ARN: &c.arn, ReplicationStatus: []model.ReplicationStatusType{},
	}, c.Save(c.tx)
}

// stopReplicationToReplica needs nothing from the primary region, which may be down.
func (s *service) stopReplicationToReplica(
	_ context.Context, c call, _ *model.StopReplicationToReplicaRequest,
) (*model.StopReplicationToReplicaResponse, error) {
	if !s.secrets.IsReplica(c.Secret) {
		return nil, secret.Refuse(secret.InvalidRequest,
			"The secret is not a replica. Make this call in the replica's region.")
	}
	c.Replication = nil
	return &model.StopReplicationToReplicaResponse{ARN: &c.arn}, c.Save(c.tx)
}

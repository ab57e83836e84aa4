package replication

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// Config configures a Worker.
type Config struct {
	Objects Objects
	IAM     Authority
	Remote  Replicator // nil if only buckets of this store can be destinations
	Logger  *slog.Logger
}

// Worker is the outbox.Handler for replication. It is safe for concurrent use.
type Worker struct{ cfg Config }

// New returns a Worker.
func New(cfg Config) *Worker { return &Worker{cfg} }

// Deliver replicates the version or annotation of an entry and records the result.
func (w *Worker) Deliver(ctx context.Context, e *outbox.Entry) error {
	b, err := w.cfg.Objects.BucketByID(ctx, e.Bucket)
	if b == nil || err != nil {
		return cmp.Or(err, outbox.ErrDrop)
	}
	var id rows.VersionID
	copy(id[:], e.ID)
	v, err := w.cfg.Objects.Find(ctx, b, e.Key, id)
	if errs.KindOf(err) == errs.NotFound {
		return outbox.ErrDrop
	} else if err != nil {
		return err
	}
	var rule *bucketconfig.ReplicationRule
	if b.Config != nil {
		rule = b.Config.RuleFor(e.Receiver, v.Version)
	}
	switch event := bucketconfig.Event(e.Event); {
	case rule == nil:
		err = fmt.Errorf("%w: the rule no longer exists", ErrRefused)
	case event == bucketconfig.EventAnnotated:
		err = w.replicateAnnotation(ctx, b, rule, v, e.Annotation)
	default:
		err = w.replicateVersion(ctx, b, rule, v, event == bucketconfig.EventTagged)
	}
	switch {
	case err == nil:
		return w.cfg.Objects.RecordResult(ctx, b, e, true)
	case isPermanent(err):
		return w.GiveUp(ctx, e, err)
	}
	return err
}

// GiveUp records that the replication of an entry has failed.
func (w *Worker) GiveUp(ctx context.Context, e *outbox.Entry, cause error) error {
	b, err := w.cfg.Objects.BucketByID(ctx, e.Bucket)
	if b == nil || err != nil {
		return cmp.Or(err, outbox.ErrDrop)
	}
	w.cfg.Logger.Warn("replication has failed and is not retried",
		"bucket", b.Name, "key", e.Key, "version", hex.EncodeToString(e.ID), "annotation", e.Annotation,
		"destination", e.Receiver, "err", cause)
	return w.cfg.Objects.RecordResult(ctx, b, e, false)
}

// isPermanent reports whether an error would occur again with the next attempt.
func isPermanent(err error) bool {
	if errors.Is(err, ErrRefused) {
		return true
	}
	switch errs.KindOf(err) {
	case errs.Denied, errs.NotFound, errs.Invalid, errs.TooLarge, errs.Corrupt:
		return true
	}
	return errs.ReasonOf(err) == "InvalidObjectState"
}

// replicateVersion writes a version to the destination of a rule. tagsOnly says that only the tags have changed.
func (w *Worker) replicateVersion(
	ctx context.Context, b *Bucket, rule *bucketconfig.ReplicationRule, v *Version, tagsOnly bool,
) error {
	who, to, err := w.authorizeReplication(ctx, b, b.Config, rule, v)
	if err != nil {
		return err
	}
	tags, mayTag := w.replicaTags(ctx, who, b, to, rule, v)
	if to != nil {
		local := localDestination(who, b, to, rule, v)
		local.Tags, local.SetTags = tags, mayTag
		return w.cfg.Objects.WriteReplica(ctx, b, v, local)
	}
	remote := RemoteBucket{rule.Destination(), b.Owner.AccountID}
	switch {
	case v.Marker:
		return w.cfg.Remote.DeleteReplica(ctx, remote, v.Key)
	case tagsOnly && (!v.Latest || !mayTag):
		return nil // another store has other version IDs, so only the current version can be tagged there
	case tagsOnly:
		return w.cfg.Remote.TagReplica(ctx, remote, v.Key, tagging.FromPairs(tags))
	}
	r, err := w.cfg.Objects.Open(ctx, &who[0], b, v)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	r.Tags, r.StorageClass = tagging.FromPairs(tags), cmp.Or(rule.Class, r.StorageClass)
	if r.Encryption.KMS {
		r.Encryption.KeyID = rule.KMSKey
	}
	return w.cfg.Remote.PutReplica(ctx, remote, r)
}

// replicateAnnotation writes an annotation to the destination of a rule.
func (w *Worker) replicateAnnotation(
	ctx context.Context, b *Bucket, rule *bucketconfig.ReplicationRule, v *Version, name string,
) error {
	who, to, err := w.authorizeAnnotationReplication(ctx, b, b.Config, rule, v)
	if err != nil {
		return err
	}
	if to != nil {
		return w.cfg.Objects.WriteAnnotation(ctx, b, v, name, localDestination(who, b, to, rule, v))
	}
	payload, size, err := w.cfg.Objects.OpenAnnotation(ctx, &who[0], b, v, name)
	if err != nil {
		return err
	}
	defer payload.Close()
	if !v.Latest {
		return fmt.Errorf("%w: another store has other version IDs, so only the current version can be annotated",
			ErrRefused)
	}
	remote := RemoteBucket{rule.Destination(), b.Owner.AccountID}
	return w.cfg.Remote.AnnotateReplica(ctx, remote, v.Key, name, payload, size)
}

func localDestination(
	who []iam.Principal, b, to *Bucket, rule *bucketconfig.ReplicationRule, v *Version,
) *LocalDestination {
	return &LocalDestination{
		Bucket: to, Reader: who[0], Writer: replicaWriter(who, b, to, v.KMS && rule.KMSKey != ""),
		StorageClass: rule.Class, KMSKey: rule.KMSKey,
	}
}

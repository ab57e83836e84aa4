package replication

import (
	"cmp"
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"maps"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// An external S3 target assigns each replica its own version ID and modification time. The original records that ID, so
// that later changes and comparisons find the right version.

func (t *transfer) target() RemoteBucket {
	return RemoteBucket{t.rule.Destination(), t.from.Owner.AccountID}
}

// targetVersion returns the ID of the replica: "" if none was recorded, rows.NullVersion if the target keeps no
// versions.
func (t *transfer) targetVersion() string {
	return t.version.Stored.Detail.TargetVersions[t.rule.Destination()]
}

// atTarget identifies a replica at an external target. It reports false if the replica cannot be distinguished from the
// other versions of its key.
func (t *transfer) atTarget(id string) (RemoteVersion, bool) {
	if id == rows.NullVersion {
		id = ""
	}
	return RemoteVersion{t.target(), t.version.Key, id}, id != "" || t.version.Latest
}

func (t *transfer) putToTarget(ctx context.Context) (string, error) {
	if t.version.Marker {
		return "", t.cfg.Remote.DeleteReplica(ctx, t.target(), t.version.Key)
	}
	r, err := t.cfg.Objects.Open(ctx, &t.who[0], t.from, t.version)
	if err != nil {
		return "", err
	}
	body := &sourceBody{body: r.Body}
	r.Body, r.Lock = io.NopCloser(body), t.version.Lock
	r.Tags, r.StorageClass = tagging.FromPairs(t.offer.Record.Detail.Tags), cmp.Or(t.rule.Class, r.StorageClass)
	if r.Encryption.KMS {
		r.Encryption.KeyID = t.rule.KMSKey
		if err := t.computeMD5(ctx, r); err != nil {
			return "", body.end(err)
		}
	}
	id, err := t.cfg.Remote.PutReplica(ctx, t.target(), r)
	return cmp.Or(id, rows.NullVersion), body.end(err)
}

// computeMD5 reads the object an extra time to fill in the MD5s in r, for objects whose ETag is not an MD5. A bucket
// with Object Lock requires Content-MD5 ahead of the data.
func (t *transfer) computeMD5(ctx context.Context, r *Replica) error {
	again, err := t.cfg.Objects.Open(ctx, &t.who[0], t.from, t.version)
	if err != nil {
		return err
	}
	defer again.Body.Close()
	next := func(size int64) ([]byte, error) {
		h := md5.New()
		_, err := io.CopyN(h, again.Body, size)
		return h.Sum(nil), err
	}
	if len(r.Parts) == 0 {
		r.MD5, err = next(r.Size)
	}
	for i := 0; i < len(r.Parts) && err == nil; i++ {
		r.Parts[i].MD5, err = next(r.Parts[i].Size)
	}
	return err
}

// updateAtTarget applies the version's lock and tags to the replica with the given version ID.
func (t *transfer) updateAtTarget(ctx context.Context, id string) error {
	v := t.version
	at, found := t.atTarget(id)
	switch locked := v.Lock != (Lock{}); {
	case v.Marker:
		return nil
	case id == "" && v.failedAt(at.Name):
		return errLacksVersion()
	case locked && !found:
		return fmt.Errorf("%w: the ID of the version at the target is not known", ErrRefused)
	case locked:
		if err := t.cfg.Remote.LockReplica(ctx, at, v.Lock); err != nil {
			return err
		}
	}
	if !found || !t.offer.WithTags {
		return nil
	}
	return t.cfg.Remote.TagReplica(ctx, at, tagging.FromPairs(v.Tags))
}

// compareAtTarget compares a version with its replica at an external target, and returns the ID of the replica, if
// there is one.
func (t *transfer) compareAtTarget(ctx context.Context) (State, string, error) {
	v, id := t.version, t.targetVersion()
	at, found := t.atTarget(id)
	// unsent means that nothing records a successful upload of this version.
	unsent := id == "" && (v.Untracked || v.Pending || v.failedAt(at.Name))
	// Without a recorded ID, this describes the target's current version.
	have, err := t.cfg.Remote.StatReplica(ctx, at)
	switch {
	case err != nil:
		return "", "", err
	case v.Marker && v.Latest && (have == nil || have.Marker):
		return Equal, "", nil
	// The target keeps no versions, so a noncurrent one cannot be compared.
	case !found && id == rows.NullVersion:
		return Unknown, "", nil
	case have == nil, !found && (unsent || v.failedAt(at.Name)):
		return Missing, "", nil
	case !found, id == "" && !unsent && v.Replica && v.KMS && have.Size == v.Size: // SSE-KMS ETags always differ
		return Unknown, "", nil
	// The target holds something else. The ETag is compared only if the object there may not be our upload.
	case v.Marker, have.Marker, have.Size != v.Size, id == "" && (unsent || v.Replica) && have.ETag != v.Stored.ETag():
		return Missing, "", nil
	}
	tags := map[string]string{}
	for _, tag := range tagging.FromPairs(v.Tags) {
		tags[tag.Key] = tag.Value
	}
	state := Equal
	if t.offer.WithTags && !maps.Equal(tags, have.Tags) || !have.Lock.Retains(v.Lock) ||
		v.Lock.Hold && !have.Lock.Hold || v.Lock.Lifted && have.Lock.Hold {
		state = Different
	}
	return state, cmp.Or(have.ID, rows.NullVersion), nil
}

package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// transfer is the replication of one version by one rule.
type transfer struct {
	*Worker
	from    *Bucket
	rule    *bucketconfig.ReplicationRule
	version *Version

	// Set by authorize.
	who   []iam.Principal // see principals
	to    *Bucket         // nil unless the destination is a local bucket
	offer Offer
}

// toTarget reports whether the destination is an external S3 server that the operator has configured.
func (t *transfer) toTarget() bool { return t.to == nil && !t.rule.Peer }

// buildOffer builds t.offer, the replication request for the version, with every attribute that the rule can replicate.
func (t *transfer) buildOffer() (err error) {
	v := t.version
	t.offer = Offer{
		Source: t.from.Name, Role: t.from.Config.Role, Bucket: t.rule.Destination(), Key: v.Key,
		Record: RecordOf(&v.Stored), KMSKey: t.rule.KMSKey, FromReplica: v.Replica,
		WithTags: !v.Marker, WithACL: t.rule.Peer && t.from.ACLs,
	}
	if t.rule.Peer && t.offer.Bucket == t.from.Name {
		t.offer.Automatic, t.offer.Settings = t.rule.Automatic, t.from.Settings()
	}
	if t.rule.Class != "" && !v.Marker {
		t.offer.Record.Class, err = storageclass.Parse(t.rule.Class)
	}
	return err
}

// deliver processes an outbox entry. It returns the ID that the replica has at a target.
func (t *transfer) deliver(ctx context.Context, e *outbox.Entry) (string, error) {
	event, v := bucketconfig.Event(e.Event), t.version
	switch {
	case event == bucketconfig.EventAnnotated:
		return "", t.annotate(ctx, e.Annotation)
	case t.toTarget() && event == EventChanged:
		return e.VersionID, t.updateAtTarget(ctx, cmp.Or(e.VersionID, t.targetVersion()))
	case t.toTarget():
		return t.putToTarget(ctx)
	case event == EventChanged && v.Replica: // a metadata change must not copy a replica to a third bucket
		r, err := t.send(ctx, StepUpdate, nil)
		if err == nil && r.State == Missing && v.failedAt(e.Receiver) {
			err = errLacksVersion()
		}
		return "", err
	// Send the metadata first, and the data only if the destination lacks the version.
	case event == EventChanged || v.Size > largeBody:
		if r, err := t.send(ctx, StepPrepare, nil); err != nil || r.State != Missing {
			return "", err
		}
	}
	return "", t.put(ctx)
}

func errLacksVersion() error { return fmt.Errorf("%w: the destination lacks the version", ErrRefused) }

func (t *transfer) put(ctx context.Context) error {
	if t.version.Marker {
		_, err := t.send(ctx, StepPut, nil)
		return err
	}
	r, err := t.cfg.Objects.Open(ctx, &t.who[0], t.from, t.version)
	if err != nil {
		return err
	}
	body := &sourceBody{body: r.Body}
	t.offer.Parts = r.Parts
	_, err = t.send(ctx, StepPut, body)
	return body.end(err)
}

// send delivers the offer to a local bucket or to the paired region.
func (t *transfer) send(ctx context.Context, step Step, body io.Reader) (*Receipt, error) {
	t.offer.Step = step
	if t.rule.Peer {
		return t.sendToPeer(ctx, body)
	}
	writer := replicaWriter(t.who, t.from, t.to, t.version.KMS && t.rule.KMSKey != "")
	return t.accept(ctx, &Acceptance{Offer: &t.offer, To: t.to, Writer: writer}, body)
}

func (t *transfer) annotate(ctx context.Context, name string) error {
	if err := t.authorizeAnnotation(ctx); err != nil {
		return err
	}
	payload, a, err := t.cfg.Objects.OpenAnnotation(ctx, &t.who[0], t.from, t.version, name)
	if err != nil {
		return err
	}
	body := &sourceBody{body: payload}
	t.offer.Annotation = a
	switch {
	case !t.toTarget():
		_, err = t.send(ctx, StepAnnotate, body)
	case t.version.Latest:
		err = t.cfg.Remote.AnnotateReplica(ctx, t.target(), t.version.Key, name, body, a.Size)
	default:
		err = fmt.Errorf("%w: at a target, only the current version can be annotated", ErrRefused)
	}
	return body.end(err)
}

// sourceBody wraps object data that is being sent, to synchronize reads with closing and to remember read errors. An
// HTTP client may keep reading after its call has returned, and reports corrupt source data like a broken connection.
type sourceBody struct {
	mu   lock.Mutex
	body io.ReadCloser
	err  error
}

func (s *sourceBody) Read(p []byte) (n int, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		n, s.err = s.body.Read(p)
	}
	return n, s.err
}

// end closes the body and returns err, the result of sending it. If sending failed and so did reading the source, end
// returns the read error instead.
func (s *sourceBody) end(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.err != nil && !errors.Is(s.err, io.EOF) {
		err = s.err
	}
	s.err = io.ErrClosedPipe
	s.body.Close()
	return err
}

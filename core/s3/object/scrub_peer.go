package object

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// RepairPeer is the link to the paired region.
type RepairPeer interface {
	// PeerOf returns the name of the region that shares an account, or "".
	PeerOf(ctx context.Context, account string) (string, error)
	// Fetch calls Scrubber.ServeFetch in the paired region.
	Fetch(ctx context.Context, account string, in *FetchInput) (io.ReadCloser, error)
	// RepairRange calls Scrubber.RepairRange in the paired region.
	RepairRange(ctx context.Context, account string, in *KeyRange) (*ScrubResult, error)
}

// FetchInput asks the paired region for a range of a version's plaintext.
type FetchInput struct {
	Bucket         string   // in the region that asks
	Role           string   // of that bucket's replication rules
	Destinations   []string // of those rules
	Key            string
	ID             rows.VersionID
	MD5            [16]byte // as in the ETag; shows that the region had the version
	Offset, Length int64
}

// KeyRange selects the keys of a bucket from From to just before To. An empty To is the bucket's end.
type KeyRange struct{ Bucket, From, To string }

// ServeFetch returns the data that the paired region has lost. The request is untrusted.
func (s *Scrubber) ServeFetch(ctx context.Context, account string, in *FetchInput) (io.ReadCloser, error) {
	if max(len(in.Bucket), len(in.Role), len(in.Key), len(in.Destinations)) > 2048 {
		return nil, invalidRequest("A name is too long.")
	}
	// A replica does not know its source, so all buckets of the account are candidates.
	names, err := s.objects.catalog.bucketNames(ctx, rows.AccountPrefix(account))
	if err != nil {
		return nil, err
	}
	var failure error = errs.New(errs.NotFound, "", "The paired region has no replicated copy of the version.")
	for _, name := range names {
		body, err := s.openForPeer(ctx, account, name, in)
		if body != nil {
			return body, nil
		} else if err != nil && errs.KindOf(err) != errs.NotFound {
			failure = err
		}
	}
	return nil, failed("object.Fetch", in.Key, failure)
}

// openForPeer returns nil if the bucket does not have the version.
func (s *Scrubber) openForPeer(ctx context.Context, account, name string, in *FetchInput) (Body, error) {
	replicas := s.objects.Replication
	b, err := replicas.Bucket(ctx, account, name)
	isDestination := slices.Contains(in.Destinations, name)
	if err != nil || !isDestination && !slices.Contains(b.PeerDestinations(), in.Bucket) {
		return nil, err
	}
	v, err := replicas.store.Find(ctx, b, in.Key, in.ID)
	if err != nil || v.Marker || v.Stored.MD5 != in.MD5 {
		return nil, err
	}
	if s.objects.catalog.paused(ctx, outbox.Queue{Bucket: b.ID, Kind: outbox.Replicate}) {
		return nil, errs.New(errs.Denied, AccessDenied, "The bucket's replication is suspended in the paired region.")
	}
	who, err := replicas.AuthorizeResend(ctx, b, v, in.Bucket)
	if err != nil && isDestination {
		who, err = replicas.AuthorizeReturn(ctx, b, v, in.Bucket, in.Role)
	}
	if err != nil {
		return nil, err
	}
	if in.Offset < 0 || in.Length <= 0 || in.Length > v.Size-in.Offset {
		return nil, invalidRequest("The range is outside of the version.")
	}
	src, err := s.objects.reader.openSource(ctx, &who, &CopyInput{
		SrcBucket: name, SrcKey: in.Key, SrcVersionID: in.ID.String(), forReplica: true,
		SrcRange: Range{Kind: RangeFromTo, First: in.Offset, Last: in.Offset + in.Length - 1},
	})
	if err != nil {
		return nil, err
	}
	return src.body, nil
}

// RepairRange finds the missing local data in a range of an account's bucket, and repairs that and the known losses.
// What takes too long for one request counts as lost, and continues in the background.
func (s *Scrubber) RepairRange(ctx context.Context, account string, r *KeyRange) (*ScrubResult, error) {
	res := new(ScrubResult)
	b, err := s.objects.Replication.Bucket(ctx, account, r.Bucket)
	if err != nil || r.To != "" && r.To <= r.From {
		return res, err
	}
	in := &collector.Scope{Bucket: b.ID, From: r.From, To: r.To}
	if err := s.check(ctx, in, s.newProbe(ctx, false).localOnly, res); err != nil {
		return nil, err
	}
	count := func() error {
		res.Lost = 0
		return s.eachLoss(ctx, in, func(l storedLoss) error {
			if !l.Dismissed {
				res.Lost++
			}
			return nil
		})
	}
	if err := count(); err != nil || res.Lost == 0 {
		return res, err
	}
	limited, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	if err := s.repairNow(limited, in, s.cfg.Backups, res); err != nil && limited.Err() == nil {
		return nil, err
	}
	return res, count()
}

// RepairReplicated calls RepairRange for a bucket, and for its destinations in the paired region.
func (s *Scrubber) RepairReplicated(ctx context.Context, r KeyRange) (*ScrubResult, error) {
	b, err := s.objects.Replication.Bucket(ctx, "", r.Bucket)
	if err != nil {
		return nil, err
	}
	sum, err := s.RepairRange(ctx, b.Owner.AccountID, &r)
	if err != nil {
		return nil, err
	}
	for _, r.Bucket = range b.PeerDestinations() {
		there, err := s.cfg.Peer.RepairRange(ctx, b.Owner.AccountID, &r)
		if kind := errs.KindOf(err); kind == errs.NotFound || kind == errs.Denied {
			continue // the comparison reports such a destination
		} else if err != nil {
			return nil, err
		}
		sum.Repaired, sum.Lost = sum.Repaired+there.Repaired, sum.Lost+there.Lost
	}
	return sum, nil
}

// repairFromPeer does nothing for an item that cannot have a copy in the paired region.
func (s *Scrubber) repairFromPeer(ctx context.Context, job *repairJob) error {
	if s.cfg.Peer == nil || job.Upload != "" || job.Annotation != "" {
		return nil
	}
	m, err := s.versionOf(ctx, job.item)
	if err != nil || EncryptionMethod(m.before.Detail.Enc) == EncryptCustomer {
		return err
	}
	account := m.b.Owner.AccountID
	if region, err := s.cfg.Peer.PeerOf(ctx, account); region == "" || err != nil {
		return err
	}
	in := FetchInput{Bucket: m.b.Name, Key: m.key, ID: m.before.ID, MD5: m.before.MD5}
	if b := s.objects.access.toReplication(m.b); b.Config != nil {
		in.Role, in.Destinations = b.Config.Role, b.PeerDestinations()
	}
	from := newUntrustedCopy(m.before, m.parts, func(offset, length int64) (io.ReadCloser, error) {
		in.Offset, in.Length = offset, length
		return s.cfg.Peer.Fetch(ctx, account, &in)
	})
	if m.before.Is(rows.FlagEncrypted) {
		if from.key, err = s.objects.keyring.repairKey(ctx, account, &m.before.Detail); err != nil {
			return err
		}
	}
	return s.restore(ctx, job, from.blob)
}

// repairKey opens a data key without a principal. It is only used to encrypt what the key has encrypted before.
func (kr *keyring) repairKey(ctx context.Context, account string, d *rows.Detail) (kms.DataKey, error) {
	m := EncryptionMethod(d.Enc)
	if !m.usesKMS() {
		return kr.dataKey(ctx, nil, objectName{}, d, nil)
	}
	k, err := kr.kms.Resolve(ctx, account, d.EncID)
	if err != nil {
		return kms.DataKey{}, err
	}
	return kr.kms.Open(ctx, k.ID, d.EncKey, keyContext(m, d.EncContext))
}

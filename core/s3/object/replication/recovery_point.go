package replication

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

// The recovery point of a bucket is a time such that the paired region has every write that the source acknowledged
// before it. The source computes it and the destination stores it, in the shard of the replicas, so that a backup or a
// snapshot of the destination has a recovery point that is true for it.
//
// The head of the queues alone would overstate it: some versions were never queued, and a destination that was restored
// has lost versions that were delivered. So the point advances only while a comparison vouches for everything outside
// the queues; see basis.

// History identifies a period in which a region cannot have lost acknowledged writes.
type History struct {
	Incarnation string `json:",omitempty"` // changes with a new pairing, and when a copy is confirmed as the original
	Run         string `json:",omitempty"` // changes with every start, which might be from a disk snapshot
	Restored    bool   `json:",omitempty"` // the region has been a copy
}

func (w *Worker) historyOf(b *Bucket) History {
	h := w.cfg.Peer.History()
	h.Incarnation += " " + b.ID.String()
	return h
}

// Report is what the source tells the destination about a bucket every few seconds.
type Report struct {
	RecoveryPoint time.Time `json:"recoveryPoint,omitzero"` // zero while it is unknown
	Filtered      bool      `json:"filtered,omitempty"`     // the rules select only some objects
	// Delivered is the head of the queues. An older version that was queued and is absent has been deleted on purpose.
	Delivered time.Time `json:"delivered,omitzero"`
	Compared  time.Time `json:"compared,omitzero"` // start of the last comparison
	Equal     time.Time `json:"equal,omitzero"`    // start of the last comparison that found no difference
	Differences
}

// Differences counts what a comparison has found, apart from the backlog and from noncurrent versions that one region
// has deleted or expired.
type Differences struct {
	Resent    int64 `json:"resent,omitempty"`    // versions that the comparison has queued
	Missing   int64 `json:"missing,omitempty"`   // versions that the destination lacks, and that are not queued
	Conflicts int64 `json:"conflicts,omitempty"` // objects that are deleted on one side, or whose metadata differs
	Extra     int64 `json:"extra,omitempty"`     // current objects that only the destination has
}

// BucketStatus describes the replication of a local bucket from or to a bucket of the paired region.
type BucketStatus struct {
	Account    string `json:"account"`
	Bucket     string `json:"bucket"`
	PeerBucket string `json:"peerBucket"`
	Incoming   bool   `json:"incoming"` // this region is the destination
	Report
	// The source also knows the following.
	Problem    string `json:"problem,omitempty"`    // why the last report or comparison has failed
	Persistent bool   `json:"persistent,omitempty"` // two comparisons in a row have found missing versions or conflicts
}

// A bucket's notes are named by a direction and the bucket in the paired region.
const (
	incoming = "<" // a Report
	outgoing = ">" // a progress

	maxSources = 100
)

var bucketName = regexp.MustCompile(`^[\w.-]{1,255}$`)

// receiveReport stores a report, unless it is about an earlier history of this region.
func (w *Worker) receiveReport(ctx context.Context, to *Bucket, o *Offer) (*Receipt, error) {
	notes, err := w.cfg.Objects.Notes(ctx, to, incoming)
	if err != nil {
		return nil, err
	}
	name, receipt := incoming+o.Source, &Receipt{History: w.historyOf(to)}
	if !bucketName.MatchString(o.Source) || notes[name] == nil && len(notes) >= maxSources {
		return nil, invalidRequest("A bucket keeps the recovery points of at most 100 source buckets.")
	}
	if o.Report != nil && o.Compared == receipt.History {
		receipt.Report = *o.Report
		receipt.Report.RecoveryPoint = earlier(o.Report.RecoveryPoint, time.Now().UTC())
	} else if notes[name] != nil {
		return receipt, json.Unmarshal(notes[name], &receipt.Report)
	}
	return receipt, w.cfg.Objects.PutNote(ctx, to, name, receipt.Report)
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// report sends the recovery point, and returns the current basis. It stores the destination's response in p.
func (w *Worker) report(ctx context.Context, b *Bucket, destination string, p *progress) (basis, error) {
	delivered, unqueued, err := w.cfg.Objects.Watermark(ctx, b, destination)
	if err != nil {
		return basis{}, err
	}
	now := basis{Source: w.cfg.Peer.History().Incarnation, Rules: b.Config.digest(), Unqueued: unqueued}
	// Writes since the rules were removed are in no queue.
	if current, err := w.cfg.Objects.Bucket(ctx, b.Name); err != nil || current.Config.digest() != now.Rules {
		delivered = time.Time{}
	}
	last := &p.Last
	o := &Offer{Step: StepReport, Source: b.Name, Bucket: destination, Compared: last.Basis.Destination}
	if !delivered.IsZero() && now.Source == last.Basis.Source && now.Rules == last.Basis.Rules {
		point := delivered
		if unqueued != last.Basis.Unqueued {
			point = earlier(point, last.Started)
		}
		if last.Missing > 0 {
			point = earlier(point, last.OldestMissing)
		}
		o.Report = &Report{
			RecoveryPoint: point.UTC(), Filtered: !b.Config.selectsAll(destination), Delivered: delivered.UTC(),
			Compared: last.Started, Equal: p.Equal, Differences: last.Differences,
		}
	}
	r, err := w.cfg.Peer.Send(ctx, b.Owner.AccountID, o, nil)
	if err != nil {
		return basis{}, err
	}
	if len(r.History.Incarnation)+len(r.History.Run) > 256 {
		return basis{}, invalidRequest("The paired region has sent an invalid response.")
	}
	now.Destination, p.Acknowledged = r.History, r.Report
	return now, nil
}

// selectsAll reports whether a rule has no filter. Only such a rule selects the empty key without tags.
func (c *StoredConfig) selectsAll(destination string) bool {
	return c.RuleFor(destination, bucketconfig.Version{}) != nil
}

// RecoveryPoints returns the status of the buckets of all accounts that are or were shared. It does not call the paired
// region.
func (w *Worker) RecoveryPoints(ctx context.Context) ([]BucketStatus, error) {
	all := []BucketStatus{}
	err := w.eachSharedBucket(ctx, func(b *Bucket) error {
		notes, err := w.cfg.Objects.Notes(ctx, b, incoming)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(notes)) {
			s := BucketStatus{
				Account: b.Owner.AccountID, Bucket: b.Name, PeerBucket: name[len(incoming):], Incoming: true,
			}
			if err := json.Unmarshal(notes[name], &s.Report); err != nil {
				return err
			}
			all = append(all, s)
		}
		for _, destination := range b.PeerDestinations() {
			p, err := w.loadProgress(ctx, b, destination)
			if err != nil {
				return err
			}
			s := BucketStatus{
				Account: b.Owner.AccountID, Bucket: b.Name, PeerBucket: destination, Report: p.Acknowledged,
				Problem: p.Problem, Persistent: p.Persistent,
			}
			s.Compared, s.Equal, s.Differences = p.Last.Started, p.Equal, p.Last.Differences
			all = append(all, s)
		}
		return nil
	})
	return all, err
}

func (w *Worker) eachSharedBucket(ctx context.Context, visit func(*Bucket) error) error {
	if w.cfg.Peer == nil {
		return nil
	}
	for _, account := range w.cfg.Peer.SharedAccounts() {
		if err := w.cfg.Objects.EachBucket(ctx, account, visit); err != nil {
			return err
		}
	}
	return nil
}

// PeerDestinations returns the buckets of the paired region that enabled rules name, sorted.
func (b *Bucket) PeerDestinations() (names []string) {
	if b.Config == nil {
		return nil
	}
	for i := range b.Config.Rules {
		if r := &b.Config.Rules[i]; r.Peer && r.Enabled {
			names = append(names, r.Destination())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

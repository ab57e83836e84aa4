package lifecycle

import (
	"context"
	"io"
	"regexp"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

const (
	// maxCopying is how many copies of a policy are pending at a time. It leaves a part of the account's quota free.
	maxCopying = 5
	maxARN     = 2048
	// volumeTag names the volume on the copy of a snapshot, which has no VolumeId.
	volumeTag = "aws:dlm:volume"
)

var scheduleName = regexp.MustCompile(`^[0-9A-Za-z _-]{1,120}$`)

// ValidName reports whether name is a valid schedule name.
func ValidName(name string) bool { return scheduleName.MatchString(name) }

func (in *copyRequest) valid() bool {
	is := func(kind ids.Kind, id string) bool { return ids.Check(kind, id) == nil }
	return is(policyKind, in.Policy) && len(in.Role) <= maxARN && len(in.Orders) <= maxOrders &&
		!slices.ContainsFunc(in.Orders, func(o order) bool {
			l := &o.Label
			return l.Policy != in.Policy || !ValidName(l.Schedule) || !o.Rule.Retention.Valid() ||
				!is(ids.Volume, l.Target) && !is(ids.Instance, l.Target) || len(o.Tags) > tags.MaxTags ||
				!in.Images && !is(ids.Volume, o.Volume)
		})
}

// receiver handles one request of the paired region.
type receiver struct {
	actor
	expiry
	copies  map[string][]*part // keyed by source ID; an image comes before its snapshots
	pending int
	changed bool // a copy has begun or has ended
}

// receive starts the copies that the paired region asks for, unless they exist, and reports their states.
func (s *Service) receive(
	ctx context.Context, account string, in *copyRequest, _ io.Reader,
) (*[]outcome, io.ReadCloser, error) {
	if !in.valid() {
		return nil, nil, Invalidf("The request for copies is invalid.")
	}
	peer, err := s.cfg.Regions.PeerOf(ctx, account)
	if err != nil {
		return nil, nil, err
	}
	r := &receiver{actor: actor{s, account, in.Role, ARN(peer, account, in.Policy)}, copies: map[string][]*part{},
		expiry: expiry{Role: in.Role, Source: peer, Images: in.Images}}
	// true selects the copies that this region already has.
	have, err := s.readInventory(ctx, account, in.Policy, in.Images, true)
	if err != nil {
		return nil, nil, err
	}
	for _, b := range have.backups {
		for _, p := range b.parts {
			r.copies[p.tag(originalTag)] = append(r.copies[p.tag(originalTag)], p)
			// An image and its snapshots count as one pending copy.
			if p.pending && p.image == in.Images {
				r.pending++
			}
		}
	}
	outcomes := make([]outcome, len(in.Orders))
	for n := range in.Orders {
		if outcomes[n].State, err = r.advance(ctx, &in.Orders[n]); err != nil {
			outcomes[n] = outcome{copyWaiting, explain(err), concernsOperator(err)}
		}
	}
	if !r.changed {
		return &outcomes, nil, nil
	}
	// The expiry row lets this region delete expired copies without the paired region.
	return &outcomes, nil, s.cfg.Tables.Update(ctx, account, func(tx table.Tx) error {
		if old, err := expiries.Load(tx, in.Policy); err != nil {
			return err
		} else if old != nil && (old.Images != in.Images || old.Source == s.cfg.Region) {
			return Invalidf("This region knows %s as another policy.", in.Policy)
		}
		return expiries.Put(tx, in.Policy, &r.expiry)
	})
}

// advance advances a copy order by one step, and returns its state.
func (r *receiver) advance(ctx context.Context, o *order) (string, error) {
	if o.Rule.Region != r.cfg.Region {
		return "", Invalidf("The paired region is %s, not %s.", r.cfg.Region, errs.Clip(o.Rule.Region))
	}
	switch parts := r.copies[o.Original]; {
	// There is no copy yet; start one below.
	case len(parts) == 0 || parts[0].image != r.Images:
	case parts[0].pending:
		return copyStarted, nil
	case parts[0].complete():
		r.changed = true
		// The state of a finished copy is its ID.
		return parts[0].id, nil
	case slices.ContainsFunc(parts, (*part).complete) && time.Since(parts[0].created) < time.Hour:
		// Each failed attempt at this image leaves locked snapshots behind, so retry at most hourly.
		return "", errs.New(errs.Internal, "", "%s", parts[0].failure)
	default: // delete the failed copy; the next request starts a new one
		if err := r.remove(ctx, slices.DeleteFunc(slices.Clone(parts), (*part).complete)); err != nil {
			return "", err
		}
		return "", errs.New(errs.Internal, "", "%s", parts[0].failure)
	}
	if r.pending >= maxCopying {
		return copyWaiting, nil
	}
	if err := r.begin(ctx, o); err != nil {
		return "", err
	}
	r.pending, r.changed = r.pending+1, true
	return copyStarted, nil
}

func (r *receiver) begin(ctx context.Context, o *order) error {
	now := r.cfg.Records.Time()
	// The copy gets these reserved tags, and a snapshot lock for its retention period.
	m := snapshot.Management{
		Tags:     append(o.Label.tags(o.Rule.Retention, now), tags.Tag{Key: originalTag, Value: o.Original}),
		LockDays: min(int(o.Rule.Retention.after(now.Latest).Sub(now.Latest)/day), maxDays),
	}
	p := parameters{"SourceRegion": r.Source, "Description": o.Label.description()}
	if o.Rule.Encrypted {
		p["Encrypted"] = "true"
	}
	if o.Rule.Key != "" {
		p["KmsKeyId"] = o.Rule.Key
	}
	if r.Images {
		p["SourceImageId"], p["Name"] = o.Original, o.Label.imageName()
		p.tag(o.Tags, "image", "snapshot")
		return r.call(snapshot.WithManagement(ctx, m), "CopyImage", p)
	}
	p["SourceSnapshotId"], m.Tags = o.Original, append(m.Tags, tags.Tag{Key: volumeTag, Value: o.Volume})
	p.tag(o.Tags, "snapshot")
	return r.call(snapshot.WithManagement(ctx, m), "CopySnapshot", p)
}

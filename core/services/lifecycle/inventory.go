package lifecycle

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The tags of backups and their copies. AWS has the first four.
const (
	managedTag  = "dlm:managed"
	policyTag   = "aws:dlm:lifecycle-policy-id"
	scheduleTag = "aws:dlm:lifecycle-schedule-name"
	expiresTag  = "aws:dlm:expirationTime"
	targetTag   = "aws:dlm:target"
	runTag      = "aws:dlm:run"
	timeTag     = "aws:dlm:creationTime"
	copyTag     = "aws:dlm:copy"    // on a backup: copyWaiting, copyStarted, or the id of its complete copy
	originalTag = "aws:dlm:copy-of" // on a copy: the id of the backup

	copyWaiting, copyStarted = "waiting", "started"
)

// part is a snapshot or an image that a policy has made.
type part struct {
	id      string
	image   bool
	volume  string // volume of a snapshot that is not a copy
	tags    tags.Set
	created time.Time
	pending bool
	failure string // empty unless it has failed
	locked  bool   // locked or archived; as in AWS, only its owner deletes an archived snapshot
}

func (p *part) tag(key string) string {
	value, _ := p.tags.Get(key)
	return value
}

func (p *part) complete() bool { return !p.pending && p.failure == "" }

// backup is the output of one run for one target: snapshots of the same instant, or an image and its snapshots.
type backup struct {
	series
	run     int64
	parts   []*part // the image first
	expires time.Time
	whole   bool // no part is known to be missing
}

// series names the backups that count together for retention.
type series struct{ schedule, target string }

func (b *backup) has(f func(*part) bool) bool { return slices.ContainsFunc(b.parts, f) }
func (b *backup) pending() bool               { return b.has(func(p *part) bool { return p.pending }) }
func (b *backup) created() time.Time          { return b.parts[0].created }

func (b *backup) failure() (text string) {
	for _, p := range b.parts {
		text = cmp.Or(text, p.failure)
	}
	return text
}

func (b *backup) complete() bool { return b.whole && !b.pending() && b.failure() == "" }

// partsTag describes how many snapshots of an instance belong together.
const partsTag = "aws:dlm:snapshot-count"

// inventory holds an account's existing backups for one policy.
type inventory struct {
	backups []*backup // the newest first
	// By volume or instance ID, the time of the latest backup that this policy did not create.
	latest map[string]time.Time
}

// readInventory lists a policy's backups. If copies is set, it lists this region's cross-region copies of them instead.
func (s *Service) readInventory(ctx context.Context, account, policy string, images, copies bool) (*inventory, error) {
	var parts []*part
	latest, clock := map[string]time.Time{}, s.cfg.Records.Time()
	add := func(p *part, of string) {
		// Other backups only update latest, unless they are dated in the future.
		if p.tag(policyTag) == policy && (p.tag(originalTag) != "") == copies {
			parts = append(parts, p)
		} else if p.complete() && p.created.After(latest[of]) && !p.created.After(clock.Latest) {
			latest[of] = p.created
		}
	}
	own := records.Selection{Account: account, Owners: []string{account}}
	err := s.cfg.Records.EachSnapshot(ctx, own, func(r *records.Snapshot, tagged tags.Set) bool {
		p := &part{id: r.ID, volume: r.Volume, tags: tagged, created: records.Time(r.Started),
			pending: r.State == records.SnapshotPending, locked: r.Lock.Protects(clock) || r.Tier.Archived != 0}
		if r.State == records.SnapshotError {
			p.failure = r.ID + " has failed: " + r.Message
		}
		add(p, r.Volume)
		return true
	})
	if err == nil && images {
		err = s.cfg.Records.EachImage(ctx, own, func(r *records.Image, tagged tags.Set) bool {
			p := &part{id: r.ID, image: true, tags: tagged, created: records.Time(r.Created),
				pending: r.State == records.ImagePending,
				locked:  r.ProtectionState(clock.Earliest) != records.Unprotected}
			if r.State == records.ImageFailed {
				p.failure = r.ID + " has failed: " + r.Reason.Message
			}
			add(p, r.FromInstance)
			return true
		})
	}
	return &inventory{group(parts, images), latest}, err
}

// group assembles parts into backups, newest first. It sorts by run number, because clocks can be wrong.
func group(parts []*part, images bool) []*backup {
	found := map[[3]string]*backup{}
	for _, p := range slices.Backward(parts) { // the images come first
		key := [3]string{p.tag(targetTag), p.tag(runTag), p.tag(timeTag)}
		b := found[key]
		if b == nil {
			b = &backup{series: series{p.tag(scheduleTag), p.tag(targetTag)}}
			b.run, _ = strconv.ParseInt(p.tag(runTag), 10, 64)
			found[key] = b
		}
		if expires, err := time.Parse(time.RFC3339, p.tag(expiresTag)); err == nil && expires.After(b.expires) {
			b.expires = expires
		}
		count, _ := strconv.Atoi(p.tag(partsTag))
		b.parts = append(b.parts, p)
		// An image backup needs its image, and a multi-volume backup all of its snapshots.
		b.whole = b.parts[0].image == images && len(b.parts) >= count
	}
	return slices.SortedFunc(maps.Values(found), func(a, b *backup) int {
		return cmp.Or(cmp.Compare(b.run, a.run), b.created().Compare(a.created()), cmp.Compare(a.target, b.target))
	})
}

// target is a volume or an instance.
type target struct {
	id, host string
	tags     tags.Set
	selected bool     // whether the policy selects it
	excluded []string // the instance's data volumes that are excluded by tag
	volumes  int      // number of volumes of an instance, without the excluded ones
}

func hasAny(have tags.Set, wanted []tags.Tag) bool {
	return slices.ContainsFunc(wanted, func(t tags.Tag) bool { return slices.Contains(have, t) })
}

func (p *Plan) selects(have tags.Set) bool {
	return p.Default && !hasAny(have, p.ExcludeTags) || hasAny(have, p.TargetTags)
}

// readTargets returns all volumes or all instances of an account, by id.
func (s *Service) readTargets(ctx context.Context, account string, p *Plan) (map[string]*target, error) {
	all := map[string]*target{}
	if p.Instances {
		return all, s.cfg.Records.View(ctx, func(v kv.View) error {
			return records.Scan(v, records.InstancePrefix+account, func(_ []byte, i *records.Instance) (err error) {
				if i.Desired != records.Terminated && i.State != records.Terminated {
					all[i.ID], err = p.instanceTarget(v, i)
				}
				return err
			})
		})
	}
	return all, s.cfg.Records.EachVolume(ctx, records.Selection{Account: account}, func(
		v kv.View, d *records.Volume, tagged tags.Set,
	) (bool, error) {
		t := &target{id: d.ID, host: d.Host, tags: tagged}
		t.selected = !d.Deleting && p.selects(tagged) && !slices.Contains(p.ExcludeTypes, d.Type)
		all[d.ID] = t
		if t.selected && p.ExcludeBoot && d.Instance != "" {
			i, _, err := records.GetInstance(v, account, d.Instance)
			if err != nil {
				return false, err
			}
			disk := i.Attachment(d.ID)
			t.selected = disk == nil || disk.Device != i.RootName
		}
		return true, nil
	})
}

func (p *Plan) instanceTarget(v kv.View, i *records.Instance) (*target, error) {
	tagged, err := tags.Of(v, i.Account, i.ID)
	t := &target{id: i.ID, host: i.Host, tags: tagged, selected: p.selects(tagged)}
	if err != nil || !t.selected || p.Images {
		return t, err
	}
	for _, d := range i.Disks {
		switch ofVolume, err := tags.Of(v, i.Account, d.Volume); {
		case err != nil:
			return nil, err
		case d.Leaving(), d.Device == i.RootName && p.ExcludeBoot:
		case d.Device != i.RootName && hasAny(ofVolume, p.ExcludeTags):
			t.excluded = append(t.excluded, d.Volume)
		default:
			t.volumes++
		}
	}
	t.selected = t.volumes > 0
	return t, nil
}

// userTags merges the user tags of the lists, dropping reserved tags and those over the tag limit. The first tag with
// a key wins.
func userTags(lists ...[]tags.Tag) (all []tags.Tag) {
	for _, t := range slices.Concat(lists...) {
		taken := slices.ContainsFunc(all, func(other tags.Tag) bool { return other.Key == t.Key })
		// Leave room for managedTag.
		if !taken && t.Key != managedTag && !strings.HasPrefix(t.Key, "aws:") && len(all) < tags.MaxTags-1 {
			all = append(all, t)
		}
	}
	return all
}

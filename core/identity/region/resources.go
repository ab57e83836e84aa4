package region

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Bucket settings, multi-Region keys and secrets are replicated by one exchange: a region sends its copy of a resource,
// the peer merges that copy and responds with its own, and the sender merges the response.
//
// Merging in both directions is what makes a restore safe. If the primary region simply overwrote the replica, a
// restored primary would bring back an old policy, or drop key material that the secondary has encrypted data with.
//
// For the same reason, a missing resource is never taken for a deleted one. Each region remembers the links (see
// [Copy]) that it has seen end, and only those end in the other region.

// Stamp orders the changes of one setting, in Unix nanoseconds. The higher stamp wins. Each setting has its own, so
// that changing one setting on a restored server does not spread the outdated values of the others.
type Stamp int64

// Next returns the stamp of a local change. The change wins over the value that it replaces, whatever the clocks say.
func (s Stamp) Next() Stamp { return max(Stamp(time.Now().UnixNano()), s+1) }

// CheckStamps rejects stamps from the peer that are so high that Next could overflow.
func CheckStamps(all ...Stamp) error {
	if slices.Max(all) > Stamp(time.Now().AddDate(100, 0, 0).UnixNano()) {
		return Malformed("time of a change")
	}
	return nil
}

// Malformed returns the error for something that the peer should never have sent.
func Malformed(what string) error {
	return errs.New(errs.Invalid, "", "The paired region has sent an invalid %s.", what)
}

// Copy is one region's state of a replicated resource. The zero value means that the resource is not replicated.
type Copy struct {
	// Link identifies the relationship between the two copies. A later resource with the same name has another link.
	Link string
	// Version is equal in both regions once they have converged. It must not be derived from a secret.
	Version  string
	Document json.RawMessage `json:",omitempty"` // nil while replication is turned off in this region
}

// NewCopy returns a Copy whose version is derived from the given values.
func NewCopy(link string, document any, version ...any) (Copy, error) {
	text, err := json.Marshal(document)
	return Copy{link, VersionOf(link, version...), text}, err
}

// VersionOf returns the version that NewCopy derives.
func VersionOf(link string, values ...any) string {
	return fmt.Sprintf("%.12x", sha256.Sum256(fmt.Append(nil, link, values)))
}

// ErrGone is returned by [Resources.Merge] for a resource that this region lacks and cannot recreate. It ends the link.
var ErrGone = errors.New("region: the resource does not exist here")

// Resources is a service's side of the exchange. Its methods may run concurrently, also for one resource. Names and
// copies may come from a hostile peer: no method may touch another account, or remove locked data or key material.
type Resources interface {
	// Names lists an account's resources that may be replicated.
	Names(ctx context.Context, account string) ([]string, error)
	// Changed returns the resource that a control shard row belongs to. An empty account means none, and an empty name
	// all of the account. value is nil for a deleted row.
	Changed(key, value []byte) (account, name string)
	// Export reads the local copy, bypassing caches.
	Export(ctx context.Context, account, name string) (Copy, error)
	// Merge applies what is newer in the peer's copy. It creates the resource or its link only if create is set, so
	// that it cannot undo a concurrent deletion.
	Merge(ctx context.Context, account, name string, theirs Copy, create bool) error
	// Unlink ends a link that has ended in the other region.
	Unlink(ctx context.Context, account, name, link string) error
	// Converged is called after this region has found both copies equal.
	Converged(ctx context.Context, account, name string) error
	// Losses reports what the peer lacks of an account's resources.
	Losses(ctx context.Context, account string, found func(resource, reason string)) error
}

// Resource names a replicated resource.
type Resource struct{ Account, Service, Name string }

func (r Resource) row() string { return r.Service + "/" + r.Name }

// linkRecord is what this region remembers about a replicated resource.
type linkRecord struct {
	Link    string    // the link that the resource had when it was last exported
	Ended   []string  `json:",omitempty"` // earlier links, the oldest first
	EndedAt time.Time `json:",omitzero"`
	Settled bool      `json:",omitempty"` // neither region had a link at the last exchange
	Synced  string    `json:",omitempty"` // the version that both regions last had
	Problem string    `json:",omitempty"` // why the last exchange was refused
}

const (
	maxEnded    = 16
	keepEnded   = 400 * 24 * time.Hour // longer than the age of any backup that is likely to be restored
	maxSettled  = 1000                 // records of deleted resources, for each account and service
	maxRounds   = 4
	maxLinkID   = 64
	maxName     = 512
	syncTimeout = time.Minute
)

var links = table.Table[linkRecord]{Prefix: "replica.l", NoAuthority: true} // keyed by Resource.row

// exchange is both the request and the response.
type exchange struct {
	Service, Name string
	Copy
	Ended   []string
	Refusal string `json:",omitempty"` // why the peer has not merged the request
}

var exchangeCall = Endpoint[exchange, exchange]{Name: "resources/exchange"}

// Replicate registers the resources of a service, by its signing name. It must be called before [Service.Serve] and
// [Service.RunReplication].
func (s *Service) Replicate(service string, r Resources) {
	if s != nil {
		s.resources[service] = r
	}
}

// changeLink commits a change of a resource's record, unless change leaves the record as it is.
func (s *Service) changeLink(ctx context.Context, r Resource, change func(*linkRecord) error) error {
	return table.Store{KV: s.cfg.State.store}.Update(ctx, r.Account, func(tx table.Tx) error {
		l, err := links.Load(tx, r.row())
		if err != nil {
			return err
		}
		l = cmp.Or(l, new(linkRecord))
		before := fmt.Sprint(*l)
		if err := change(l); err != nil {
			return err
		}
		now := kv.TimeOf(s.cfg.State.store)
		if l.Link == "" && (l.Ended == nil || now.Untrusted == nil && now.Earliest.Sub(l.EndedAt) > keepEnded) {
			return links.Delete(tx, r.row())
		} else if fmt.Sprint(*l) == before {
			return nil
		}
		return links.Put(tx, r.row(), l)
	})
}

// export returns the local copy. It records the copy's link before the peer can learn of it, so a recorded link that
// the resource no longer has must have been ended here. A restore rolls back the record together with the resource.
func (s *Service) export(ctx context.Context, r Resource) (*exchange, error) {
	own := &exchange{Service: r.Service, Name: r.Name}
	return own, s.changeLink(ctx, r, func(l *linkRecord) (err error) {
		if own.Copy, err = s.resources[r.Service].Export(ctx, r.Account, r.Name); err != nil {
			return err
		}
		if l.Link != "" && l.Link != own.Link {
			ended := append(l.Ended[max(0, len(l.Ended)+1-maxEnded):], l.Link)
			*l = linkRecord{Ended: ended, EndedAt: time.Now().UTC()}
		}
		l.Link, l.Settled, own.Ended = own.Link, l.Settled && own.Link == "", l.Ended
		return nil
	})
}

// receive applies the peer's side of an exchange, and returns this region's side.
func (s *Service) receive(ctx context.Context, r Resource, theirs *exchange) (*exchange, error) {
	if len(theirs.Link) > maxLinkID || theirs.Link == "" && theirs.Document != nil {
		return nil, Malformed("link")
	}
	service := s.resources[r.Service]
	before, err := s.export(ctx, r)
	if err != nil {
		return nil, err
	}
	if before.Link != "" && slices.Contains(theirs.Ended, before.Link) {
		if err := service.Unlink(ctx, r.Account, r.Name, before.Link); err != nil {
			return nil, err
		}
		s.audit(ctx, r, "EndReplication")
		before.Copy = Copy{}
	}
	var refusal error
	if theirs.Document != nil && theirs.Version != before.Version && !slices.Contains(before.Ended, theirs.Link) {
		refusal = service.Merge(ctx, r.Account, r.Name, theirs.Copy, before.Link != theirs.Link)
	}
	own, err := s.export(ctx, r)
	if err != nil {
		return nil, err
	}
	if own.Version != before.Version {
		s.audit(ctx, r, "ImportReplica")
	}
	if errors.Is(refusal, ErrGone) {
		own.Ended = append(own.Ended, theirs.Link)
	} else if refusal != nil && errs.OfServer(refusal) {
		return nil, refusal
	} else if refusal != nil {
		own.Refusal = s.cfg.Name + ": " + explain(refusal)
	}
	return own, s.changeLink(ctx, r, func(l *linkRecord) error {
		l.Synced, l.Problem = "", printable(strings.TrimSpace(own.Refusal+" "+theirs.Refusal))
		l.Settled = l.Link == "" && theirs.Link == ""
		if own.Version == theirs.Version {
			l.Synced = own.Version
		}
		return nil
	})
}

func (s *Service) audit(ctx context.Context, r Resource, action string) {
	who := iam.AccountRoot(r.Account)
	s.BeginCall(ctx, &who, r.Service+":"+action).End(map[string]any{"Name": r.Name}, nil, nil)
}

func (s *Service) checkResource(r Resource) error {
	if s.resources[r.Service] == nil || r.Name == "" || len(r.Name) > maxName {
		return Malformed("resource name")
	}
	return nil
}

func (s *Service) serveExchange(
	ctx context.Context, account string, in *exchange, _ io.Reader,
) (*exchange, io.ReadCloser, error) {
	r := Resource{account, in.Service, in.Name}
	if err := s.checkResource(r); err != nil {
		return nil, nil, err
	}
	own, err := s.receive(kv.WithReserve(ctx, kv.ReserveHalf), r, in) // the change may revoke access
	return own, nil, err
}

// SyncNow tries to replicate a change before its request returns. After a failure, the background job takes over.
func (s *Service) SyncNow(ctx context.Context, r Resource) {
	if s.currentState().shares(r.Account) {
		ctx, cancel := context.WithTimeout(ctx, controlTimeout)
		defer cancel()
		_, _ = s.sync(ctx, r, true)
	}
}

// sync exchanges a resource, and reports whether nothing is left to do. With fetch, it asks the peer even if the
// resource is unknown here.
func (s *Service) sync(ctx context.Context, r Resource, fetch bool) (done bool, _ error) {
	reserved, cancel := context.WithTimeout(kv.WithReserve(ctx, kv.ReserveHalf), syncTimeout)
	defer cancel()
	own, err := s.export(reserved, r)
	if err != nil || !s.currentState().shares(r.Account) || own.Document == nil && own.Ended == nil && !fetch {
		return true, err
	}
	// A further round tells the peer what has become of its response.
	for range maxRounds {
		sent := own
		theirs, err := exchangeCall.Call(reserved, s, r.Account, sent, nil)
		if err != nil {
			return false, err
		}
		if own, err = s.receive(reserved, r, theirs); err != nil {
			return false, err
		}
		switch {
		case own.Version != sent.Version || own.Refusal != sent.Refusal || !slices.Equal(own.Ended, sent.Ended):
		case own.Document == nil || own.Version != theirs.Version:
			return own.Version == theirs.Version, nil
		default:
			return true, s.resources[r.Service].Converged(ctx, r.Account, r.Name)
		}
	}
	return false, nil
}

// Progress reports whether the peer has confirmed a version of a resource. If not, problem is what prevents that, or
// empty while the change is on its way.
func (s *Service) Progress(ctx context.Context, r Resource, version string) (synced bool, problem string, err error) {
	if !s.currentState().shares(r.Account) {
		return false, "The account is no longer shared with a paired region.", nil
	}
	err = table.Store{KV: s.cfg.State.store}.View(ctx, func(v kv.View) error {
		l, err := links.Get(v, r.Account, r.row())
		if l != nil {
			synced, problem = l.Synced == version, l.Problem
		}
		return err
	})
	return synced, problem, err
}

package region

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

const (
	tokenPrefix   = "aureole-region-"
	tokenLifetime = time.Hour
	maxAddresses  = 16
)

// token is the pairing token that one region's operator passes to the other.
type token struct {
	Site
	Secret   string   `json:"secret"`
	Accounts []string `json:"accounts"`
}

// invitation is the stored record of a pairing token that this region issued.
type invitation struct {
	Hash     []byte // hash of the secret
	Expires  time.Time
	Accounts []string
}

func (i *invitation) valid() bool { return i != nil && time.Now().Before(i.Expires) }

func hashOf(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// pairCall presents a pairing token's secret to its issuer, with the caller's address.
var pairCall = Endpoint[token, struct{}]{Name: "pair", control: true}

// Reach describes how others reach this region. The defaults are the addresses of this node's listeners.
type Reach struct {
	Addresses []string `json:"addresses,omitempty"` // HOST:PORT for the peer
	Endpoint  string   `json:"endpoint,omitempty"`  // HOST:PORT for clients
}

var (
	regionName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
	hostPort   = regexp.MustCompile(`^([\w.-]+|\[[\w:.]+\]):\d+$`)
)

func (s *Site) check() error {
	if len(s.Name) > 64 || !regionName.MatchString(s.Name) {
		return errs.New(errs.Invalid, "", "The name of a paired region has up to 64 letters, digits and hyphens.")
	}
	if len(s.Addresses) == 0 || len(s.Addresses) > maxAddresses {
		return errs.New(errs.Invalid, "", "A region must have 1 to %d addresses.", maxAddresses)
	}
	for _, address := range append(slices.Clip(s.Addresses), s.Endpoint) {
		if len(address) > 260 || !hostPort.MatchString(address) {
			return errs.New(errs.Invalid, "", "The address %q is not of the form HOST:PORT.", errs.Clip(address))
		}
	}
	return nil
}

// ownSite returns the site of this region, and gives p a key if it has none.
func (s *Service) ownSite(p *pairRecord, r Reach) (site Site, err error) {
	anyHost := func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return net.ParseIP(host).IsUnspecified()
	}
	switch {
	case p.Peer != nil:
		return site, errs.New(errs.Conflict, "", `This region is paired with %s. Run "aureole region cut" first.`,
			p.Peer.Name)
	case s.cfg.Listen == "":
		return site, errs.New(errs.Conflict, "", "The other region could not call this server. Start it with "+
			"--region-listen, such as --region-listen :9005.")
	case len(r.Addresses) == 0 && anyHost(s.cfg.Listen):
		return site, errs.New(errs.Invalid, "",
			"Use --address HOST:PORT to specify how the other region reaches this one.")
	case len(r.Addresses) == 0:
		r.Addresses = []string{s.cfg.Listen}
	}
	site = Site{Name: s.cfg.Name, Addresses: r.Addresses, Endpoint: cmp.Or(r.Endpoint, s.cfg.Endpoint)}
	if anyHost(site.Endpoint) {
		host, _, _ := net.SplitHostPort(r.Addresses[0])
		_, port, _ := net.SplitHostPort(site.Endpoint)
		site.Endpoint = net.JoinHostPort(host, port)
	}
	if p.Sealed == nil {
		seed := make([]byte, ed25519.SeedSize)
		rand.Read(seed) // never fails
		p.Sealed = s.link.sealer.Seal(pairs.Prefix, iam.NewSecret(string(seed)))
	}
	key, err := s.link.privateKey(p)
	if err != nil {
		return site, err
	}
	site.Key = key.Public().(ed25519.PublicKey)
	return site, site.check()
}

// CreateToken returns a token for [Service.Pair] in the other region, which then replicates the accounts. The token
// works once and for an hour, and replaces any earlier token.
func (s *Service) CreateToken(ctx context.Context, r Reach, shared []string) (string, error) {
	t := token{Secret: rand.Text(), Accounts: slices.Compact(slices.Sorted(slices.Values(shared)))}
	for _, id := range t.Accounts {
		if err := s.checkShareable(ctx, id); err != nil {
			return "", err
		}
	}
	err := s.update(ctx, func(_ table.Tx, p *pairRecord) (err error) {
		p.Invitation = &invitation{hashOf(t.Secret), time.Now().Add(tokenLifetime), t.Accounts}
		t.Site, err = s.ownSite(p, r)
		return err
	})
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(t)
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(text), err
}

func parseToken(text string) (t token, err error) {
	encoded, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	document, err := base64.RawURLEncoding.DecodeString(encoded)
	if !ok || err != nil || json.Unmarshal(document, &t) != nil {
		return t, errs.New(errs.Invalid, "", `That is not a complete token from "aureole region token".`)
	}
	return t, nil
}

func (s *Service) checkPeer(peer *Site) error {
	if strings.EqualFold(peer.Name, s.cfg.Name) {
		return errs.New(errs.Conflict, "", "Both regions are named %s. Restart one of them with another --region. "+
			"Choose the one without instances, subnets and KMS keys, whose zones and ARNs have the name; buckets, "+
			"objects and users stay as they are.", s.cfg.Name)
	}
	return peer.check()
}

// Pair joins this region with the region that has made a token, and replicates the accounts that the token names. It
// may be repeated after a failure. The error has the kind Conflict for equal names of regions, and for accounts that
// exist here.
func (s *Service) Pair(ctx context.Context, text string, r Reach) error {
	t, err := parseToken(text)
	if err != nil {
		return err
	}
	if err := s.checkPeer(&t.Site); err != nil {
		return err
	}
	// Skip the accounts that an earlier attempt has replicated.
	t.Accounts = slices.DeleteFunc(t.Accounts, s.currentState().shares)
	for _, id := range t.Accounts {
		if err := s.checkAbsent(ctx, id); err != nil {
			return err
		}
	}
	if !s.currentState().isPeer(t.Key) {
		if err := s.redeem(ctx, &t, r); err != nil {
			return err
		}
	}
	for _, id := range t.Accounts {
		if err := s.ReplicateAccount(ctx, id, false); err != nil {
			return errs.New(errs.Conflict, "", "The regions are paired, but the account %s is not replicated yet: %s "+
				"Then repeat this command.", id, explain(err))
		}
	}
	return nil
}

// redeem redeems a pairing token, which makes the two regions peers.
func (s *Service) redeem(ctx context.Context, t *token, r Reach) error {
	own := token{Secret: t.Secret}
	err := s.update(ctx, func(_ table.Tx, p *pairRecord) (err error) {
		own.Site, err = s.ownSite(p, r)
		return err
	})
	if err != nil {
		return err
	}
	response, err := s.call(ctx, &t.Site, call{name: pairCall.Name, in: &own, out: new(struct{})})
	if err != nil {
		return err
	}
	defer response.Close()
	return s.update(ctx, func(_ table.Tx, p *pairRecord) error {
		_, err := s.ownSite(p, r) // fails if this region was paired with another meanwhile
		p.Peer, p.Invitation = &t.Site, nil
		return err
	})
}

func (s *Service) servePair(ctx context.Context, _ string, in *token, _ io.Reader) (*struct{}, io.ReadCloser, error) {
	// Pin the key that the TLS handshake has proved, not the one in the request.
	in.Key = ctx.Value(callerKey{}).(ed25519.PublicKey)
	if s.currentState().isPeer(in.Key) { // the first response was lost
		return nil, nil, nil
	}
	return nil, nil, s.update(ctx, func(tx table.Tx, p *pairRecord) error {
		if !p.Invitation.valid() || subtle.ConstantTimeCompare(p.Invitation.Hash, hashOf(in.Secret)) != 1 {
			return errs.New(errs.Invalid, "", "The token has expired, was used, or was replaced by a newer token.")
		}
		for _, id := range p.Invitation.Accounts {
			if err := s.planShare(tx, id); err != nil {
				return err
			}
		}
		p.Peer, p.Invitation = &in.Site, nil
		return s.checkPeer(p.Peer)
	})
}

// Unpair unpairs the regions and revokes any pairing token, without contacting the peer. Calls in progress fail. This
// region becomes the home of all accounts that were shared. They stay guarded, because the other region still knows
// their keys.
func (s *Service) Unpair(ctx context.Context) error {
	return s.update(ctx, func(tx table.Tx, p *pairRecord) error {
		*p = pairRecord{Limit: p.Limit}
		for row, err := range accounts.List(tx.View, "", table.Range{}) {
			if err != nil {
				return err
			}
			if err := accounts.Put(tx, row.Name, &accountRecord{Cut: true}); err != nil {
				return err
			}
		}
		return nil
	})
}

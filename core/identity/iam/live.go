package iam

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Live tracks the credentials that opened a long-lived connection, so that their revocation can be detected. Background
// work uses a [PrincipalRef] instead, and continues when its credentials are revoked. Values are comparable.
type Live struct {
	iam           *Service
	session       *session // nil for an access key
	keyID, userID string
	secret        Secret // secret of an access key, which can be replaced under the same id
}

// Live starts tracking a credential that has just authenticated a request.
func (s *Service) Live(c *Credential) Live {
	return Live{s, c.Principal.session, c.Principal.AccessKeyID, c.Principal.UserID, c.Secret}
}

// TrackPrincipal is like [Service.Live] for a principal. The error is of kind Denied if its access key is revoked
// already.
func (s *Service) TrackPrincipal(ctx context.Context, p Principal) (*Live, error) {
	c := Credential{Principal: p}
	if p.session == nil {
		now, err := s.Secret(ctx, p.AccessKeyID)
		if err != nil {
			return nil, revoked(err)
		}
		c.Secret = now.Secret
	}
	return new(s.Live(&c)), nil
}

// Principal returns the principal with its current data. The error is of kind Denied if a new request with the
// credentials would be refused, except that the connection outlasts the expiry of a session, as in AWS. The connection
// does not outlast a sign-in. [ErrUnreadable] means that there is no decision.
func (l *Live) Principal(ctx context.Context) (Principal, error) {
	ses, now := l.session, time.Now()
	if ses == nil {
		c, err := l.iam.Secret(ctx, l.keyID)
		if err != nil || c.Principal.UserID != l.userID || c.Secret.Reveal() != l.secret.Reveal() {
			return Principal{}, revoked(err)
		}
		return c.Principal, nil
	}
	p, err := l.iam.sessionPrincipal(ses)
	// A session also ends when the master key version that encrypted its token is retired.
	if err != nil || l.iam.sealer.retired(ses.sealedBy, now) || ses.SignIn != nil && now.Unix() >= ses.SignIn.Ends {
		return Principal{}, revoked(err)
	}
	return p, nil
}

func revoked(cause error) error {
	if errors.Is(cause, ErrUnreadable) {
		return cause
	}
	return errs.New(errs.Denied, AccessDenied, "The credentials have been changed or revoked.")
}

package iam

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/attempts"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Reasons of the errors of [SignIns].
const (
	AuthenticationFailed   errs.Reason = "AuthenticationFailed"
	PasswordChangeRequired errs.Reason = "PasswordChangeRequired"
	PasswordExpired        errs.Reason = "PasswordExpired"
	MFARequired            errs.Reason = "MFARequired"
	TooManyAttempts        errs.Reason = "TooManyAttempts"
)

// Lifetimes.
const (
	SignInLifetime = 12 * time.Hour
	LinkLifetime   = 15 * time.Minute
)

// Limits on sign-in and grant rows. When one is exceeded, the oldest row of the holder with the most rows is evicted.
const (
	maxSignInsPerHolder  = 100
	maxSignInsPerAccount = MaxUsers
)

// SignIns lets people sign in to the console and to the AWS CLI. A sign-in is a row, and its sessions are valid only
//
//   - while that row exists, which signing out removes;
//   - while the access key, the password or the identity provider that it began with exists unchanged;
//   - until it expires, which cannot be postponed.
//
// Every session that is made with a session of a sign-in belongs to the same sign-in.
type SignIns struct {
	iam              *Service
	passwords, codes *attempts.Limiter
}

// signIn is a session's reference to its sign-in.
type signIn struct {
	Account, ID string // account and ID of the row
	Key         string `json:",omitempty"` // the access key that the sign-in began with
	Entity      string `json:",omitempty"` // otherwise the id of the user with the password, or of the provider
	Proof       []byte // see directory.proofOf
	Ends        int64  // unix seconds
}

// proofOf returns a hash of the current state of the credential that started a sign-in, or nil if that credential is no
// longer usable.
func (d *directory) proofOf(in *signIn) []byte {
	var state string
	switch r := d.byID[in.Entity].(type) {
	case *userRecord:
		if r.Login != nil {
			state = r.Login.state()
		}
	case *providerRecord:
		state = r.ID
	default:
		if c, ok := d.creds[in.Key]; ok {
			state = c.Principal.UserID + " " + c.Secret.Reveal()
		}
	}
	if state == "" || d.accounts[in.Account].Closed != 0 {
		return nil
	}
	return hashState(state)
}

func (l *loginRecord) state() string { return fmt.Sprintf("%x %d", l.Hashes[0], l.Changed) }

func hashState(state string) []byte {
	sum := sha256.Sum256([]byte(state))
	return sum[:12]
}

func (d *directory) unchanged(in *signIn) bool {
	proof := d.proofOf(in)
	return proof != nil && hmac.Equal(in.Proof, proof)
}

// signedIn reports whether a sign-in's row still exists and its original credential is unchanged.
func (d *directory) signedIn(in *signIn) bool {
	return d.signIns[in.Account][in.ID] != nil && d.unchanged(in)
}

// SignedIn reports whether the principal is a session of a sign-in. Unlike other sessions of a user, such a session may
// call IAM and STS.
func (p *Principal) SignedIn() bool { return p.session != nil && p.session.SignIn != nil }

func authenticationFailed(message string) error {
	return errs.New(errs.Denied, AuthenticationFailed, "%s", message)
}

func tooManyAttempts(wait time.Duration) error {
	return errs.New(errs.Limit, TooManyAttempts, "There have been too many attempts. Try again in %v.",
		(wait + time.Second - 1).Truncate(time.Second))
}

// ready returns an error if this node cannot sign anybody in.
func (si *SignIns) ready() error {
	if si.iam.sealer.Keyless() {
		return errs.New(errs.Unavailable, "", "A compute-only node cannot handle sign-in.")
	}
	return nil
}

// begin stores a sign-in and returns its first session. ses.SignIn has its account, origin and proof. plan, if not nil,
// adds to the commit or refuses it.
func (si *SignIns) begin(
	ctx context.Context, ses session, holder string, lifetime time.Duration, plan func(*directory, *kv.Batch) error,
) (Credential, error) {
	s, in := si.iam, *ses.SignIn
	in.ID, in.Ends, ses.SignIn = rand.Text(), time.Now().Add(lifetime).Unix(), &in
	var parent record
	err := s.update(ctx, in.Account, "iam.SignIn", func(b *kv.Batch) error {
		d := s.cache.dir
		if parent = d.byID[ses.Parent]; parent == nil || !d.unchanged(&in) {
			return authenticationFailed("The credentials have been changed or revoked.")
		}
		if plan != nil {
			if err := plan(d, b); err != nil {
				return err
			}
		}
		d.planSignIn(b, in.Account, in.ID, &signInRecord{Holder: holder, Key: in.Key, Ends: in.Ends})
		return nil
	})
	if err != nil {
		return Credential{}, err
	}
	return s.Sessions.issue(ctx, parent.common(), ses, int(lifetime.Seconds()))
}

// planSignIn adds the row of a sign-in or a grant to b. It removes the rows of the account that have expired, and one
// more if a limit is reached.
func (d *directory) planSignIn(b *kv.Batch, account, id string, r *signInRecord) {
	now, rows, deleted := time.Now(), d.signIns[account], map[string]bool{}
	for _, op := range b.Ops {
		deleted[string(op.Key)] = true
	}
	// count and oldest are per holder. largest is the holder with the most rows.
	count, oldest, total, largest := map[string]int{}, map[string]string{}, 0, r.Holder
	for other, o := range rows {
		switch row := signInRow(account, other); {
		case deleted[string(row)]:
		case o.Ends <= now.Unix():
			b.Delete(row)
		default:
			total++
			if count[o.Holder]++; count[o.Holder] > count[largest] {
				largest = o.Holder
			}
			if first := rows[oldest[o.Holder]]; first == nil || o.Created < first.Created {
				oldest[o.Holder] = other
			}
		}
	}
	if count[r.Holder] >= maxSignInsPerHolder {
		b.Delete(signInRow(account, oldest[r.Holder]))
	} else if total >= maxSignInsPerAccount {
		b.Delete(signInRow(account, oldest[largest]))
	}
	r.Created = now.UnixNano()
	b.Put(signInRow(account, id), schema.Encode(r))
}

// sessionOfKey prepares a sign-in session for a principal that authenticated with its own long-term access key.
func (si *SignIns) sessionOfKey(who *Principal) (session, error) {
	if who.Temporary() || who.entity == nil {
		return session{}, errs.New(errs.Denied, AccessDenied, "Session credentials cannot begin a new sign-in.")
	}
	in := &signIn{Account: who.AccountID, Key: who.AccessKeyID}
	err := si.iam.cache.read(in.Account, func(d *directory) { in.Proof = d.proofOf(in) })
	return session{Parent: who.entity.ID, SignIn: in}, err
}

// secondFactor consumes the MFA code of a sign-in, and returns the current time. It returns 0 for a user without a
// device.
func (si *SignIns) secondFactor(ctx context.Context, account, userID string, code Secret) (int64, error) {
	hasDevice := false
	if err := si.iam.cache.read(account, func(d *directory) {
		u, ok := d.byID[userID].(*userRecord)
		hasDevice = ok && len(u.Devices) > 0
	}); err != nil || !hasDevice {
		return 0, err
	}
	if code.IsZero() {
		return 0, errs.New(errs.Denied, MFARequired, "Enter the code of your MFA device.")
	}
	return time.Now().Unix(), si.iam.MFA.use(ctx, account, userID, Code{Token: code})
}

// WithKey signs in the user or root who has signed a request with an access key. Whoever has an MFA device needs a
// code.
func (si *SignIns) WithKey(ctx context.Context, who Principal, code Secret) (Credential, error) {
	ses, err := si.sessionOfKey(&who)
	if err := cmp.Or(si.ready(), err); err != nil {
		return Credential{}, err
	}
	if ses.MFA, err = si.secondFactor(ctx, who.AccountID, ses.Parent, code); err != nil {
		return Credential{}, err
	}
	return si.begin(ctx, ses, ses.Parent, SignInLifetime, nil)
}

// CreateLink returns a single-use token that signs in like WithKey. It is valid for LinkLifetime.
func (si *SignIns) CreateLink(ctx context.Context, who Principal) (Secret, error) {
	ses, err := si.sessionOfKey(&who)
	if err := cmp.Or(si.ready(), err); err != nil {
		return Secret{}, err
	}
	return si.storeGrant(ctx, linkGrant, ses.SignIn, LinkLifetime, &ses)
}

// WithLink signs in the holder of a token of CreateLink. A missing or wrong code does not use up the link.
func (si *SignIns) WithLink(ctx context.Context, token, code Secret) (Credential, error) {
	var ses session
	invalid := authenticationFailed("The link has been used, has expired, or is not from this server.")
	use, err := si.openGrant(linkGrant, token, &ses, invalid)
	if err != nil {
		return Credential{}, err
	}
	if ses.MFA, err = si.secondFactor(ctx, ses.SignIn.Account, ses.Parent, code); err != nil {
		return Credential{}, err
	}
	return si.begin(ctx, ses, ses.Parent, SignInLifetime, use)
}

// SignOut revokes the sign-in of a principal, with all its sessions.
func (si *SignIns) SignOut(ctx context.Context, who Principal) error {
	if !who.SignedIn() {
		return invalid("The credentials do not belong to a sign-in session.")
	}
	in := who.session.SignIn
	return si.iam.update(ctx, in.Account, "iam.SignOut", func(b *kv.Batch) error {
		b.Delete(signInRow(in.Account, in.ID))
		return nil
	})
}

// grantKind is a type of grant. A grant is a row that the holder of a token can use once. The token is the account id
// followed by random text. Both the row's id and its encryption key are hashes of the token, so the metadata store
// alone reveals nothing.
type grantKind string

// grantsOf is the prefix of a grant's holder name. The access key, the user or the provider of the sign-in follows.
const grantsOf = "grants of "

const (
	linkGrant grantKind = "link"
	codeGrant grantKind = "authorization code"
)

func (k grantKind) derive(token Secret) (id string, sealer *Sealer) {
	name := sha256.Sum256([]byte("id of " + string(k) + " " + token.Reveal()))
	key := sha256.Sum256([]byte("key of " + string(k) + " " + token.Reveal()))
	sealer, _ = NewSealer(key[:]) // the size is right
	return hex.EncodeToString(name[:16]), sealer
}

func (si *SignIns) storeGrant(
	ctx context.Context, k grantKind, in *signIn, lifetime time.Duration, content any,
) (Secret, error) {
	account := in.Account
	token := NewSecret(account + rand.Text())
	id, sealer := k.derive(token)
	// Grants count against a separate holder, so that they do not evict the user's sign-ins.
	r := &signInRecord{
		Holder: grantsOf + in.Key + in.Entity, Key: in.Key, Ends: time.Now().Add(lifetime).Unix(),
		Grant: sealJSON(sealer, id, content),
	}
	return token, si.iam.update(ctx, account, "iam.Grant", func(b *kv.Batch) error {
		si.iam.cache.dir.planSignIn(b, account, id, r)
		return nil
	})
}

// openGrant decrypts a grant into content. The commit that consumes the grant must call use. The argument used is the
// error to return, from openGrant if the grant does not exist, or from use if another commit consumed it first.
func (si *SignIns) openGrant(
	k grantKind, token Secret, content any, used error,
) (use func(*directory, *kv.Batch) error, err error) {
	account := token.Reveal()[:min(len(token.Reveal()), accountLen)]
	id, sealer := k.derive(token)
	var r *signInRecord
	err = si.iam.cache.peek(rowSignIn, account, id, func(d *directory) { r = d.signIns[account][id] })
	if r == nil || r.Ends <= time.Now().Unix() || si.ready() != nil || !openJSON(sealer, id, r.Grant, content) {
		return nil, cmp.Or(err, used)
	}
	return func(d *directory, b *kv.Batch) error {
		if d.signIns[account][id] == nil {
			return used
		}
		b.Delete(signInRow(account, id))
		return nil
	}, nil
}

func sealJSON(s *Sealer, place string, content any) []byte {
	text, _ := json.Marshal(content) // cannot fail: only strings and numbers
	return s.Seal(place, NewSecret(string(text)))
}

// openJSON decodes the output of sealJSON, unless sessions of that master key version have been revoked.
func openJSON(s *Sealer, place string, sealed []byte, content any) bool {
	text, err := s.open(place, sealed)
	return err == nil && !s.retired(keyCheck(sealed[1:]), time.Now()) &&
		json.Unmarshal([]byte(text.Reveal()), content) == nil
}

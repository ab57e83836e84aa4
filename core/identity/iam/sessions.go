package iam

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

var (
	// ErrToken means that the session token does not belong to the access key, or that the session's parent (its user
	// or role) was deleted.
	ErrToken = errors.New("iam: the session token does not belong to the access key")
	// ErrExpired means that the session has expired.
	ErrExpired = errors.New("iam: the session has ended")
)

// PackedPolicyTooLarge is the error reason for policies and tags that do not fit into a session token.
const PackedPolicyTooLarge errs.Reason = "PackedPolicyTooLarge"

const (
	sessionPurpose     = "session token"
	sessionPrefix      = "ASIA" // prefix of temporary access key ids; users' keys begin with AKIA
	maxToken           = 4096
	maxSessionPolicy   = 2048 // characters
	maxSessionPolicies = 10   // managed ones
	maxCachedSessions  = 8192
	packedMark         = "z" // prefix that marks a token's content as compressed
)

// session is the content of a session token, as JSON. The token holds the whole state of a session.
type session struct {
	Key       string `json:",omitempty"`
	Secret    string `json:",omitempty"`
	Parent    string `json:"RoleID"`     // id of the role or user
	ParentKey string `json:",omitempty"` // the access key that asked for a session of a user
	// ParentProof binds the session to the secret of ParentKey, which can be replaced under the same id. Older releases
	// ignore it, and their tokens lack it.
	ParentProof []byte `json:",omitempty"`
	Name        string `json:",omitempty"` // name of the role's session or the federated user
	Issued      int64  // unix seconds
	Millis      int64  `json:",omitempty"` // millisecond part of Issued
	Expires     int64
	MFA         int64 `json:",omitempty"` // time of MFA authentication, in Unix seconds
	SessionOptions
	Keys   map[string][]string `json:",omitempty"` // condition keys of all its requests
	SignIn *signIn             `json:",omitempty"` // nil unless the session belongs to a sign-in
	Via    []string            `json:",omitempty"` // other accounts that the role chain has passed through

	// parseSession sets these.
	inline      []*policy.Document
	account     string // account of Parent
	arn, userID string
	resolved    *atomic.Pointer[resolvedSession]

	sealedBy keyCheck // the master key version
}

// resolvedSession is a session resolved against one generation of the directory. Requests share it until the directory
// changes.
type resolvedSession struct {
	generation uint64
	account    *resident // may be nil
	credential Credential
	docs       policy.Documents
}

// SessionOptions holds the caller-supplied settings of a session.
type SessionOptions struct {
	Policy         string   `json:",omitempty"` // inline session policy
	PolicyARNs     []string `json:",omitempty"` // managed session policies
	Tags           []Tag    `json:",omitempty"`
	Transitive     []string `json:",omitempty"` // keys of the transitive tags, which chained sessions inherit
	SourceIdentity string   `json:",omitempty"`
}

// sessionCache holds decrypted tokens, so that not every request has to decrypt and parse its token. A cached token is
// not necessarily valid.
type sessionCache struct {
	sync.RWMutex
	byToken map[string]*session
}

// Credential returns the credential of an access key that came with a session token, or with none if token is empty.
// For a session, the error is ErrToken or ErrExpired if it is not valid now. The caller has not checked a signature
// yet, so the id of a key alone loads no account.
func (s *Service) Credential(_ context.Context, accessKeyID, token string, now time.Time) (Credential, error) {
	if token == "" {
		return s.secret(accessKeyID, false)
	}
	ses, err := s.openToken(token)
	if err != nil {
		return Credential{}, err
	}
	if ses == nil || ses.Key != accessKeyID {
		// An unknown long-term key is reported as such, rather than as a bad token.
		if _, err := s.secret(accessKeyID, false); err != nil && !strings.HasPrefix(accessKeyID, sessionPrefix) {
			return Credential{}, err
		}
		return Credential{}, ErrToken
	}
	if now.Unix() >= ses.Expires || s.sealer.retired(ses.sealedBy, now) {
		return Credential{}, ErrExpired
	}
	if r := s.resolved(ses); r != nil {
		r.account.Touch()
		return r.credential, nil
	}
	// Read the generation first, so that any later change invalidates the result.
	r := &resolvedSession{generation: s.cache.generation.Load()}
	p, err := s.sessionPrincipal(ses)
	if err != nil {
		return Credential{}, err
	}
	r.credential = Credential{
		Secret: NewSecret(ses.Secret), SessionToken: NewSecret(strings.Clone(token)), Expires: unixTime(ses.Expires),
		Principal: p,
	}
	if r.docs, err = s.policiesOf(&p); err != nil {
		return Credential{}, err
	}
	s.cache.ifCovered(ses.account, func(d *directory) { r.account = d.residents.Get(ses.account) })
	ses.resolved.Store(r)
	return r.credential, nil
}

// resolved returns the lookups cached by a session's earlier request, or nil if the directory has changed since. ses
// may be nil.
func (s *Service) resolved(ses *session) *resolvedSession {
	if ses == nil || ses.resolved == nil {
		return nil
	}
	if r := ses.resolved.Load(); r != nil && r.generation == s.cache.generation.Load() {
		return r
	}
	return nil
}

// openToken returns the content of a token, or nil if this cloud did not issue the token.
func (s *Service) openToken(token string) (*session, error) {
	c := &s.sessions
	c.RLock()
	ses := c.byToken[token]
	c.RUnlock()
	if ses != nil || len(token) > maxToken || strings.ContainsAny(token, "\r\n") { // the decoder would skip line breaks
		return ses, nil
	}
	sealed, err := base64.StdEncoding.Strict().DecodeString(token)
	if err != nil {
		return nil, nil
	}
	content, err := s.sealer.open(sessionPurpose, sealed)
	text := []byte(content.Reveal())
	if packed, ok := strings.CutPrefix(content.Reveal(), packedMark); ok {
		text, err = decompress(packed)
	}
	if err != nil {
		return nil, nil
	}
	if ses, err = s.parseSession(text, ""); ses == nil {
		return nil, err
	}
	ses.sealedBy = keyCheck(sealed[1:])
	c.Lock()
	defer c.Unlock()
	if c.byToken == nil || len(c.byToken) >= maxCachedSessions {
		c.byToken = map[string]*session{}
	}
	c.byToken[strings.Clone(token)] = ses // the token may share memory with a request
	return ses, nil
}

// parseSession decodes a session. It returns nil if the text is not a session, or if the session's parent was deleted.
// account is the parent's account, or "" if the caller does not know it.
func (s *Service) parseSession(text []byte, account string) (*session, error) {
	ses := &session{resolved: new(atomic.Pointer[resolvedSession])}
	if json.Unmarshal(text, ses) != nil {
		return nil, nil
	}
	r, err := s.cache.byID(ses.Parent, cmp.Or(account, accountOfSessionKey(ses.Key)))
	if r == nil || account != "" && r.common().Account != account { // a paired region can reuse a deleted parent's id
		return nil, err
	}
	ses.account = r.common().Account
	if e := r.common(); e.kind == KindRole {
		ses.arn, ses.userID = "arn:aws:sts::"+e.Account+":assumed-role/"+e.Name+"/"+ses.Name, e.ID+":"+ses.Name
	} else if ses.Name != "" {
		ses.arn, ses.userID = federatedARN(e.Account, ses.Name), e.Account+":"+ses.Name
		ses.inline = []*policy.Document{{}} // a federated user may do only what session policies allow
	}
	if ses.Policy != "" {
		doc, _ := parseStored("session", []byte(ses.Policy), policy.Identity) // after an error it denies everything
		ses.inline = []*policy.Document{doc}
	}
	return ses, nil
}

func federatedARN(account, name string) string {
	return "arn:aws:sts::" + account + ":federated-user/" + name
}

// sessionPrincipal returns the principal of a session, or ErrToken if its role, its user or the user's key is gone,
// or if an account of the session is closed.
func (s *Service) sessionPrincipal(ses *session) (p Principal, err error) {
	if in, valid := ses.SignIn, false; in != nil { // the sign-in may be in another account than the role
		err := s.cache.read(in.Account, func(d *directory) { valid = d.signedIn(in) })
		if !valid {
			return p, cmp.Or(err, ErrToken)
		}
	}
	for _, account := range ses.Via {
		open := false
		err := s.cache.read(account, func(d *directory) {
			a, ok := d.accounts[account]
			// Revoked is the time, in Unix milliseconds, at which the account's sessions were last revoked.
			open = ok && a.Closed == 0 && a.Revoked <= ses.Issued*1000+ses.Millis
		})
		if !open {
			return p, cmp.Or(err, ErrToken)
		}
	}
	d, err := s.cache.lock(ses.account)
	if err != nil {
		return p, err
	}
	defer s.cache.RUnlock()
	r := d.byID[ses.Parent]
	if r == nil || d.accounts[r.common().Account].Closed != 0 ||
		ses.ParentKey != "" && d.creds[ses.ParentKey].Principal.entity != r.common() {
		return p, ErrToken
	}
	// The sessions of a service-linked role never leave the server, and have no time of issue.
	if revoked := d.accounts[r.common().Account].Revoked; revoked != 0 && ses.Issued*1000+ses.Millis <= revoked &&
		!regional(r) {
		return p, ErrToken
	}
	if ses.ParentProof != nil && !hmac.Equal(ses.ParentProof, ses.proof(d)) {
		return p, ErrToken
	}
	p = d.principal(r)
	p.AccessKeyID, p.session, p.usage[0] = ses.Key, ses, d.usage[ses.Parent]
	p.mfa, p.confined = ses.MFA, s.demand.confinement(d, ses, r)
	if ses.Issued != 0 {
		p.Issued = time.UnixMilli(ses.Issued*1000 + ses.Millis)
	}
	// Only role sessions and federated users have an ARN of their own.
	if ses.arn != "" {
		p.ARN, p.UserID, p.UserName, p.Root = ses.arn, ses.userID, "", false
	}
	if len(ses.Tags) > 0 {
		p.Tags = mergeTags(p.Tags, ses.Tags, false)
	}
	return p, nil
}

// proof returns the ParentProof for the secret that the parent key has now. A reset of MFA changes it too.
func (ses *session) proof(d *directory) []byte {
	mac := hmac.New(sha256.New, []byte(ses.Secret))
	key := d.creds[ses.ParentKey]
	mac.Write([]byte(key.Secret.Reveal()))
	if e := key.Principal.entity; e != nil {
		if u, ok := d.byID[e.ID].(*userRecord); ok && u.Resets > 0 {
			fmt.Fprintf(mac, " %d", u.Resets)
		}
	}
	return mac.Sum(nil)[:12]
}

var validSessionName = regexp.MustCompile(`^[\w+=,.@-]{2,}$`)

// checkOptions returns an error if a session in an account cannot have the options.
func (si *SessionIssuer) checkOptions(ctx context.Context, account string, o *SessionOptions) error {
	switch {
	case len(o.PolicyARNs) > maxSessionPolicies:
		return invalid("Cannot provide more than %d policy ARNs.", maxSessionPolicies)
	case compactLen([]byte(o.Policy)) > maxSessionPolicy:
		return errs.New(errs.Invalid, PackedPolicyTooLarge, "The session policy has more than %d characters.",
			maxSessionPolicy)
	case o.SourceIdentity != "" && (len(o.SourceIdentity) > 256 || !validSessionName.MatchString(o.SourceIdentity)):
		return invalid("The source identity is not valid.")
	case slices.ContainsFunc(o.Transitive, func(key string) bool { return findTag(o.Tags, key) < 0 }):
		return errs.New(errs.Invalid, invalidParameterValue,
			"The specified transitive tag key must be included in the requested tags.")
	}
	if e, ok := errors.AsType[*errs.E](checkTags(o.Tags, false)); ok {
		return errs.New(errs.Invalid, invalidParameterValue, "%s", e.Msg)
	}
	for _, arn := range o.PolicyARNs {
		if _, err := si.iam.cache.lock(account); err != nil {
			return err
		}
		err := si.iam.checkAttachable(account, arn)
		si.iam.cache.RUnlock()
		if err != nil {
			return errs.New(errs.Invalid, MalformedPolicyDocument,
				"At least one policy ARN in the PolicyArns parameter does not match an existing IAM Managed Policy ARN")
		}
	}
	if o.Policy == "" {
		return nil
	}
	return si.iam.checkDocument(ctx, []byte(o.Policy), false)
}

// issue returns the credentials of a new session of a user or a role.
func (si *SessionIssuer) issue(
	ctx context.Context, parent *entityRecord, ses session, seconds int,
) (Credential, error) {
	key, err := si.iam.make.sessionKeyID(parent.Account)
	secret, err2 := si.iam.make.secret()
	if err := cmp.Or(err, err2, si.checkOptions(ctx, parent.Account, &ses.SessionOptions)); err != nil {
		return Credential{}, err
	}
	now := time.Now()
	ses.Key, ses.Secret, ses.Parent = key, secret.Reveal(), parent.ID
	if ses.Issued == 0 { // a refresh keeps the issue time, so it cannot evade a policy that revokes older sessions
		ses.Issued, ses.Millis = now.Unix(), now.UnixMilli()%1000
	}
	ses.Expires = now.Unix() + int64(seconds)
	if ses.SignIn != nil {
		ses.Expires = min(ses.Expires, ses.SignIn.Ends)
	}
	if ses.ParentKey != "" {
		if err := si.iam.cache.read(parent.Account, func(d *directory) { ses.ParentProof = ses.proof(d) }); err != nil {
			return Credential{}, err
		}
	}
	text := ses.encode()
	if len(text) > 512 {
		text = packedMark + compress([]byte(text))
	}
	c := Credential{
		SessionToken: NewSecret(base64.StdEncoding.EncodeToString(si.iam.sealer.Seal(sessionPurpose, NewSecret(text)))),
	}
	if c.Utilization() > 100 {
		return Credential{}, errs.New(errs.Invalid, PackedPolicyTooLarge,
			"Packed policies and tags consume %d%% of allotted space, please use smaller ones.", c.Utilization())
	}
	if c, err = si.iam.Credential(ctx, key, c.SessionToken.Reveal(), now); errors.Is(err, ErrUnreadable) {
		return c, err
	} else if err != nil {
		// the parent was deleted just now
		return c, &errs.E{Kind: errs.Denied, Reason: AccessDenied, Msg: "Access Denied", Err: err}
	}
	return c, nil
}

func (ses *session) encode() string {
	text, err := json.Marshal(ses)
	if err != nil {
		panic(err) // cannot fail: only strings and numbers
	}
	return string(text)
}

// Utilization returns the size of the session token as a percentage of the maximum size.
func (c *Credential) Utilization() int {
	return (100*len(c.SessionToken.Reveal()) + maxToken - 1) / maxToken
}

// sessionKeyID returns an access key id that contains the account, as AWS's do: five bytes of it, and five random ones.
func (m idGenerator) sessionKeyID(account string) (string, error) {
	n, _ := strconv.ParseUint(account, 10, 64) // it has 12 digits
	random, err := m.bytes(5)
	return sessionPrefix +
		base32.StdEncoding.EncodeToString(append(binary.BigEndian.AppendUint64(nil, n)[3:], random...)), err
}

// AccountOfKey returns the account of an access key of a user or of a session.
func (s *Service) AccountOfKey(ctx context.Context, id string) (string, error) {
	if k, err := s.AccessKey(ctx, id); err == nil || errors.Is(err, ErrUnreadable) {
		return k.AccountID, err
	}
	if account := accountOfSessionKey(id); account != "" {
		return account, nil
	}
	return "", invalid("Access key ID is not valid.")
}

// accountOfSessionKey returns the account in a result of sessionKeyID, or "".
func accountOfSessionKey(id string) string {
	rest, ok := strings.CutPrefix(id, sessionPrefix)
	// The first five bytes hold the account, which has at most 12 digits.
	if b, err := base32.StdEncoding.DecodeString(rest); ok && err == nil && len(b) == 10 &&
		binary.BigEndian.Uint64(b)>>24 < 1e12 {
		return fmt.Sprintf("%012d", binary.BigEndian.Uint64(b)>>24)
	}
	return ""
}

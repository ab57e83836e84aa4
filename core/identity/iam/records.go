package iam

import (
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

//go:generate go run github.com/tinylib/msgp@v1.6.5 -file records.go -o zz_generated_records.go -io=false -tests=false -unexported

//msgp:limit arrays:65536 maps:256

// The records below are MessagePack maps with short keys. Older releases skip fields that were added later. A change
// that they must not skip needs a higher schema byte in front of the record.

// accountRecord is the row of an account.
type accountRecord struct {
	ID          string `msg:"i"`
	CanonicalID string `msg:"c"`
	DisplayName string `msg:"d,omitempty"`
	Email       string `msg:"e,omitempty"`
	Created     int64  `msg:"t"`           // unix seconds
	Closed      int64  `msg:"x,omitempty"` // when the account was closed; 0 if it is open
	Revoked     int64  `msg:"R,omitempty"` // unix milliseconds; no session of that time or earlier is valid

	Alias        string          `msg:"a,omitempty"`
	Passwords    *PasswordPolicy `msg:"p,omitempty"`
	Reported     int64           `msg:"r,omitempty"` // when a credential report was last asked for
	TokenVersion int             `msg:"v,omitempty"` // preferred STS session token version; 0 means 1
	Revocations  string          `msg:"V,omitempty"` // of a shared account; see revocations.go
}

// entityRecord holds the fields common to the rows of all kinds of entities.
type entityRecord struct {
	Account  string `msg:"a"`
	Name     string `msg:"n"`
	ID       string `msg:"i"`
	Created  int64  `msg:"t"`
	Path     string `msg:"P,omitempty"` // empty in schema 1, which has only "/"
	Tags     []Tag  `msg:"T,omitempty"`
	Boundary string `msg:"B,omitempty"` // ARN of the permissions boundary of a user or a role

	// The directory sets these.
	kind Kind             `msg:"-"`
	arn  string           `msg:"-"`
	doc  *policy.Document `msg:"-"` // the trust policy of a role; the default version of a managed policy
}

// userRecord is the row of a user.
type userRecord struct {
	entityRecord `msg:",flatten"`
	Owner        bool         `msg:"o,omitempty"` // it is the account's root user
	Keys         []string     `msg:"k,omitempty"` // access key ids
	Groups       []string     `msg:"g,omitempty"` // names of groups of the same account
	OldTags      []Tag        `msg:"l,omitempty"` // where schema 1 has the tags
	Login        *loginRecord `msg:"p,omitempty"`
	PublicKeys   []PublicKey  `msg:"s,omitempty"`
	PasswordUsed int64        `msg:"w,omitempty"` // when the user last signed in with a password

	Devices      []string `msg:"d,omitempty"` // names of the MFA devices that are enabled
	WrongCodes   int      `msg:"f,omitempty"` // failed MFA attempts since the last success
	BlockedUntil int64    `msg:"b,omitempty"` // unix seconds; no code is checked before that time
	Resets       int      `msg:"r,omitempty"` // how often the operator has removed the devices
}

// deviceRecord is the row of a virtual MFA device.
type deviceRecord struct {
	entityRecord `msg:",flatten"`
	Sealed       []byte `msg:"s"`           // the encrypted seed, in base32
	User         string `msg:"u,omitempty"` // id of the user for whom the device is enabled
	Enabled      int64  `msg:"e,omitempty"` // unix seconds
	Used         int64  `msg:"l,omitempty"` // the time step of the last code that was accepted
	Drift        int64  `msg:"d,omitempty"` // time steps by which the device's clock was ahead when it was synchronized
}

// signInRecord is the row of a sign-in or of a single-use grant (a sign-in link or an authorization code).
type signInRecord struct {
	Holder  string `msg:"h"`           // the entity whose limit this row counts against
	Key     string `msg:"k,omitempty"` // the access key that the sign-in or the link began with
	Created int64  `msg:"t"`           // unix nanoseconds
	Ends    int64  `msg:"e"`           // unix seconds
	Grant   []byte `msg:"g,omitempty"` // sealed with a key that only the holder of the token has
}

// loginRecord is the password of a user.
type loginRecord struct {
	Hashes        [][]byte `msg:"h"` // hashes of the current password, then of the previous passwords
	ResetRequired bool     `msg:"r"`
	Created       int64    `msg:"t"`
	Changed       int64    `msg:"u"`
}

// PasswordPolicy holds the rules for the passwords of an account.
type PasswordPolicy struct {
	MinLength      int  `msg:"n"`
	Symbols        bool `msg:"s"`
	Numbers        bool `msg:"d"`
	Uppercase      bool `msg:"u"`
	Lowercase      bool `msg:"l"`
	UsersMayChange bool `msg:"c"` // users may change their password even without a policy that allows it
	MaxAge         int  `msg:"a"` // days; 0 means no limit
	Remembered     int  `msg:"r"` // number of passwords that cannot be used again
	HardExpiry     bool `msg:"h"`
}

// PublicKey is an SSH public key or a signing certificate of a user. IAM only keeps them for other programs.
type PublicKey struct {
	ID      string    `msg:"i"`
	SSH     bool      `msg:"s"`
	Body    string    `msg:"b"` // a line of authorized_keys, or PEM
	Off     bool      `msg:"x"`
	Created time.Time `msg:"t"`
}

// profileRecord is the row of an instance profile.
type profileRecord struct {
	entityRecord `msg:",flatten"`
	Role         string `msg:"r,omitempty"` // name
}

// providerRecord is the row of an OpenID Connect provider. Its name is the URL without the scheme.
type providerRecord struct {
	entityRecord `msg:",flatten"`
	URL          string   `msg:"u"`
	ClientIDs    []string `msg:"c"`
	Thumbprints  []string `msg:"f"`
	ByUser       bool     `msg:"b,omitempty"` // created by a principal other than the root user
}

// certificateRecord is the row of a server certificate.
type certificateRecord struct {
	entityRecord `msg:",flatten"`
	Body         string `msg:"b"`
	Chain        string `msg:"c"`
	Sealed       []byte `msg:"s"` // the encrypted private key
	Expires      int64  `msg:"e"`
}

// usageRecord is the row that says when an access key, a user or a role last called each service.
type usageRecord struct {
	Times map[string]int64 `msg:"t"` // unix milliseconds
}

// Tag is a key and a value that describe an entity or a session.
type Tag struct {
	Key   string `msg:"k"`
	Value string `msg:"v"`
}

// groupRecord is the row of a group. The rows of the users say which groups they are in.
type groupRecord struct {
	entityRecord `msg:",flatten"`
}

// roleRecord is the row of a role.
type roleRecord struct {
	entityRecord `msg:",flatten"`
	Description  string `msg:"d,omitempty"`
	Trust        []byte `msg:"p"` // JSON, as the client sent it
	MaxSession   int    `msg:"x"` // seconds
	// Named holds the ids of the users and roles that Trust names, by ARN. A later user or role of the same name has
	// another id, so it is not trusted.
	Named map[string]string `msg:"w"`
	// Service is the service to which the role is linked, if any.
	Service string `msg:"s,omitempty"`
}

// policyRecord is the row of a policy of a user, a group or a role. If the policy is a managed one that is attached,
// Name is its ARN and Document is empty.
type policyRecord struct {
	Account  string `msg:"a"`
	Kind     uint8  `msg:"k"` // the holder's Kind
	Holder   string `msg:"h"` // name of the user, group or role
	Name     string `msg:"n"`
	Document []byte `msg:"d"` // JSON, as the client sent it
	Changed  int64  `msg:"t"`
}

// managedRecord is the row of a managed policy and all its versions.
type managedRecord struct {
	entityRecord `msg:",flatten"`
	Description  string          `msg:"d,omitempty"`
	Updated      int64           `msg:"u"` // when the versions or the default last changed
	Default      int             `msg:"v"` // number of the version that is in effect
	Last         int             `msg:"l"` // highest number ever given, since numbers are not used again
	Versions     []versionRecord `msg:"r"` // oldest first

	builtIn *builtIn `msg:"-"` // set instead of doc if the policy is built in
}

// versionRecord is a version of a managed policy. It never changes.
type versionRecord struct {
	Number   int    `msg:"n"`
	Document []byte `msg:"d"` // JSON, as the client sent it
	Created  int64  `msg:"t"`
}

// keyRecord is the row of an access key.
type keyRecord struct {
	ID      string `msg:"i"`
	Account string `msg:"a"`
	User    string `msg:"u"`
	Sealed  []byte `msg:"s"` // the encrypted secret; see Sealer
	Created int64  `msg:"t"`
	Off     bool   `msg:"x,omitempty"` // inactive: requests that it signs are refused
}

// rootRecord is the only row of its kind. It names the root account and its access key.
type rootRecord struct {
	Account string `msg:"a"`
	User    string `msg:"u"`
	Key     string `msg:"k"`
}

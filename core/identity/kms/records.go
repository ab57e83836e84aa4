package kms

//go:generate go run github.com/tinylib/msgp@v1.6.5 -file records.go -o zz_generated_records.go -io=false -tests=false -unexported

//msgp:limit arrays:65536 maps:4096

// The records below are MessagePack maps with short keys, after a schema byte. Older releases skip fields that were
// added later. A change that they must not skip needs a higher schema byte.

// keyRecord is the row of a key.
type keyRecord struct {
	Account     string           `msg:"a,omitempty"` // "" for the system key
	Description string           `msg:"d,omitempty"`
	Aliases     []string         `msg:"l,omitempty"`
	Managed     bool             `msg:"m,omitempty"` // created on demand
	Shared      bool             `msg:"s,omitempty"` // all accounts may use it
	Disabled    bool             `msg:"x,omitempty"`
	Created     int64            `msg:"t"` // unix seconds
	Materials   []materialRecord `msg:"v"` // oldest first; the last one seals new data keys

	Policy       string                 `msg:"p,omitempty"` // JSON, as the client sent it; empty means the default
	Named        map[string]string      `msg:"w,omitempty"` // ids of the users and roles that Policy names, by ARN
	Tags         map[string]string      `msg:"g,omitempty"`
	Grants       []Grant                `msg:"r,omitempty"`
	AliasTimes   map[string]aliasRecord `msg:"i,omitempty"` // lacks the alias that was created with the key
	Deletion     int64                  `msg:"e,omitempty"` // when the key is to be deleted; it is disabled until then
	RotationDays int                    `msg:"o,omitempty"` // 0 means no automatic rotation
	NextRotation int64                  `msg:"n,omitempty"`
	LastUsed     int64                  `msg:"z,omitempty"` // see usage.go

	// Both are empty for a symmetric key. Other keys have one material: an HMAC key, or a private key in PKCS #8.
	Spec  string `msg:"k,omitempty"`
	Usage string `msg:"u,omitempty"`

	// These are for multi-Region keys.
	Link        string `msg:"ml,omitempty"` // see region.Copy; empty without a related key
	Replica     bool   `msg:"mr,omitempty"`
	Changed     int64  `msg:"mc,omitempty"` // the region.Stamp of Replica and of the rotation schedule
	WaitingDays int    `msg:"mw,omitempty"` // the waiting period of a deletion that begins once the replica is deleted
}

// aliasRecord holds the times of an alias, in unix seconds.
type aliasRecord struct {
	Created int64 `msg:"t"`
	Updated int64 `msg:"u"`
}

// Grant allows a principal to use a key, beside the key's policy.
type Grant struct {
	ID         string            `msg:"i"`
	Name       string            `msg:"n,omitempty"`
	Grantee    Grantee           `msg:"g"`
	Retiring   Grantee           `msg:"r"`           // who may retire the grant; zero for nobody
	Issuer     string            `msg:"a"`           // account
	Operations []string          `msg:"o"`           // "Decrypt"
	Subset     map[string]string `msg:"s,omitempty"` // pairs that the encryption context must contain
	Equals     map[string]string `msg:"e,omitempty"` // the exact encryption context that is required
	Created    int64             `msg:"t"`           // unix seconds
}

// Grantee is a principal that a grant names.
type Grantee struct {
	ARN string `msg:"a,omitempty"`
	// ID is the unique id of the user or role, so that a later principal with the same name gains nothing. It is empty
	// for an account.
	ID string `msg:"i,omitempty"`
}

// materialRecord is one version of a key's material.
type materialRecord struct {
	Created   int64  `msg:"t"`           // unix seconds
	Sealed    []byte `msg:"s"`           // encrypted with the node key
	Automatic bool   `msg:"a,omitempty"` // created by automatic rotation
	Pending   bool   `msg:"p,omitempty"` // the related key may not have it yet
}

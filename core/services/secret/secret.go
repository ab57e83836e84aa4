// Package secret keeps the secrets of Secrets Manager, with their versions, stages, policies and tags.
//
// # Guarantees
//
//   - The value of a version never changes. A version with a stage is never dropped.
//   - Every value is encrypted with a KMS key, which the caller must be allowed to use, is bound to its secret and its
//     version, and is then sealed with the master key. Secrets are not replicated to compute-only hosts, and no error
//     shows a value.
//   - A secret that is scheduled for deletion stays until its recovery window has certainly passed.
//
// # Out of scope
//
// Wire protocols and authorization, which the API front end handles.
package secret

import (
	"cmp"
	"crypto/rand"
	"iter"
	"regexp"
	"time"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// The error reasons.
const (
	NotFound         errs.Reason = "ResourceNotFoundException"
	Exists           errs.Reason = "ResourceExistsException"
	InvalidRequest   errs.Reason = "InvalidRequestException"
	InvalidParameter errs.Reason = "InvalidParameterException"
	MalformedPolicy  errs.Reason = "MalformedPolicyDocumentException"
	limitExceeded    errs.Reason = "LimitExceededException"
)

// Refuse returns the error for a bad request.
func Refuse(reason errs.Reason, format string, args ...any) error {
	return errs.New(errs.Invalid, reason, format, args...)
}

var (
	secrets = table.Table[Secret]{ // keyed by name
		Prefix: "secret.s", Authority: secretAuthority,
		Quota:     quota.Define(quota.Spec{Name: "secrets", Default: 10_000, Reason: limitExceeded}),
		Service:   "secretsmanager",
		Resources: func(s *Secret, found func(string, tags.Set)) { found(s.resource(), tags.FromMap(s.Tags)) },
		Usage:     (*Secret).usage,
	}
	values = table.Table[[]byte]{ // keyed by Secret.valueName
		Prefix: "secret.v", NoAuthority: true,
		Secrets: func(sealed *[]byte) []*[]byte { return []*[]byte{sealed} },
	}
	deletions = table.Table[time.Time]{ // the ends of the recovery windows, by name
		Prefix: "secret.d", NoAuthority: true,
	}
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(billed(),
		secrets.Declaration(), values.Declaration(), deletions.Declaration())
}

// Secret is a secret without its values.
type Secret struct {
	Account, Name    string
	Suffix           string // suffix of the ARN, so that a later secret with the same name has another ARN
	Description      string `json:",omitempty"`
	KeyID            string `json:",omitempty"` // as the request has named the key; empty for the default key
	Created, Changed time.Time
	Accessed         time.Time         `json:",omitzero"`  // day of the last access
	Deleted          time.Time         `json:",omitzero"`  // when the deletion was scheduled
	Versions         []Version         `json:",omitempty"` // the oldest first
	Stages           map[string]string // maps staging labels to version IDs
	Tags             map[string]string // nil if it has never had any
	Policy           string            `json:",omitempty"`
	Named            map[string]string `json:",omitempty"` // see iam.Service.Named
	Replication      *Replication      `json:",omitempty"`
}

// Service writes and reads secrets. It has no state of its own, and is safe for concurrent use.
type Service struct {
	Region  string
	Tables  table.Store
	IAM     *iam.Service
	KMS     *kms.Service
	Regions *region.Service // may be nil
}

// noSuffix is the suffix of the ARN that policies see for a secret that does not exist.
const noSuffix = "-XXXXXX"

// NewSuffix returns the Suffix for a new secret.
func NewSuffix() string { return "-" + rand.Text()[:len(noSuffix)-1] }

func (s *Secret) resource() string { return "secret:" + s.Name + s.Suffix }

// ARN returns the ARN of a secret.
func (svc *Service) ARN(s *Secret) string {
	return arn.Format("secretsmanager", svc.Region, s.Account, s.resource())
}

// Exists reports whether the secret is stored.
func (s *Secret) Exists() bool { return !s.Created.IsZero() }

var (
	validName = regexp.MustCompile(`^[\w/+=.@!-]+$`)
	validARN  = regexp.MustCompile(`^arn:aws:secretsmanager:([\w-]+):(\d{12}):secret:(.+)$`)
)

// CheckName returns an error unless name is a valid secret name.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return Refuse("ValidationException", "Invalid name. Must be a valid name containing alphanumeric characters, "+
			"or any of the following: -/_+=.@!")
	}
	return nil
}

// Find returns the secret with a name, an ARN, or an ARN without its suffix. If there is none, it returns a new secret
// that is not stored. The commit fails if the secret changes concurrently.
func (svc *Service) Find(tx table.Tx, name string) (*Secret, error) {
	suffix := noSuffix
	if m := validARN.FindStringSubmatch(name); m != nil {
		if m[1] != svc.Region {
			return nil, Refuse(NotFound, "Secrets Manager can't find the specified secret.")
		}
		tx.Account, name = m[2], m[3]
		end := max(len(name)-len(noSuffix), 0)
		if name[end] == '-' { // policies may name the whole ARN of a secret that is gone
			suffix = ""
		}
		// First treat the last characters as the random suffix. Failing that, they are part of the name.
		s, err := secrets.Load(tx, name[:end])
		if err != nil || s != nil && s.Name+s.Suffix == name {
			return s, err
		}
	}
	if err := CheckName(name); err != nil {
		return nil, err
	}
	s, err := secrets.Load(tx, name)
	if s == nil {
		s = &Secret{Account: tx.Account, Name: name, Suffix: suffix, Stages: map[string]string{}}
	}
	return s, err
}

// List returns the secrets of an account, sorted by name.
func List(tx table.Tx) iter.Seq2[table.Row[Secret], error] {
	return secrets.List(tx.View, tx.Account, table.Range{})
}

func now() time.Time { return time.Now().UTC().Truncate(time.Millisecond) }

// Save stores a secret. Here and below, tx must be for the account of the secret.
func (s *Secret) Save(tx table.Tx) error {
	if err := s.stamp(tx); err != nil {
		return err
	}
	s.Changed = now()
	s.Created = cmp.Or(s.Created, s.Changed)
	return secrets.Put(tx, s.Name, s)
}

var tagRules = tags.Rules{
	Duplicate: tags.Refusal{Reason: InvalidParameter, Message: "The tag key {key} is specified more than once."},
	Reserved:  tags.Refusal{Reason: InvalidRequest, Message: "Tag keys cannot start with aws:."},
	TooMany:   tags.Refusal{Reason: InvalidParameter, Message: "A secret can have at most 50 tags."},
}

// Tag adds the tags in set, deletes the keys in remove, and saves the secret.
func (s *Secret) Tag(tx table.Tx, set []tags.Tag, remove []string) (err error) {
	if len(set) > 0 {
		if s.Tags, err = tagRules.Add(s.Tags, set); err != nil {
			return err
		}
	}
	for _, key := range remove {
		tags.Remove(s.Tags, key)
	}
	return s.Save(tx)
}

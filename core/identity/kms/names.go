package kms

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

const (
	// ManagedKey is the id of the system key.
	ManagedKey = "aureole/s3"
	// DefaultAlias is the alias of the key that is created for each account on demand.
	DefaultAlias = "alias/aws/s3"

	// VolumeAlias is like DefaultAlias, for volumes.
	VolumeAlias = "alias/aws/ebs"

	aliasPrefix    = "alias/"
	reservedPrefix = "alias/aws/"
)

// Error reasons: the codes that S3 returns for KMS errors.
const (
	NotFound          errs.Reason = "KMS.NotFoundException"
	Disabled          errs.Reason = "KMS.DisabledException"
	InvalidKeyUsage   errs.Reason = "KMS.InvalidKeyUsageException"
	AlreadyExists     errs.Reason = "AlreadyExistsException"
	ValidationError   errs.Reason = "ValidationException"
	InvalidState      errs.Reason = "KMS.KMSInvalidStateException"
	InvalidCiphertext errs.Reason = "InvalidCiphertextException"
	LimitExceeded     errs.Reason = "LimitExceededException"
	MalformedPolicy   errs.Reason = "MalformedPolicyDocumentException"
	InvalidSignature  errs.Reason = "KMSInvalidSignatureException"
	InvalidMAC        errs.Reason = "KMSInvalidMacException"
	Unsupported       errs.Reason = "UnsupportedOperationException"
	Throttled         errs.Reason = "ThrottlingException"
)

// Limits. AWS allows more keys and grants.
const (
	MaxKeys    = 10000 // per account
	MaxAliases = 50    // per key
	MaxGrants  = 500   // per key
)

var (
	aliasName = regexp.MustCompile(`^alias/[a-zA-Z0-9/_-]+$`)
	keyName   = regexp.MustCompile(`^(mrk-[0-9a-f]{32}|[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})$`)
)

// newID returns a random UUID.
func newID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	// Set the version (4) and variant bits.
	b[6], b[8] = b[6]&0x0F|0x40, b[8]&0x3F|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// ARN returns the ARN of a key.
func (s *Service) ARN(account, id string) string {
	return "arn:aws:kms:" + s.region + ":" + account + ":key/" + id
}

// ref is a parsed name of a key.
type ref struct{ account, id, alias string }

// parseRef parses the name of a key. If the name is not an ARN, the key belongs to account.
func parseRef(account, name string) (ref, error) {
	r := ref{account: account}
	if strings.HasPrefix(name, "arn:") {
		f := strings.SplitN(name, ":", 6)
		if len(f) != 6 || f[2] != "kms" || f[4] == "" {
			return r, notFound("Invalid arn %s", name)
		}
		r.account, name = f[4], f[5]
		if id, ok := strings.CutPrefix(name, "key/"); ok {
			name = id
		} else if !strings.HasPrefix(name, aliasPrefix) {
			return r, notFound("Invalid arn %s", name)
		}
	}
	switch {
	case validAlias(name):
		r.alias = name
	case keyName.MatchString(name):
		r.id = name
	case validAlias(aliasPrefix+name) && !strings.Contains(name, "/"):
		r.alias = aliasPrefix + name // some other servers use names without the prefix
	default:
		return r, notFound("Invalid keyId '%.256s'", name)
	}
	return r, nil
}

func notFound(format string, args ...any) error {
	return errs.New(errs.Invalid, NotFound, format, args...)
}

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, ValidationError, format, args...)
}

func validAlias(name string) bool { return len(name) <= 256 && aliasName.MatchString(name) }

// managedAliases holds the aliases of AWS's managed keys, which are created on demand, and the services that use the
// keys.
var managedAliases = map[string]string{
	DefaultAlias: "s3", VolumeAlias: "ec2", reservedPrefix + "secretsmanager": "secretsmanager",
	reservedPrefix + "sns": "sns", reservedPrefix + "sqs": "sqs", reservedPrefix + "ssm": "ssm",
}

package kms

import (
	"cmp"
	"crypto/elliptic"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Symmetric is the spec of the keys that encrypt with AES, and the name of their algorithm.
const Symmetric = "SYMMETRIC_DEFAULT"

// The usages of keys.
const (
	ForEncryption = "ENCRYPT_DECRYPT"
	ForSignatures = "SIGN_VERIFY"
	ForMACs       = "GENERATE_VERIFY_MAC"
)

// Type is the spec and the usage of a key, by AWS's names. The type of a key never changes.
type Type struct{ Spec, Usage string }

// IsSymmetric reports whether keys of the type encrypt with AES. Only such keys seal data keys and can be rotated.
func (t Type) IsSymmetric() bool { return t.Spec == Symmetric }

// isPair reports whether keys of the type have a public key.
func (t Type) isPair() bool { return !t.IsSymmetric() && t.Usage != ForMACs }

func (k *keyRecord) keyType() Type {
	return Type{cmp.Or(k.Spec, Symmetric), cmp.Or(k.Usage, ForEncryption)}
}

// spec describes the material of keys, and its algorithms for each usage.
type spec struct {
	secretBytes int // length of a secret key; 0 for a key pair
	rsaBits     int
	curve       elliptic.Curve // nil for RSA and Ed25519
	algorithms  map[string][]string
}

// specOf returns the spec with the given name. It returns an error for the specs that Go's standard library lacks.
func specOf(name string) (spec, error) {
	rsa := func(bits int) spec {
		return spec{rsaBits: bits, algorithms: map[string][]string{
			ForEncryption: {"RSAES_OAEP_SHA_1", "RSAES_OAEP_SHA_256"},
			ForSignatures: {
				"RSASSA_PKCS1_V1_5_SHA_256", "RSASSA_PKCS1_V1_5_SHA_384", "RSASSA_PKCS1_V1_5_SHA_512",
				"RSASSA_PSS_SHA_256", "RSASSA_PSS_SHA_384", "RSASSA_PSS_SHA_512",
			},
		}}
	}
	ecc := func(curve elliptic.Curve, algorithms ...string) spec {
		return spec{curve: curve, algorithms: map[string][]string{ForSignatures: algorithms}}
	}
	switch name {
	case Symmetric:
		return spec{secretBytes: KeySize, algorithms: map[string][]string{ForEncryption: {Symmetric}}}, nil
	case "RSA_2048":
		return rsa(2048), nil
	case "RSA_3072":
		return rsa(3072), nil
	case "RSA_4096":
		return rsa(4096), nil
	case "ECC_NIST_P256":
		return ecc(elliptic.P256(), "ECDSA_SHA_256"), nil
	case "ECC_NIST_P384":
		return ecc(elliptic.P384(), "ECDSA_SHA_384"), nil
	case "ECC_NIST_P521":
		return ecc(elliptic.P521(), "ECDSA_SHA_512"), nil
	case "ECC_NIST_EDWARDS25519":
		return ecc(nil, pureEd25519, prehashedEd25519), nil
	case "HMAC_224", "HMAC_256", "HMAC_384", "HMAC_512":
		algorithm := strings.Replace(name, "_", "_SHA_", 1)
		return spec{secretBytes: hashOf(algorithm).Size(), algorithms: map[string][]string{ForMACs: {algorithm}}}, nil
	}
	return spec{}, unsupported("This server does not support the key spec %.64s.", name)
}

// Algorithms returns the algorithms that keys of the type have for a usage, or nil if that is not their usage.
func (t Type) Algorithms(usage string) []string {
	if usage != t.Usage {
		return nil
	}
	s, _ := specOf(t.Spec)
	return s.algorithms[usage]
}

// WithDefaults fills in the default spec and usage for a new key. Only symmetric keys have a default usage.
func (t Type) WithDefaults() Type {
	t.Spec = cmp.Or(t.Spec, Symmetric)
	if t.IsSymmetric() {
		t.Usage = cmp.Or(t.Usage, ForEncryption)
	}
	return t
}

// check returns the spec of the type, or an error if no key of the type can be created.
func (t Type) check() (spec, error) {
	s, err := specOf(t.Spec)
	switch {
	case err != nil, s.algorithms[t.Usage] != nil:
	case t.Usage == "":
		err = invalid("You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys.")
	case t.Usage == "KEY_AGREEMENT" && s.curve != nil:
		err = unsupported("This server does not support the key usage %s.", t.Usage)
	default:
		err = invalid("KeyUsage %.64s is not compatible with KeySpec %s.", t.Usage, t.Spec)
	}
	return s, err
}

// usageFor returns the usage that a key needs for an operation, or "" if the operation takes no algorithm.
func usageFor(operation string) string {
	switch operation {
	case "Sign", "Verify":
		return ForSignatures
	case "GenerateMac", "VerifyMac":
		return ForMACs
	case "Encrypt", "Decrypt", "ReEncryptFrom", "ReEncryptTo", "GenerateDataKey", "GenerateDataKeyWithoutPlaintext",
		"GenerateDataKeyPair", "GenerateDataKeyPairWithoutPlaintext":
		return ForEncryption
	}
	return ""
}

// supports reports whether keys of the type can perform an operation that a grant may name.
func (t Type) supports(operation string) bool {
	switch {
	case operation == "CreateGrant", operation == "RetireGrant", operation == "DescribeKey":
		return true
	case operation == "GetPublicKey":
		return t.isPair()
	case strings.HasPrefix(operation, "GenerateDataKey"):
		return t.IsSymmetric()
	}
	return usageFor(operation) == t.Usage
}

// CheckUse returns an error unless the state and the type of a key allow a cryptographic operation. It counts as a use
// of an enabled key.
func (s *Service) CheckUse(k Key, u Use) error {
	if err := s.checkUsable(k.key); err != nil {
		return err
	}
	s.recordUse(k.key)
	switch operation := u.operation(); {
	case usageFor(operation) != k.Usage:
		return wrongUsage("%s key usage is %s which is not valid for %s.", k.ARN, k.Usage, operation)
	case !slices.Contains(k.Algorithms(k.Usage), u.algorithm()):
		return wrongUsage("Algorithm %.64s is incompatible with key spec %s.", u.algorithm(), k.Spec)
	case len(u.Context) > 0 && !k.IsSymmetric():
		return invalid("EncryptionContext is not supported when encrypting/decrypting with asymmetric CMKs.")
	}
	return nil
}

// CheckSealsDataKeys returns an error unless the key is of the type that S3 and EBS need.
func (k *Key) CheckSealsDataKeys() error { return k.key.checkSealsDataKeys() }

func (k *key) checkSealsDataKeys() error {
	if t := k.keyType(); !t.IsSymmetric() {
		return wrongUsage("You cannot generate a data key with a key of the spec %s.", t.Spec)
	}
	return nil
}

func wrongUsage(format string, args ...any) error {
	return errs.New(errs.Invalid, InvalidKeyUsage, format, args...)
}

func unsupported(format string, args ...any) error {
	return errs.New(errs.Invalid, Unsupported, format, args...)
}

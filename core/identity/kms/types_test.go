package kms_test

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha512"
	"crypto/x509"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func newKey(spec, usage string) kms.NewKey {
	return kms.NewKey{Account: account, Type: kms.Type{Spec: spec, Usage: usage}}
}

func newSealer(t *testing.T) *iam.Sealer {
	return testutil.MustGet(iam.NewSealer(bytes.Repeat([]byte{1}, iam.KeySize)))(t)
}

// row returns the stored value of a key.
func row(t *testing.T, st kv.Store, k kms.Key) (name, value []byte) {
	name = []byte(kms.Declaration().Sealed[0].Prefix + k.ID)
	return name, testutil.MustGet(st.Get(ctx, kv.Control, name))(t).Data
}

func TestMACIsTheHMACUnderTheSealedKey(t *testing.T) {
	st := localtest.Open(t, vfs.NewMem())
	s := service(t, st, 1)
	defer s.Close()
	k := testutil.MustGet(s.CreateKey(ctx, newKey("HMAC_384", kms.ForMACs)))(t)
	var secret []byte
	name, value := row(t, st, k)
	testutil.MustGet(kms.Declaration().Sealed[0].Rewrite(name, value, func(label string, sealed *[]byte) {
		secret = []byte(testutil.MustGet(newSealer(t).Open(label, *sealed))(t).Reveal())
	}))(t)
	if len(secret) != 48 || bytes.Contains(value, secret) {
		t.Fatalf("the key has %d bytes or is stored in the clear, want 48 sealed bytes", len(secret))
	}
	want := hmac.New(sha512.New384, secret)
	want.Write([]byte("text"))
	got, err := s.MAC(k, kms.Use{Action: "kms:GenerateMac", Algorithm: "HMAC_SHA_384"}, []byte("text"))
	if !bytes.Equal(got, want.Sum(nil)) {
		t.Errorf("MAC = %x, %v, want %x", got, err, want.Sum(nil))
	}
}

// The API reference of Sign says of MessageType that "the input is hashed twice: once by you and once by KMS".
func TestPrehashedEd25519TakesTheDigestAsItsMessage(t *testing.T) {
	s, done := open(t, vfs.NewMem(), 1)
	defer done()
	k := testutil.MustGet(s.CreateKey(ctx, newKey("ECC_NIST_EDWARDS25519", kms.ForSignatures)))(t)
	u, digest := kms.Use{Action: "kms:Sign", Algorithm: "ED25519_PH_SHA_512"}, sha512.Sum512([]byte("text"))
	signature := testutil.MustGet(s.Sign(k, u, digest[:], kms.DigestMessage))(t)
	public := testutil.MustGet(x509.ParsePKIXPublicKey(testutil.MustGet(s.PublicKey(k))(t)))(t).(ed25519.PublicKey)
	twice := sha512.Sum512(digest[:])
	testutil.Must(t, ed25519.VerifyWithOptions(public, twice[:], signature, &ed25519.Options{Hash: crypto.SHA512}))
	testutil.Must(t, s.Verify(k, u, digest[:], kms.DigestMessage, signature))
	if err := s.Verify(k, u, twice[:], kms.DigestMessage, signature); errs.ReasonOf(err) != kms.InvalidSignature {
		t.Errorf("Verify with another digest returned %v, want %s", err, kms.InvalidSignature)
	}
}

func TestRowsOfKeysKeepTheirSchemas(t *testing.T) {
	st := localtest.Open(t, vfs.NewMem())
	s := service(t, st, 1)
	defer s.Close()
	symmetric := testutil.MustGet(s.CreateKey(ctx, newKey("", "")))(t)
	mac := testutil.MustGet(s.CreateKey(ctx, newKey("HMAC_256", kms.ForMACs)))(t)
	for schema, k := range map[byte]kms.Key{2: symmetric, 3: mac} {
		testutil.Must(t, s.SetDescription(ctx, k, "changed"))
		if _, value := row(t, st, k); value[0] != schema {
			t.Errorf("the row of a key of the spec %s has the schema %d, want %d", k.Spec, value[0], schema)
		}
	}
}

func TestAccountsTakeTurnsToGenerateRSAKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := controller.NewFairSemaphore(1, 1)
		s := testutil.MustGet(kms.Open(ctx,
			kms.Config{Store: localtest.Open(t, vfs.NewMem()), Sealer: newSealer(t), RSASlots: turns}))(t)
		defer s.Close()
		testutil.Must(t, turns.Do(controller.ForAccount(ctx, account), func() error { // the account is generating a key
			if _, err := s.CreateKey(ctx, newKey("RSA_2048", kms.ForSignatures)); errs.ReasonOf(err) != kms.Throttled {
				t.Errorf("a second key of the account returned %v, want %s", err, kms.Throttled)
			}
			if _, _, err := s.GeneratePair(ctx, account, "RSA_2048"); errs.ReasonOf(err) != kms.Throttled {
				t.Errorf("a data key pair of the account returned %v, want %s", err, kms.Throttled)
			}
			testutil.MustGet(s.CreateKey(ctx, newKey("ECC_NIST_P256", kms.ForSignatures)))(t)
			_, _, err := s.GeneratePair(ctx, other, "RSA_2048")
			return err
		}))
	})
}

package object

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// EncryptionMethod describes how object data is encrypted at rest. The numbers are stored.
type EncryptionMethod uint8

// The methods.
const (
	EncryptNone     EncryptionMethod = iota
	EncryptS3                        // SSE-S3: with a server-managed key
	EncryptKMS                       // SSE-KMS: with a KMS key
	EncryptKMSTwice                  // DSSE-KMS: the same, in two layers
	// SSE-C: with a key that the client sends with each request, and that is never stored
	EncryptCustomer
)

const (
	actGenerateDataKey = "kms:GenerateDataKey"
	actDecrypt         = "kms:Decrypt"
)

// usesKMS reports whether the method uses a KMS key.
func (m EncryptionMethod) usesKMS() bool { return m == EncryptKMS || m == EncryptKMSTwice }

// CustomerKey is the key of a client for SSE-C. It is always formatted as "***", so that it never gets into logs.
type CustomerKey [kms.KeySize]byte

// String returns "***".
func (CustomerKey) String() string { return "***" }

// GoString returns "***". The verb %#v uses it.
func (CustomerKey) GoString() string { return "***" }

// LogValue returns "***".
func (CustomerKey) LogValue() slog.Value { return slog.StringValue("***") }

// MD5 returns the MD5 of the key in base64, as in the headers of requests and responses.
func (k *CustomerKey) MD5() string {
	sum := md5.Sum(k[:])
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Encryption is the encryption that a request asks for. With the zero value the default of the bucket applies.
type Encryption struct {
	Method    EncryptionMethod
	KeyID     string       // KMS key ID, ARN or alias; "" is the default key of the caller's account
	Context   string       // encryption context for KMS: a JSON object of strings in base64, or ""
	BucketKey *bool        // nil is the default of the bucket
	Customer  *CustomerKey // with EncryptCustomer
	Invalid   error        // error in the request's parameters; it is returned only to principals that may write
}

// EncryptionInfo describes the encryption of an object.
type EncryptionInfo struct {
	Method      EncryptionMethod
	KeyID       string // KMS key ARN
	Context     string
	BucketKey   bool
	CustomerMD5 string // MD5 of the customer's key in the request
}

// envelope is the encryption of an object that is being written: its data key, and the stored encryption metadata.
type envelope struct {
	method    EncryptionMethod
	keyID     string
	context   string
	bucketKey bool
	sealed    []byte
	key       kms.DataKey
	customer  string // MD5 of the customer's key; never stored
	implied   bool   // from the default of the bucket, not from the request
}

// plainEnvelope is the envelope of objects that are not encrypted.
var plainEnvelope = envelope{implied: true}

// layersOf returns how many times a method encrypts object data.
func layersOf(m EncryptionMethod) int {
	switch m {
	case EncryptNone:
		return 0
	case EncryptKMSTwice:
		return 2
	}
	return 1
}

func encryptionLayers(d *rows.Detail) int { return layersOf(EncryptionMethod(d.Enc)) }

// saveTo copies the envelope into the record of the object.
func (e *envelope) saveTo(d *rows.Detail) {
	d.Enc, d.EncKey, d.EncID, d.EncContext, d.EncBucketKey = uint8(e.method), e.sealed, e.keyID, e.context, e.bucketKey
}

// newCipher returns the cipher for a stream; nil if the object is not encrypted.
func (e *envelope) newCipher(salt rows.VersionID) *bodyCipher {
	if e.method == EncryptNone {
		return nil
	}
	return newBodyCipher(&e.key, salt, layersOf(e.method))
}

// dataKey returns the data key; nil if the object is not encrypted.
func (e *envelope) dataKey() *kms.DataKey {
	if e.method == EncryptNone {
		return nil
	}
	return &e.key
}

// info returns the description for the response of a write.
func (e *envelope) info() EncryptionInfo {
	return EncryptionInfo{
		Method: e.method, KeyID: e.keyID, Context: e.context, BucketKey: e.bucketKey, CustomerMD5: e.customer,
	}
}

// encryptionOf returns the description for the response of a read. key is the customer's key in the request, or nil.
func encryptionOf(d *rows.Detail, key *CustomerKey) EncryptionInfo {
	if d.Enc == 0 {
		return EncryptionInfo{}
	}
	i := EncryptionInfo{Method: EncryptionMethod(d.Enc), KeyID: d.EncID, BucketKey: d.EncBucketKey}
	if key != nil {
		i.CustomerMD5 = key.MD5()
	}
	return i
}

// hidesMD5 reports whether the ETag must not be the MD5 of the object data.
func (m EncryptionMethod) hidesMD5() bool { return m >= EncryptKMS }

// maskETag replaces the MD5 of object data by a MAC with the data key if the ETag must not reveal the MD5. Uploading
// the same part again results in the same ETag.
func maskETag(m EncryptionMethod, key *kms.DataKey, sum *[16]byte) {
	if m.hidesMD5() {
		mac := hmac.New(sha256.New, key[:])
		mac.Write([]byte("aureole ETag"))
		mac.Write(sum[:])
		copy(sum[:], mac.Sum(nil))
	}
}

// keyring chooses how a new object is encrypted, and generates and opens data keys on behalf of principals.
type keyring struct {
	kms               *kms.Service // nil if only SSE-C is available
	iam               Authority
	defaultEncryption EncryptionMethod
	dialect           *compat.Dialect
}

// newEnvelope determines how a new object in b is encrypted, and generates its data key.
func (kr *keyring) newEnvelope(
	ctx context.Context, who *iam.Principal, b *bucket, key string, requested *Encryption,
) (*envelope, error) {
	if requested.Invalid != nil {
		return nil, requested.Invalid
	}
	use := *requested
	implied := use.Method == EncryptNone
	if implied {
		d := b.Encryption.or(kr.defaultEncryption)
		if d.Method == EncryptNone {
			return &plainEnvelope, nil
		}
		use.Method, use.KeyID = d.Method, d.KeyID
	}
	if use.BucketKey == nil {
		use.BucketKey = &b.Encryption.BucketKey
	}
	e := &envelope{method: use.Method, implied: implied}
	if e.method == EncryptCustomer {
		if err := b.Encryption.admits(e.method); err != nil {
			return nil, err
		}
		e.key = kms.NewDataKey()
		e.sealed = kms.SealUnder((*[kms.KeySize]byte)(use.Customer), &e.key, customerContext)
		e.customer = use.Customer.MD5()
		return e, nil
	}
	if kr.kms == nil {
		return nil, errs.New(errs.NotImplemented, "", "There is no key service")
	}
	// SSE-S3 uses the server-managed key.
	id := kms.ManagedKey
	if e.method.usesKMS() {
		if use.KeyID == "" && !implied && kr.dialect.KMSKeyMustBeNamed {
			return nil, invalidArgument("Server Side Encryption with KMS managed key requires HTTP header " +
				"x-amz-server-side-encryption-aws-kms-key-id")
		}
		if err := checkContext(use.Context); err != nil {
			return nil, err
		}
		k, err := kr.keyFor(ctx, who, b, use.KeyID)
		if err != nil {
			return nil, err
		}
		id, e.keyID, e.context = k.ID, k.ARN, use.Context
		// A bucket key would be shared by the two layers, which must be independent. AWS does not offer this either.
		e.bucketKey = use.BucketKey != nil && *use.BucketKey && e.method == EncryptKMS
		if err := kr.allowKey(ctx, who, actGenerateDataKey, k,
			objectName{b.Name, key}.encryptionContext(e.context, e.bucketKey)); err != nil {
			return nil, err
		}
	}
	var err error
	e.key, e.sealed, err = kr.kms.Generate(ctx, id, keyContext(e.method, e.context))
	return e, err
}

// customerContext and keyContext are the encryption contexts of data keys. They bind an encrypted data key to its use.
var customerContext = []byte("SSE-C")

func keyContext(m EncryptionMethod, context string) []byte {
	sum := sha256.Sum256([]byte(context))
	return append([]byte{'s', '3', byte(m)}, sum[:]...)
}

// keyFor returns the KMS key that a request or a bucket names.
func (kr *keyring) keyFor(ctx context.Context, who *iam.Principal, b *bucket, name string) (kms.Key, error) {
	account := cmp.Or(who.AccountID, b.Owner.AccountID) // service principals have no account
	if who.Anonymous {
		if name == "" || !strings.HasPrefix(name, "arn:") {
			return kms.Key{}, unsignedKMS()
		}
		account = b.Owner.AccountID
	}
	k, err := kr.kms.Resolve(ctx, account, name)
	if errs.ReasonOf(err) == kms.NotFound && kms.Foreign(account, name) {
		err = foreignKeyDenied(nil)
	}
	return k, err
}

func unsignedKMS() error {
	e := errs.New(errs.Invalid, InvalidArgument,
		"Requests specifying Server Side Encryption with AWS KMS managed keys require AWS Signature Version 4.")
	e.Detail = map[string]string{"ArgumentName": "Authorization", "ArgumentValue": "null"}
	return e
}

// allowKey checks that a principal may use a key through S3, with an encryption context.
func (kr *keyring) allowKey(
	ctx context.Context, who *iam.Principal, action string, k kms.Key, pairs map[string]string,
) error {
	if who.Anonymous {
		return unsignedKMS()
	}
	err := k.AuthorizeService(ctx, kr.iam.Authorize, kms.Use{Principal: who, Action: action, Via: "s3", Context: pairs})
	if k.Account != who.AccountID && errs.KindOf(err) == errs.Denied {
		return foreignKeyDenied(err)
	}
	return err
}

// foreignKeyDenied returns the error for a key of another account. It does not tell whether the key exists.
func foreignKeyDenied(cause error) error {
	return &errs.E{
		Kind: errs.Denied, Reason: AccessDenied, Err: cause,
		Msg: "The KMS key does not exist, or you are not allowed to use it.",
	}
}

// objectName names the object that a data key is for.
type objectName struct{ bucket, key string }

// encryptionContext returns the encryption context that policies and grants see: the client's, and the ARN of the
// object. With a bucket key it is the ARN of the bucket, as in Amazon S3.
func (n objectName) encryptionContext(client string, bucketKey bool) map[string]string {
	const name = "aws:s3:arn"
	var given map[string]string
	if text, err := base64.StdEncoding.DecodeString(client); err == nil && client != "" {
		_ = json.Unmarshal(text, &given) // already validated by checkContext
	}
	pairs := map[string]string{name: arnPrefix + n.bucket}
	if !bucketKey {
		pairs[name] += "/" + n.key
	}
	for k, v := range given {
		// The client must not override the ARN that policies check.
		if !strings.EqualFold(k, name) {
			pairs[k] = v
		}
	}
	return pairs
}

// maxContext is the maximum length of an encryption context in base64. Headers cannot be longer.
const maxContext = 8 << 10

// checkContext returns an error unless the context is a JSON object of strings in base64.
func checkContext(v string) error {
	if v == "" {
		return nil
	}
	plain, err := base64.StdEncoding.DecodeString(v)
	if err == nil && len(v) <= maxContext {
		var pairs map[string]string
		if json.Unmarshal(plain, &pairs) == nil {
			return nil
		}
	}
	return invalidArgument("The header 'x-amz-server-side-encryption-context' shall be Base64-encoded UTF-8 string " +
		"holding JSON which represents a string-string map")
}

// admitReader returns an error if the encryption parameters of a read do not match those of the object. With SSE-C it
// also opens the data key, because only this shows whether the customer's key is the right one. It opens no other data
// keys.
func (kr *keyring) admitReader(d *rows.Detail, key *CustomerKey) error {
	switch {
	case EncryptionMethod(d.Enc) != EncryptCustomer:
		if key != nil {
			return invalidRequest("The encryption parameters are not applicable to this object.")
		}
		return nil
	case key == nil:
		return invalidRequest("The object was stored using a form of Server Side Encryption. " +
			"The correct parameters must be provided to retrieve the object.")
	}
	_, err := openCustomer(d, key)
	if err != nil && kr.dialect.OtherCustomerKeyInvalid {
		return invalidArgument("The calculated MD5 hash of the key did not match the hash that was provided.")
	}
	return err
}

// openCustomer decrypts the data key of an object with SSE-C.
func openCustomer(d *rows.Detail, key *CustomerKey) (kms.DataKey, error) {
	k, err := kms.OpenUnder((*[kms.KeySize]byte)(key), d.EncKey, customerContext)
	if err != nil {
		return k, errs.New(errs.Denied, AccessDenied,
			"Requests specifying Server Side Encryption with Customer provided keys must provide the correct "+
				"secret key.")
	}
	return k, nil
}

// dataKey decrypts the data key of an object. The caller must have called admitReader.
func (kr *keyring) dataKey(
	ctx context.Context, who *iam.Principal, of objectName, d *rows.Detail, key *CustomerKey,
) (kms.DataKey, error) {
	m := EncryptionMethod(d.Enc)
	switch {
	case m == EncryptCustomer:
		return openCustomer(d, key)
	case kr.kms == nil:
		return kms.DataKey{}, errs.New(errs.NotImplemented, "", "There is no key service")
	case m == EncryptS3:
		return kr.kms.Open(ctx, kms.ManagedKey, d.EncKey, keyContext(m, ""))
	}
	k, err := kr.kms.Resolve(ctx, who.AccountID, d.EncID)
	if err != nil {
		return kms.DataKey{}, err
	}
	if err := kr.allowKey(ctx, who, actDecrypt, k, of.encryptionContext(d.EncContext, d.EncBucketKey)); err != nil {
		return kms.DataKey{}, err
	}
	return kr.kms.Open(ctx, k.ID, d.EncKey, keyContext(m, d.EncContext))
}

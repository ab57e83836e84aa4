package queue

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/storage/keys"
)

// Attribute is an attribute of a message. The value of a binary attribute has any bytes.
type Attribute struct{ Type, Value string }

// Kind returns the type without its custom suffix: String, Number or Binary.
func (a Attribute) Kind() string {
	kind, _, _ := strings.Cut(a.Type, ".")
	return kind
}

// Content is the encrypted part of a message.
type Content struct {
	Body       string
	Attributes map[string]Attribute
	System     map[string]string // system attributes, by their AWS names
}

// Size returns the bytes of a message as AWS counts them.
func (c *Content) Size() int {
	n := len(c.Body)
	for name, a := range c.Attributes {
		n += len(name) + len(a.Type) + len(a.Value)
	}
	return n
}

// encode writes the body, and then a name, a type and a value for each attribute. Those of System have no type.
func (c *Content) encode() []byte {
	b := keys.AppendUint16(make([]byte, 0, c.Size()+128), uint16(len(c.Attributes)+len(c.System)))
	b = keys.AppendString(b, c.Body)
	for name, a := range c.Attributes {
		b = keys.AppendString(keys.AppendString(keys.AppendString(b, name), a.Type), a.Value)
	}
	for name, value := range c.System {
		b = keys.AppendString(keys.AppendString(keys.AppendString(b, name), ""), value)
	}
	return b
}

func decodeContent(b []byte) (Content, error) {
	d := keys.Decode(b)
	n := d.Uint16()
	c := Content{d.String(), map[string]Attribute{}, map[string]string{}}
	for range n {
		if name, a := d.String(), (Attribute{d.String(), d.String()}); a.Type != "" {
			c.Attributes[name] = a
		} else if a.Value != "" {
			c.System[name] = a.Value
		}
	}
	return c, d.End()
}

// Cipher encrypts each message with a data key of its own. A stored message is the ARN of its KMS key, which is empty
// for the system key, the sealed data key, and the encrypted content.
type Cipher struct {
	IAM *iam.Service
	KMS *kms.Service
	// Via is the calling service. ContextKey is the KMS encryption context key under which policies see the resource
	// ARN.
	Via, ContextKey string
}

// Key returns the ARN of a key if a principal may use the key for a resource. It returns "" for an empty name.
func (c Cipher) Key(ctx context.Context, who iam.Principal, action, resource, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	account, _ := iam.SplitARN(resource)
	use := kms.Use{Principal: &who, Action: action, Via: c.Via, Context: map[string]string{c.ContextKey: resource}}
	key, err := c.KMS.Find(ctx, account, name)
	if errs.ReasonOf(err) == kms.NotFound && kms.Foreign(account, name) {
		err = errs.New(errs.Denied, iam.AccessDenied, "") // do not reveal whether another account's key exists
	}
	if err == nil {
		err = key.AuthorizeService(ctx, c.IAM.Authorize, use)
	}
	if errs.KindOf(err) == errs.Denied {
		err = errs.New(errs.Invalid, KeyDenied, "User: %s is not authorized to perform: %s on the "+
			"key %s, or the key does not exist", cmp.Or(who.ARN, who.Service), action, errs.Clip(name))
	}
	if err == nil {
		err = c.KMS.CheckUse(key, use)
	}
	return key.ARN, err
}

// keyID returns the ID in the ARN of a key, or the system key's ID for "".
func keyID(key string) string { return cmp.Or(key[strings.LastIndexByte(key, '/')+1:], kms.ManagedKey) }

func cipherOf(k kms.DataKey) cipher.AEAD {
	block, _ := aes.NewCipher(k[:]) // the size is right
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// Seal encrypts an account's message under key, which must come from [Cipher.Key].
func (c Cipher) Seal(ctx context.Context, account, key string, content *Content) ([]byte, error) {
	data, sealed, err := c.KMS.Generate(ctx, keyID(key), []byte("message/"+account))
	if err != nil {
		return nil, err
	}
	return cipherOf(data).Seal(keys.AppendBytes(keys.AppendString(nil, key), sealed), nil, content.encode(), nil), nil
}

// Open decrypts a message, and returns its key too. It does no authorization.
func (c Cipher) Open(ctx context.Context, account string, stored []byte) (content Content, key string, _ error) {
	d := keys.Decode(stored)
	key = d.String()
	data, err := c.KMS.Open(ctx, keyID(key), d.Bytes(), []byte("message/"+account))
	if err != nil {
		return content, key, err
	}
	plain, err := cipherOf(data).Open(nil, nil, d.Rest(), nil)
	if err == nil {
		content, err = decodeContent(plain)
	}
	return content, key, errs.Wrap("queue.Open", errs.Corrupt, err)
}

package xl

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	dare "github.com/minio/sio"
	"github.com/secure-io/sio-go"
	"golang.org/x/crypto/chacha20"
	"golang.org/x/crypto/chacha20poly1305"
)

const (
	keySize = 32
	sse     = internal + "server-side-encryption-"
)

// masterKey is the key of MinIO's built-in KMS. The zero value has no key.
type masterKey struct {
	name   string
	secret []byte
}

func parseMasterKey(text string) (masterKey, error) {
	name, encoded, _ := strings.Cut(strings.TrimSpace(text), ":")
	secret, err := base64.StdEncoding.DecodeString(encoded)
	if text != "" && (err != nil || len(secret) != keySize) {
		return masterKey{}, errors.New("MINIO_KMS_SECRET_KEY is not NAME:KEY with 32 bytes in base64")
	}
	return masterKey{name, secret}, nil
}

func derive(key []byte, label string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(label))
	return mac.Sum(nil)
}

// unsealValue decrypts a short value with the key that is derived from key for the label.
func unsealValue(key []byte, label string, sealed []byte) ([]byte, error) {
	var plain bytes.Buffer
	_, err := dare.Decrypt(&plain, bytes.NewReader(sealed), dare.Config{Key: derive(key, label)})
	return plain.Bytes(), err
}

// dataKey decrypts a key that the KMS has sealed with its key of the given name.
func (m masterKey) dataKey(name string, sealed []byte, context map[string]string) ([]byte, error) {
	const ivSize, nonceSize = 16, 12
	if len(m.secret) == 0 || strings.TrimPrefix(name, "arn:aws:kms:") != m.name {
		return nil, fmt.Errorf("encrypted with the KMS key %.100q; set MINIO_KMS_SECRET_KEY, "+
			"or migrate from the running server", name)
	}
	var s struct {
		AEAD             string
		Bytes, IV, Nonce []byte
	}
	if n := len(sealed) - ivSize - nonceSize; json.Unmarshal(sealed, &s) != nil && n > 0 { // older servers wrote JSON
		s.Bytes, s.IV, s.Nonce = sealed[:n], sealed[n:n+ivSize], sealed[n+ivSize:]
	}
	if len(s.IV) != ivSize || len(s.Nonce) != nonceSize {
		return nil, errors.New("the sealed data key is damaged")
	}
	aead, err := m.cipher(s.AEAD, s.IV)
	if err != nil {
		return nil, err
	}
	text, _ := json.Marshal(context) // encoding strings cannot fail
	bound := string(text)
	if strings.Contains(bound, `\`) { // MinIO writes two control characters in the long form
		bound = strings.NewReplacer(`\\`, `\\`, `\b`, `\u0008`, `\f`, `\u000c`).Replace(bound)
	}
	key, err := aead.Open(nil, s.Nonce, s.Bytes, []byte(bound))
	if err != nil {
		return nil, errors.New("MINIO_KMS_SECRET_KEY does not decrypt the data key")
	}
	return key, nil
}

func (m masterKey) cipher(algorithm string, iv []byte) (cipher.AEAD, error) {
	if algorithm == "ChaCha20Poly1305" {
		key, err := chacha20.HChaCha20(m.secret, iv)
		if err != nil {
			return nil, err
		}
		return chacha20poly1305.New(key)
	}
	block, err := aes.NewCipher(derive(m.secret, string(iv)))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// objectKey returns the key of an object and the kind of its encryption, or nil and "" for an object in plaintext.
func (m masterKey) objectKey(bucket, key string, meta map[string]string) ([]byte, Encryption, error) {
	field := func(name string) []byte {
		value, _ := base64.StdEncoding.DecodeString(meta[sse+name]) // damage shows when the key is decrypted
		return value
	}
	var kind Encryption
	var sealed []byte
	switch {
	case meta[sse+"s3-sealed-key"] != "":
		kind, sealed = SSES3, field("s3-sealed-key")
	case meta[sse+"kms-sealed-key"] != "":
		kind, sealed = SSEKMS, field("kms-sealed-key")
	case meta[sse+"sealed-key"] != "", meta[sse+"iv"] != "":
		return nil, "", errors.New("encrypted with a key that only its client has (SSE-C)")
	default:
		return nil, "", nil
	}
	name := path.Join(bucket, key)
	context := map[string]string{bucket: name}
	if given := field("context"); kind == SSEKMS && len(given) > 0 && string(given) != "null" {
		if len(given) > 64<<10 || json.Unmarshal(given, &context) != nil {
			return nil, "", errors.New("the encryption context is damaged")
		}
	}
	dataKey, err := m.dataKey(meta[sse+"s3-kms-key-id"], field("s3-kms-sealed-key"), context)
	if err != nil {
		return nil, "", err
	}
	objectKey, err := unsealValue(dataKey, string(field("iv"))+string(kind)+"DAREv2-HMAC-SHA256"+name, sealed)
	if err != nil || len(objectKey) != keySize {
		return nil, "", errors.New("the sealed object key is damaged")
	}
	return objectKey, kind, nil
}

// decryptDocument decrypts the file of MinIO's configuration that has the given path on a drive.
func (m masterKey) decryptDocument(name string, data []byte) ([]byte, error) {
	const prefix = 5 // the format, and the length of the header
	var h struct {
		KeyID         string
		Algorithm     sio.Algorithm
		KMSKey, Nonce []byte
	}
	unknown := errors.New("damaged, or encrypted with the root's password as before mid 2021")
	if len(data) < prefix || data[0] != 1 {
		return nil, unknown
	}
	end := prefix + int(binary.LittleEndian.Uint32(data[1:]))
	if end > len(data) || json.Unmarshal(data[prefix:end], &h) != nil {
		return nil, unknown
	}
	key, err := m.dataKey(h.KeyID, h.KMSKey, map[string]string{systemDir: name})
	if err != nil {
		return nil, err
	}
	stream, err := h.Algorithm.Stream(key)
	if err != nil || len(h.Nonce) != stream.NonceSize() {
		return nil, unknown
	}
	return io.ReadAll(stream.DecryptReader(bytes.NewReader(data[end:]), h.Nonce, nil))
}

package harness

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// EncryptFor encrypts the key or the IV of a bundle for a certificate in PEM, and returns hex digits.
func EncryptFor(t *testing.T, certificate, text string) string {
	block, _ := pem.Decode([]byte(certificate))
	key := testutil.MustGet(x509.ParseCertificate(block.Bytes))(t).PublicKey.(*rsa.PublicKey)
	//lint:ignore SA1019 The format of bundles prescribes it.
	return hex.EncodeToString(testutil.MustGet(rsa.EncryptPKCS1v15(rand.Reader, key, []byte(text)))(t))
}

// Bundle builds an AMI bundle, with its key encrypted for the certificates of the cloud and of the bundle's creator. It
// returns the files by name.
func Bundle(t *testing.T, name, kind string, content []byte, cloud, maker string) map[string][]byte {
	var archive, packed bytes.Buffer
	w, z := tar.NewWriter(&archive), gzip.NewWriter(&packed)
	testutil.Must(t, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))}))
	testutil.MustGet(w.Write(content))(t)
	testutil.Must(t, w.Close())
	testutil.MustGet(z.Write(archive.Bytes()))(t)
	testutil.Must(t, z.Close())
	// The key doubles as the IV. The padding is PKCS #7.
	key, padding := []byte("sixteen bytes..."), 16-packed.Len()%16
	part := append(packed.Bytes(), bytes.Repeat([]byte{byte(padding)}, padding)...)
	cipher.NewCBCEncrypter(testutil.MustGet(aes.NewCipher(key))(t), key).CryptBlocks(part, part)
	return map[string][]byte{name + ".part.00": part, name + ".manifest.xml": fmt.Appendf(nil, `<manifest><image>
		<ec2_encrypted_key>%s</ec2_encrypted_key><ec2_encrypted_iv>%[1]s</ec2_encrypted_iv>
		<user_encrypted_key>%s</user_encrypted_key><user_encrypted_iv>%[2]s</user_encrypted_iv>
		<type>%s</type><digest>%x</digest><size>%d</size><bundled_size>%d</bundled_size>
		<parts count="1"><part index="0"><filename>%s.part.00</filename><digest>%x</digest></part></parts>
		</image></manifest>`, EncryptFor(t, cloud, hex.EncodeToString(key)), EncryptFor(t, maker, hex.EncodeToString(key)),
		kind, sha1.Sum(archive.Bytes()), len(content), len(part), name, sha1.Sum(part))}
}

package bundle

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
)

const partSize = 10 << 20

// Write bundles an image for the cloud that has the key. m supplies the name, the type, the size and the machine's
// configuration. put stores a file, and must not retain data. The manifest is the last file.
func Write(m Manifest, image io.Reader, key *rsa.PublicKey, put func(name string, data []byte) error) error {
	var s Secret
	rand.Read(s.key[:]) // never fails
	rand.Read(s.iv[:])
	block, _ := aes.NewCipher(s.key[:]) // the size is right
	out := &partWriter{manifest: &m, mode: cipher.NewCBCEncrypter(block, s.iv[:]), put: put}
	z, _ := gzip.NewWriterLevel(out, gzip.BestSpeed) // the level is valid
	sum := sha1.New()
	archive := tar.NewWriter(io.MultiWriter(z, sum))
	err := archive.WriteHeader(&tar.Header{Name: m.Name, Size: m.Size, Mode: 0o644, Format: tar.FormatGNU})
	if err == nil {
		_, err = io.Copy(archive, image)
	}
	if err := cmp.Or(err, archive.Close(), z.Close()); err != nil {
		return err
	}
	// PKCS #7 padding.
	padding := aes.BlockSize - out.buffer.Len()%aes.BlockSize
	out.buffer.Write(bytes.Repeat([]byte{byte(padding)}, padding))
	encryptedKey, keyErr := encrypt(key, s.key[:])
	encryptedIV, ivErr := encrypt(key, s.iv[:])
	if err := errors.Join(keyErr, ivErr, out.flush()); err != nil {
		return err
	}
	m.Version, m.Signature, m.Digest = "2007-10-10", "UNSIGNED", Value{"SHA1", hex.EncodeToString(sum.Sum(nil))}
	m.CloudKey, m.CloudIV = Value{"AES-128-CBC", encryptedKey}, Value{Hex: encryptedIV}
	text, err := xml.Marshal(m)
	if err == nil {
		_, err = Parse(bytes.NewReader(text)) // a bundle beyond the limits could never be registered
	}
	if err != nil {
		return err
	}
	return put(m.Name+Suffix, text)
}

// partWriter encrypts a stream and cuts the stream into parts.
type partWriter struct {
	manifest *Manifest
	mode     cipher.BlockMode
	put      func(name string, data []byte) error
	buffer   bytes.Buffer
}

func (w *partWriter) Write(p []byte) (n int, err error) {
	for w.buffer.Write(p); err == nil && w.buffer.Len() >= partSize; {
		err = w.flush()
	}
	return len(p), err
}

func (w *partWriter) flush() error {
	m, data := w.manifest, w.buffer.Next(partSize)
	w.mode.CryptBlocks(data, data)
	name := fmt.Sprintf("%s.part.%02d", m.Name, m.Parts.Count)
	m.Parts.List = append(m.Parts.List, Part{m.Parts.Count, name, Value{"SHA1", fmt.Sprintf("%x", sha1.Sum(data))}})
	m.Parts.Count++
	m.BundledSize += int64(len(data))
	return w.put(name, data)
}

package backup

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
)

// A manifest names every piece of its backup by hash, so a signature of the manifest authenticates the whole backup.
//
// The signatures are the first field of the manifest's JSON object, on the first line. They cover the object without
// that field: an opening brace and all further lines. Only the signed bytes are decoded as the manifest.
const signedPrefix = `{"signatures":`

// Signers are the secrets that sign a manifest, by a name that tells the reader which secret to use.
type Signers map[string][]byte

func signature(secret, signed []byte) (h Hash) {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("aureole backup manifest\x00"))
	mac.Write(signed)
	mac.Sum(h[:0])
	return h
}

// sign returns the content of the file for a manifest, which is indented JSON.
func (s Signers) sign(manifest []byte) []byte {
	if len(s) == 0 {
		return manifest
	}
	all := make(map[string]Hash)
	for name, secret := range s {
		all[name] = signature(secret, manifest)
	}
	line, _ := json.Marshal(all) // cannot fail
	return bytes.Join([][]byte{[]byte(signedPrefix), line, []byte(","), manifest[1:]}, nil)
}

// decode decodes the content of a manifest's file.
func (m *Manifest) decode(data []byte) error {
	m.signed = data
	if rest, ok := bytes.CutPrefix(data, []byte(signedPrefix)); ok {
		line, rest, _ := bytes.Cut(rest, []byte(",\n"))
		if err := json.Unmarshal(line, &m.signatures); err != nil {
			return err
		}
		m.signed = append([]byte("{\n"), rest...)
	}
	return json.Unmarshal(m.signed, m)
}

// HasSignature reports whether the manifest has a signature of that name, be it right or wrong.
func (m *Manifest) HasSignature(name string) bool {
	_, ok := m.signatures[name]
	return ok
}

// SignedBy reports whether the signature of that name was made with the secret, for exactly this manifest.
func (m *Manifest) SignedBy(name string, secret []byte) bool {
	have, ok := m.signatures[name]
	want := signature(secret, m.signed)
	return ok && len(secret) > 0 && hmac.Equal(have[:], want[:])
}

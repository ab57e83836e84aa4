package distribution

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
)

// signing describes how a distribution signs its images with OpenPGP.
type signing struct {
	fingerprint string // fingerprint of the primary key; empty if the distribution does not sign
	key         string // URL of that key, or its path below Release.Base
	// suffix is the file name suffix of the detached signature, which covers the checksum file or, if there is none,
	// the image. It is empty if the checksum file is clearsigned.
	suffix string
}

// Source says where to download a release and which signing keys to trust.
type Source struct {
	Mirror   string // URL that replaces Release.Base; may be empty
	Keyring  []byte // OpenPGP keys, armored or not, to trust instead of the distribution's key; may be nil
	Unsigned bool   // check no signature
}

// ErrSignature means that a signature is missing or wrong, or that its key cannot be had.
var ErrSignature = errors.New("the distribution's signature is not verified")

// Signed reports whether the distribution signs the release.
func (r *Release) Signed() bool { return r.signing.fingerprint != "" }

// trustedKeys returns the keys that must have signed a release, or nil if no signature is to be checked.
func (r *Release) trustedKeys(ctx context.Context, from Source, base *url.URL) (openpgp.EntityList, error) {
	switch {
	case from.Keyring != nil && !r.Signed():
		return nil, fmt.Errorf("%s publishes no signature that a keyring could verify", r.Title)
	case from.Unsigned || !r.Signed():
		return nil, nil
	case from.Keyring != nil:
		return readKeys(from.Keyring)
	}
	at, err := parseURL(r.signing.key)
	if err != nil {
		at = base.JoinPath(r.signing.key)
	}
	text, _, err := fetchText(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSignature, err)
	}
	all, _ := readKeys([]byte(text)) // a file without keys lacks this key too
	for _, key := range all {
		if fmt.Sprintf("%X", key.PrimaryKey.Fingerprint) == r.signing.fingerprint {
			return openpgp.EntityList{key}, nil
		}
	}
	return nil, fmt.Errorf("%w: %s does not have the key %s", ErrSignature, redactURL(at), r.signing.fingerprint)
}

// dearmor returns the packets in data, which may have any number of blocks of ASCII armor.
func dearmor(data []byte) io.Reader {
	const begin = "-----BEGIN PGP "
	blocks := bytes.Split(data, []byte(begin))[1:]
	if len(blocks) == 0 {
		return bytes.NewReader(data)
	}
	var packets []io.Reader
	for _, text := range blocks {
		if block, err := armor.Decode(strings.NewReader(begin + string(text))); err == nil {
			packets = append(packets, block.Body)
		}
	}
	return io.MultiReader(packets...)
}

func readKeys(data []byte) (openpgp.EntityList, error) {
	keys, err := openpgp.ReadKeyRing(dearmor(data))
	if err != nil || len(keys) == 0 {
		return nil, fmt.Errorf("%w: the keyring has no OpenPGP key", ErrSignature)
	}
	return keys, nil
}

// verify returns an error unless one of the keys has made a detached signature of the file at u.
func verify(keys openpgp.EntityList, u *url.URL, content, signature io.Reader) error {
	if _, err := openpgp.CheckDetachedSignature(keys, content, signature, nil); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrSignature, redactURL(u), err)
	}
	return nil
}

func (r *Release) fetchSignature(ctx context.Context, file url.URL) ([]byte, error) {
	file.Path, file.RawPath = file.Path+r.signing.suffix, ""
	text, _, err := fetchText(ctx, &file)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSignature, err)
	}
	return []byte(text), nil
}

// signedSums returns the part of a file of checksums that one of the keys has signed.
func (r *Release) signedSums(ctx context.Context, keys openpgp.EntityList, u *url.URL, text string) (string, error) {
	if r.signing.suffix != "" {
		signature, err := r.fetchSignature(ctx, *u)
		if err != nil {
			return "", err
		}
		return text, verify(keys, u, strings.NewReader(text), dearmor(signature))
	}
	block, _ := clearsign.Decode([]byte(text))
	if block == nil {
		return "", fmt.Errorf("%w: %s has no signature", ErrSignature, redactURL(u))
	}
	return string(block.Plaintext), verify(keys, u, bytes.NewReader(block.Bytes), block.ArmoredSignature.Body)
}

// verifier checks the signature of what is written to it. Close returns the result.
type verifier struct {
	*io.PipeWriter
	result func() error
}

func newVerifier(keys openpgp.EntityList, u *url.URL, signature []byte) verifier {
	r, w := io.Pipe()
	result := make(chan error, 1)
	go func() {
		err := verify(keys, u, r, dearmor(signature))
		r.CloseWithError(err)
		result <- err
	}()
	return verifier{w, sync.OnceValue(func() error { return <-result })}
}

func (v verifier) Close() error { return errors.Join(v.PipeWriter.Close(), v.result()) }

package backup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"

	"golang.org/x/crypto/argon2"
)

// The ways in which a backup can contain the keys of a server.
const (
	KeysSealed = "sealed" // encrypted with a passphrase
	KeysNone   = "none"   // left out
	KeysClear  = "clear"  // not encrypted
)

// Keys describes how a backup contains the keys of the server.
type Keys struct {
	Method string `json:"method"`
	Pieces []Hash `json:"pieces,omitempty"`
	Check  string `json:"check,omitempty"` // identifies the node key without revealing it
}

// The format of sealed keys: magic | version | time | memory | threads | salt | nonce | ciphertext and tag. The fields
// before the nonce are authenticated. The key is derived from the passphrase with Argon2id (RFC 9106), and the cipher
// is AES-256-GCM.
const (
	sealMagic   = "AUBK"
	sealVersion = 1

	sealHeader = len(sealMagic) + 4 + saltSize
	saltSize   = 16
	nonceSize  = 12
)

// The second recommended option of RFC 9106: 64 MiB, three passes, four lanes. The memory is given as the base-2
// logarithm of the number of KiB.
const (
	sealTime    = 3
	sealMemory  = 16
	sealThreads = 4
)

// Seal encrypts keys with a passphrase.
func Seal(passphrase string, plain []byte) ([]byte, error) {
	if passphrase == "" {
		return nil, errors.New("backup: the passphrase is empty")
	}
	out := append([]byte(sealMagic), sealVersion, sealTime, sealMemory, sealThreads)
	var random [saltSize + nonceSize]byte
	rand.Read(random[:]) // never fails
	out = append(out, random[:]...)
	aead, err := sealCipher(passphrase, out[:sealHeader])
	if err != nil {
		return nil, err
	}
	return aead.Seal(out, out[sealHeader:sealHeader+nonceSize], plain, out[:sealHeader:sealHeader]), nil
}

// Unseal decrypts the output of Seal. If the passphrase is wrong, the error is ErrPassphrase.
func Unseal(passphrase string, sealed []byte) ([]byte, error) {
	if len(sealed) < sealHeader+nonceSize || string(sealed[:len(sealMagic)]) != sealMagic {
		return nil, fmt.Errorf("%w: keys: unknown form", ErrDamaged)
	}
	if v := sealed[len(sealMagic)]; v != sealVersion {
		return nil, fmt.Errorf("%w: sealed keys of version %d", ErrNewerFormat, v)
	}
	aead, err := sealCipher(passphrase, sealed[:sealHeader])
	if err != nil {
		return nil, err
	}
	rest := sealed[sealHeader:]
	plain, err := aead.Open(nil, rest[:nonceSize], rest[nonceSize:], sealed[:sealHeader])
	if err != nil {
		return nil, ErrPassphrase
	}
	return plain, nil
}

func sealCipher(passphrase string, header []byte) (cipher.AEAD, error) {
	p := header[len(sealMagic)+1:]
	time, memory, threads, salt := p[0], p[1], p[2], p[3:]
	const mostTime, mostMemory = 16, 20 // a header must not ask for more than a GiB
	if time == 0 || time > mostTime || memory < 3 || memory > mostMemory || threads == 0 {
		return nil, fmt.Errorf("%w: keys: unknown parameters", ErrDamaged)
	}
	key := argon2.IDKey([]byte(passphrase), salt, uint32(time), 1<<memory, threads, 32)
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("backup: keys: %w", err)
	}
	return cipher.NewGCM(block)
}

package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"strings"
)

// Target is the storage of a repository. Names are relative paths with slashes.
type Target interface {
	// Put writes a file durably and atomically, and checks that it was stored unchanged.
	Put(ctx context.Context, name string, data []byte) error
	// Get reads a file. If the file does not exist, the error is fs.ErrNotExist.
	Get(ctx context.Context, name string) ([]byte, error)
	// List calls fn for all files below the directory dir.
	List(ctx context.Context, dir string, fn func(name string, size int64) error) error
	// Delete removes a file. It is not an error if the file does not exist.
	Delete(ctx context.Context, name string) error
	// Lock keeps other processes from writing until unlock is called. If the target is locked already, the error is
	// ErrInUse. The lock is released when the process ends. The returned context is canceled when the lock is lost.
	Lock(ctx context.Context) (held context.Context, unlock func() error, err error)
	String() string
}

// Hash is the SHA-256 of a piece, or its HMAC in an encrypted repository.
type Hash [sha256.Size]byte

// String returns the hash in hex.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) error {
	if len(text) != 2*len(h) {
		return fmt.Errorf("backup: hash %q", text)
	}
	_, err := hex.Decode(h[:], text)
	return err
}

const (
	dataDir     = "data"
	manifestDir = "backups"
	damagedDir  = "damaged" // has an empty file for each piece that Verify found damaged, named by its hash

	// pieceSize is the maximum size of a piece of a file or of blobs.
	pieceSize = 16 << 20
	// maxPiece is the maximum size of a piece that is read. Chunks of the index may be a little larger than pieceSize.
	maxPiece = 64 << 20
)

// pieceName returns the file name of a piece.
func pieceName(h Hash) string {
	s := h.String()
	return dataDir + "/" + s[:2] + "/" + s
}

// parsePieceName reads the hash of a piece from its name; false for any other file.
func parsePieceName(name string) (h Hash, ok bool) {
	if h.UnmarshalText([]byte(name[strings.LastIndexByte(name, '/')+1:])) != nil {
		return h, false
	}
	return h, pieceName(h) == name
}

// Repository is a location that stores backups.
type Repository struct {
	target  Target
	nameKey []byte // nil unless the repository is encrypted
}

// Open returns the repository in a target that is not encrypted; see [Unlock]. It reads nothing yet.
func Open(t Target) *Repository { return &Repository{target: t} }

// piece reads a piece and verifies it.
func (r *Repository) piece(ctx context.Context, h Hash) ([]byte, error) {
	name := pieceName(h)
	data, err := r.target.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, damaged(name, "it is missing")
	}
	if err != nil {
		return nil, fmt.Errorf("backup: read %s: %w", name, err)
	}
	if r.hash(data) != h {
		return nil, damaged(name, "its content is not what was written")
	}
	return data, nil
}

// pieces returns the existing pieces and their sizes.
func (r *Repository) pieces(ctx context.Context) (map[Hash]int64, error) {
	have := make(map[Hash]int64)
	err := r.target.List(ctx, dataDir, func(name string, size int64) error {
		if h, ok := parsePieceName(name); ok {
			have[h] = size
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("backup: list %s: %w", r.target, err)
	}
	return have, nil
}

// Copy verifies pieces and writes their content to w.
func (r *Repository) Copy(
	ctx context.Context, w interface{ Write([]byte) (int, error) }, pieces []Hash,
) (int64, error) {
	var n int64
	for _, h := range pieces {
		data, err := r.piece(ctx, h)
		if err != nil {
			return n, err
		}
		k, err := w.Write(data)
		n += int64(k)
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// Content returns the content of pieces.
func (r *Repository) Content(ctx context.Context, pieces []Hash) ([]byte, error) {
	var b bytes.Buffer
	_, err := r.Copy(ctx, &b, pieces)
	return b.Bytes(), err
}

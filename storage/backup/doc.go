// Package backup keeps backups of a metadata store and its blobs in a directory or a bucket. It defines the format, and
// writes, reads, verifies and prunes backups. docs/reference/backup-format.md describes the files.
//
// # Guarantees
//
//   - A backup exists once its manifest does, which is written last. The files of a backup that was interrupted before
//     that do not count as a backup, and damage no other backup.
//   - Every file is named after a hash of its content. Content that does not match its name is never returned, and
//     a file never changes after it was written.
//   - An encrypted repository shows only the number, the sizes and the times of its files.
//   - A signature of the manifest covers every byte of the backup. The caller chooses the secrets that sign.
//   - Data that an earlier backup has is not written again. Metadata files are recognized by name, size and time,
//     and object data by blob ID.
//   - [Repository.Prune] removes a file only when no backup that stays refers to it.
//   - Memory use does not grow with the number of blobs, except for 40 bytes for each file of the repository.
//
// # Requirements
//
// The package needs snapshots that do not change while they are read ([blob.OpenSnapshot], a checkpoint of the metadata
// store), and a [Target] that writes files atomically.
//
// # Dependencies
//
// The package does not know what the metadata store and the blobs mean, where snapshots come from, or the protocol of a
// target.
package backup

import (
	"errors"
	"fmt"
)

// The errors of this package. Use errors.Is to test for them.
var (
	// ErrDamaged means that a file of the backup is missing or has changed. The message names the file.
	ErrDamaged = errors.New("backup is damaged")
	// ErrNewerFormat means that a newer release has written the backup.
	ErrNewerFormat = errors.New("backup has a newer format than this binary supports")
	// ErrNoBackup means that the backup does not exist.
	ErrNoBackup = errors.New("no such backup")
	// ErrInUse means that another backup or prune is running on the target.
	ErrInUse = errors.New("another backup or prune is running at that destination")
	// ErrFull means that the target has no free space.
	ErrFull = errors.New("no space left for the backup")
	// ErrPassphrase means that the passphrase does not decrypt the keys.
	ErrPassphrase = errors.New("the passphrase does not decrypt the backup's keys")
)

func damaged(name, format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", ErrDamaged, name, fmt.Sprintf(format, args...))
}

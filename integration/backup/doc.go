// Package backup tests backups and restores with the real binary: during writes, to directories and buckets, and killed
// halfway.
//
// Every write that was acknowledged before a backup began exists after a restore, byte for byte and with all its
// metadata. An object written during the backup is either complete or absent. The package has only tests.
package backup

// Package volumekey creates and opens the data keys that encrypt volumes and snapshots.
//
// # Guarantees
//
//   - A data key is created only if the principal may use the KMS key, and may decrypt the source of the data.
//   - KMS errors get EC2's codes, and do not reveal which keys another account has.
//
// It needs IAM and KMS. It stores nothing: the sealed key is part of the record of its volume or snapshot.
package volumekey

package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/object/rows"
)

// updateMetadata changes the metadata of a version without creating a new one. Version ID, body and time stay the same. change must
// modify f.detail. After a conflict it is called again with the current state.
func (s *Service) updateMetadata(ctx context.Context, who *iam.Principal, b *bucket, key, version string, change func(tx *keyTx, f found) error) error {
	return s.change(ctx, b, key, func(tx *keyTx) error {
		f, err := s.findObject(ctx, tx.b, key, version)
		if err != nil {
			return s.hideNotFound(ctx, who, tx.b, key, err)
		}
		row := tx.row
		if tx.cur == nil || f.ID != tx.cur.ID {
			row = rows.VersionKey(tx.b.ID, key, f.ID)
			r, _, rev, err := s.readVersion(ctx, tx.b, key, row)
			if err != nil {
				return err
			}
			if r == nil {
				// The version was deleted, or has become the current one. In the second case the commit fails, because the
				// current version has changed.
				_, err := s.findObject(ctx, tx.b, key, version)
				return s.hideNotFound(ctx, who, tx.b, key, err)
			}
			tx.batch.IfRevision(row, rev)
			f.record = r
		} else {
			f.record = tx.cur
		}
		if err := change(tx, f); err != nil {
			return err
		}
		tx.batch.Put(row, f.Encode())
		return nil
	})
}

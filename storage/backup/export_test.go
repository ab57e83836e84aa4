package backup

import (
	"context"
	"time"
)

// PutManifest writes a manifest without validating it.
func PutManifest(ctx context.Context, t Target, created time.Time, data []byte) error {
	return t.Put(ctx, manifestName(created, data), data)
}

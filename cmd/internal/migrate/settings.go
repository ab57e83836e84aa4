package migrate

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
)

// earlySettings returns the bucket settings that are applied before objects are copied, because they affect how
// versions are stored.
func earlySettings() []string { return []string{"versioning", "object-lock", "encryption"} }

// lateSettings returns the bucket settings that are applied after objects are copied. Lifecycle rules must not act on a
// partially copied key, and a partially copied bucket must not become public.
func lateSettings() []string {
	return []string{"ownershipControls", accessBlock, "cors", "tagging", "website", "lifecycle", "policy"}
}

// SettingNames returns the subresources of a bucket that Copy applies.
func SettingNames() []string { return append(earlySettings(), lateSettings()...) }

func (c *bucketCopy) finishSettings(ctx context.Context) error {
	for name, document := range c.settings.Documents {
		if document != nil && !slices.Contains(SettingNames(), name) {
			c.run.Skip("setting", c.bucket.Name+"?"+name,
				"references accounts, targets or features of the source; set it again after the migration")
		}
	}
	q := adminapi.Quota{Bucket: c.bucket.Name, MaxBytes: c.settings.QuotaBytes, MaxObjects: c.settings.QuotaObjects}
	var document []byte
	if q.MaxBytes != 0 || q.MaxObjects != 0 {
		document = fmt.Append(nil, q.MaxBytes, q.MaxObjects)
	}
	if err := c.apply(ctx, "quota", document, func() (err error) {
		if !c.run.DryRun {
			_, err = callTarget(ctx, func() (adminapi.Quota, error) { return c.to.Admin.SetQuota(ctx, q) })
		}
		return err
	}); err != nil {
		return err
	}
	return c.applySettings(ctx, lateSettings())
}

func (c *bucketCopy) applySettings(ctx context.Context, names []string) error {
	for _, name := range names {
		// A nil entry is a setting that could not be read, and is left alone. A missing entry is deleted.
		document, present := c.settings.Documents[name]
		if document == nil && (present || name == "versioning" || name == "object-lock") { // these two are permanent
			continue
		}
		var err error
		if name == "policy" && document != nil {
			err = c.applyPolicy(ctx, document)
		} else {
			err = c.apply(ctx, name, document, func() error { return c.putSetting(ctx, name, document) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// apply calls put if a setting has changed in the source since it was last applied. This preserves changes that the
// operator made in the target between runs. A nil document is a setting that the source does not have.
func (c *bucketCopy) apply(ctx context.Context, name string, document []byte, put func() error) error {
	var hash uint64
	if document != nil {
		hash = xxhash.Sum64(document)
	}
	if c.applied[name] != hash {
		if err := put(); err != nil {
			return c.report(ctx, "setting", c.bucket.Name+"?"+name, err)
		}
		c.run.Work("bucket settings changed", 1)
		c.applied[name] = hash
		// claim saves c.applied in the target, for the next run.
		if _, err := c.claim(ctx); err != nil {
			return err
		}
	}
	if document != nil {
		c.run.Count("bucket settings", 1)
	}
	return nil
}

// putSetting puts a setting, or deletes the setting if document is nil.
func (c *bucketCopy) putSetting(ctx context.Context, name string, document []byte) error {
	if name == accessBlock {
		if err := c.checkAccessBlock(ctx, document); err != nil {
			return err
		}
	}
	r := s3client.Request{Method: http.MethodPut, Query: url.Values{name: {""}}, Body: document}
	if document == nil {
		r.Method = http.MethodDelete
	}
	return c.send(ctx, r)
}

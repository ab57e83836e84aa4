package usage

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
)

// Settings holds the operator's settings for usage retention and export.
type Settings struct {
	Months int    `json:"months"` // how many closed months are kept
	Export string `json:"export"` // s3://BUCKET/PREFIX in the operator's account; empty for no export
}

const (
	defaultMonths, maxMonths = 24, 120
	maxExportURL             = 512
	maxExportBytes           = 5 << 30
)

// Settings returns the settings.
func (s *Service) Settings(ctx context.Context) (Settings, error) {
	settings := Settings{Months: defaultMonths}
	err := s.get(ctx, settingsRow, &settings)
	return settings, err
}

// Configure replaces the settings.
func (s *Service) Configure(ctx context.Context, settings Settings) error {
	if settings.Months < 1 || settings.Months > maxMonths {
		return errs.New(errs.Invalid, "", "1 to %d closed months can be kept", maxMonths)
	}
	if settings.Export != "" {
		if _, _, err := s.destination(ctx, settings.Export); err != nil {
			return err
		}
	}
	return s.put(ctx, settingsRow, settings)
}

// destination returns the export destination. It rejects a bucket owned by a tenant, who could have taken the name
// after the operator's bucket was deleted.
func (s *Service) destination(ctx context.Context, url string) (bucket, prefix string, _ error) {
	rest, ok := strings.CutPrefix(url, "s3://")
	bucket, prefix, _ = strings.Cut(rest, "/")
	if !ok || len(url) > maxExportURL {
		return "", "", errs.New(errs.Invalid, "", "the export needs a URL of the form s3://BUCKET/PREFIX")
	}
	found, err := s.Objects.Quotas.BucketQuota(ctx, bucket)
	_, root := s.IAM.Root()
	if errs.KindOf(err) == errs.NotFound || err == nil && found.Account != root.Principal.AccountID {
		err = errs.New(errs.Invalid, "", "the operator's account has no bucket %q", bucket)
	}
	return bucket, prefix, err
}

// exported records the progress of the export to a URL.
type exported struct {
	URL      string
	Surveyed int64 // ledger.Head.Surveyed as of the last complete export
	Final    int64 // months before this time were exported after they closed
}

// exportIfDue runs an export if the ledger's daily maintenance has run since the last one.
func (s *Service) exportIfDue(ctx context.Context, _ time.Time) error {
	if _, err := s.export(ctx, false); err != nil {
		// Report the error as internal, so that the server's status also shows rejected exports.
		return &errs.E{Op: "usage.Export", Kind: errs.Internal, Err: err}
	}
	return nil
}

// Export writes the files of the open months and of those that were closed since the last export, and returns their
// URLs.
func (s *Service) Export(ctx context.Context) ([]string, error) { return s.export(ctx, true) }

func (s *Service) export(ctx context.Context, asked bool) (files []string, _ error) {
	s.exporting.Lock()
	defer s.exporting.Unlock()
	settings, err := s.Settings(ctx)
	if err == nil && settings.Export == "" && asked {
		err = errs.New(errs.Conflict, "", `no bucket is set; run "aureole usage configure --export s3://BUCKET"`)
	}
	if err != nil || settings.Export == "" {
		return nil, err
	}
	var done exported
	if err := s.get(ctx, exportedRow, &done); err != nil {
		return nil, err
	}
	b, err := s.Open(ctx)
	// Start over if the destination has changed, or if the ledger has been rewound.
	if done.URL != settings.Export || done.Final > b.Closed {
		done = exported{URL: settings.Export}
	}
	// Began is 0 until the ledger has started.
	if err != nil || b.Began == 0 || done.Surveyed == b.Surveyed && !asked {
		return nil, err
	}
	first := ledger.MonthOf(max(done.Final, b.Began, b.Expired), 0)
	for month := first; month <= b.Through; month = ledger.MonthOf(month, 1) {
		file, err := b.exportMonth(ctx, done.URL, month)
		if err != nil {
			return nil, fmt.Errorf("export the usage of %s to %s: %w", formatMonth(month), done.URL, err)
		}
		files = append(files, file)
	}
	return files, s.put(ctx, exportedRow, exported{done.URL, b.Surveyed, b.Closed})
}

func (b *Book) exportMonth(ctx context.Context, url string, month int64) (file string, _ error) {
	bucket, prefix, err := b.service.destination(ctx, url)
	if err != nil {
		return "", err
	}
	key := path.Join(prefix, "billing_period="+formatMonth(month), "focus.parquet")
	r, w := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { w.CloseWithError(b.writeFOCUS(ctx, w, month)) })
	defer writing.Wait()
	defer r.Close()
	_, root := b.service.IAM.Root()
	_, err = b.service.Objects.Put(ctx, root.Principal, &object.PutInput{
		Bucket: bucket, Key: key, Body: r, Size: -1, MaxSize: maxExportBytes,
		Headers: object.Headers{ContentType: "application/vnd.apache.parquet"},
	})
	return "s3://" + bucket + "/" + key, err
}

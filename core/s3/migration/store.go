package migration

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Row key prefixes. The values are JSON. The keys name no account, so the rows are not charged to any account's
// metadata budget.
const (
	rowReport = "migration.r/" // id -> Report
	rowClaim  = "migration.b/" // bucket/id -> claimRecord
)

const (
	// MaxStoredFindings is the maximum number of findings that the server stores per report.
	MaxStoredFindings = 500
	// ReportInterval is the time between two reports of a running migration.
	ReportInterval = 2 * time.Second

	maxReports    = 20
	reportTimeout = 15 * ReportInterval // a migration that reports nothing for this long counts as interrupted
	// creationTime is the time after a claim within which the migration creates the bucket.
	creationTime = 5 * time.Minute
)

// Store keeps reports and claims. It is safe for concurrent use.
type Store struct {
	kv      kv.Store
	imports *object.ImportService
}

// NewStore returns a Store.
func NewStore(store kv.Store, imports *object.ImportService) *Store { return &Store{store, imports} }

func (s *Store) check(id string) error {
	if len(id) != 16 {
		return errs.New(errs.Invalid, "", "a migration ID must have 16 characters")
	}
	return nil
}

// Put replaces the report with the same ID. Only the reports of the latest 20 migrations are kept.
func (s *Store) Put(ctx context.Context, r Report) error {
	if err := s.check(r.ID); err != nil {
		return err
	}
	r.Findings = r.Findings[:min(len(r.Findings), MaxStoredFindings)]
	return controlstore.UpdateView(ctx, s.kv, "migration.Put", func(v kv.View, b *kv.Batch) error {
		_, err := v.Get([]byte(rowReport + r.ID))
		if errors.Is(err, kv.ErrNotFound) {
			var all []Report
			all, err = reports(v)
			// This is a new migration, so evict the oldest reports to make room.
			for _, old := range all[min(len(all), maxReports-1):] {
				b.Delete([]byte(rowReport + old.ID))
			}
		}
		return errors.Join(err, put(b, rowReport+r.ID, r))
	})
}

func put(b *kv.Batch, row string, v any) error {
	data, err := json.Marshal(v)
	b.Put([]byte(row), data)
	return err
}

// List returns the reports, the latest first.
func (s *Store) List(ctx context.Context) (all []Report, err error) {
	err = controlstore.View(ctx, s.kv, "migration.List", func(v kv.View) error {
		all, err = reports(v)
		return err
	})
	return all, err
}

func reports(v kv.View) (_ []Report, err error) {
	all := []Report{}
	it := v.Scan(kv.ScanOptions{Lower: []byte(rowReport), Upper: keys.PrefixEnd([]byte(rowReport))})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var r Report
		err = json.Unmarshal(it.Value(), &r)
		if r.State == Running && time.Since(r.Updated) > reportTimeout {
			r.State, r.Error = Interrupted, "the command has stopped reporting its progress"
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b Report) int { return b.Started.Compare(a.Started) })
	return all, errors.Join(err, it.Close())
}

// Claim requests write access to a bucket for a migration.
type Claim struct {
	Migration string `json:"migration"` // Report.ID
	Bucket    string `json:"bucket"`
	Account   string `json:"account"`
	Overwrite bool   `json:"overwrite"` // accept an existing bucket of the account that this migration did not create
	DryRun    bool   `json:"dryRun"`
	// Settings replaces ClaimResult.Settings, unless it is nil.
	Settings map[string]uint64 `json:"settings"`
}

// ClaimResult is the state of a claimed bucket.
type ClaimResult struct {
	Exists   bool              `json:"exists"`
	Settings map[string]uint64 `json:"settings"` // hashes of the settings that the migration has applied, by name
}

type claimRecord struct {
	BucketID uint64            `json:"bucketId"` // 0 until the bucket exists
	Claimed  time.Time         `json:"claimed"`
	Settings map[string]uint64 `json:"settings"`
}

// Claim records that a bucket belongs to a migration. A migration calls Claim before it creates a bucket and again
// afterwards, so that a kill in between leaves no bucket that seems to be somebody else's. The error for such a bucket
// has the kind Exists.
func (s *Store) Claim(ctx context.Context, c Claim) (res ClaimResult, err error) {
	if err := s.check(c.Migration); err != nil {
		return res, err
	}
	bucket, err := s.imports.Bucket(ctx, c.Bucket)
	if res.Exists = err == nil; !res.Exists && errs.KindOf(err) != errs.NotFound {
		return res, err
	}
	row := rowClaim + c.Bucket + "/" + c.Migration
	err = controlstore.UpdateView(ctx, s.kv, "migration.Claim", func(v kv.View, b *kv.Batch) error {
		var r claimRecord
		stored, err := v.Get([]byte(row))
		if err == nil {
			err = json.Unmarshal(stored.Data, &r)
		}
		switch {
		case err != nil && !errors.Is(err, kv.ErrNotFound):
			return err
		case !res.Exists:
			r = claimRecord{Claimed: time.Now()}
		case bucket.Owner.AccountID != c.Account:
			return errs.New(errs.Exists, "", "another account has a bucket with this name")
		// The migration already owns this bucket.
		case r.BucketID == uint64(bucket.ID):
		// A bucket that appeared around the time of a pending claim is taken to be the migration's own.
		case c.Overwrite, r.BucketID == 0 && bucket.Created.Sub(r.Claimed).Abs() < creationTime:
			r = claimRecord{BucketID: uint64(bucket.ID)}
		default:
			return errs.New(errs.Exists, "",
				"the bucket exists, and is not from this source; use --overwrite to write into it")
		}
		if c.Settings != nil {
			r.Settings = c.Settings
		}
		res.Settings = r.Settings
		if c.DryRun {
			return nil
		}
		b.IfRevision([]byte(row), stored.Revision)
		return put(b, row, r)
	})
	return res, err
}

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Declaration{Prefixes: []string{rowReport, rowClaim}, Authority: table.NoAuthority(rowReport, rowClaim)}
}

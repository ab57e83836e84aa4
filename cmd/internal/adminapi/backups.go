package adminapi

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// BackupSchedule is the body of PutBackupSchedule.
type BackupSchedule struct {
	backups.Policy
	Destination backups.Destination `json:"place"`
}

func (h *handler) putBackupSchedule(r *http.Request) (any, error) {
	var in BackupSchedule
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	return nil, h.Backups.SetSchedule(r.Context(), takeSecrets(&in.Destination), in.Policy)
}

// takeSecrets returns the backup destination with its credentials, and strips them from the decoded request, because
// that is written to the audit log.
func takeSecrets(p *backups.Destination) backups.Destination {
	whole := *p
	*p = backups.Destination{Location: whole.String()}
	return whole
}

func (h *handler) deleteBackupSchedule(r *http.Request) (any, error) {
	return nil, h.Backups.DeleteSchedule(r.Context())
}

func (h *handler) recordBackup(r *http.Request) (any, error) {
	var in backups.Backup
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	return nil, h.Backups.Record(r.Context(), in)
}

func (h *handler) restoreBucket(r *http.Request) (any, error) {
	var body backups.RestoreInput
	if err := readJSON(r, &body); err != nil {
		return nil, err
	}
	// The audit log records body, so only this copy may keep the credentials.
	in := body
	in.From = takeSecrets(&body.From)
	return h.Backups.RestoreBucket(r.Context(), in)
}

func (h *handler) restoreKey(r *http.Request) (any, error) {
	var body backups.RestoreKeyInput
	if err := readJSON(r, &body); err != nil {
		return nil, err
	}
	in := body // as in restoreBucket
	in.From = takeSecrets(&body.From)
	return h.Backups.RestoreKey(r.Context(), in)
}

// tieredBlob responds with a blob from a remote tier.
func (h *handler) tieredBlob(w http.ResponseWriter, r *http.Request) {
	locator, _ := hex.DecodeString(r.URL.Query().Get("locator")) // ReadTiered refuses a malformed one
	body := &startedWriter{Writer: w}
	switch err := h.Backups.ReadTiered(r.Context(), locator, body); {
	case err == nil:
	case body.started:
		h.Logger.Error("cannot read tiered data for a backup", "err", err)
		panic(http.ErrAbortHandler) // so that the client cannot take a part of the blob for all of it
	case errors.Is(err, recovery.ErrTierUnavailable):
		writeError(w, http.StatusServiceUnavailable, message(err))
	default:
		h.fail(w, r, err)
	}
}

// startedWriter notes whether a response has begun.
type startedWriter struct {
	io.Writer
	started bool
}

func (s *startedWriter) Write(p []byte) (int, error) {
	s.started = true
	return s.Writer.Write(p)
}

// ReadTiered implements recovery.Options.ReadTiered.
func (c *Client) ReadTiered(ctx context.Context, locator []byte, w io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		c.base+"backups/tiered?locator="+hex.EncodeToString(locator), nil)
	if err != nil {
		return err
	}
	resp, err := c.send(req)
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.Status == http.StatusServiceUnavailable {
		return fmt.Errorf("%w: %w", recovery.ErrTierUnavailable, err)
	} else if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(w, resp.Body)
	return err
}

// PutBackupSchedule sets the server's backup schedule.
func (c *Client) PutBackupSchedule(ctx context.Context, s BackupSchedule) error {
	return c.call(ctx, http.MethodPut, "backups/schedule", s, nil)
}

// DeleteBackupSchedule stops the scheduled backups.
func (c *Client) DeleteBackupSchedule(ctx context.Context) error {
	return c.call(ctx, http.MethodDelete, "backups/schedule", nil, nil)
}

// RecordBackup tells the server that a backup is complete.
func (c *Client) RecordBackup(ctx context.Context, b backups.Backup) error {
	return c.call(ctx, http.MethodPut, "backups/last", b, nil)
}

// RestoreBucket restores a bucket's missing objects from a backup, and waits for completion.
func (c *Client) RestoreBucket(ctx context.Context, in backups.RestoreInput) (r backups.Restored, err error) {
	return r, c.call(ctx, http.MethodPost, "backups/restores", in, &r)
}

// RestoreKey restores a deleted KMS key from a backup, or only describes it.
func (c *Client) RestoreKey(ctx context.Context, in backups.RestoreKeyInput) (r backups.RestoredKey, err error) {
	return r, c.call(ctx, http.MethodPost, "backups/key-restores", in, &r)
}

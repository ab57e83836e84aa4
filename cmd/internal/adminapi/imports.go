package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// Limits of a call of ImportVersions. A single version may have any size.
const (
	MaxImportVersions = 256
	MaxImportBytes    = 8 << 20
)

// importRequest is the JSON header of an ImportVersions request. The object data of each ImportPut version follows it
// directly.
type importRequest struct {
	Bucket   string                `json:"bucket"`
	Versions []*object.ImportInput `json:"versions"`
}

// ImportResult is the result for one version.
type ImportResult struct {
	Verified bool   `json:"verified,omitzero"`
	Refused  string `json:"refused,omitzero"` // the reason, if repeating the call would not help
}

// readImport splits an ImportVersions request into its header and one reader per version. A batch is buffered in
// memory, but a single version is streamed.
func readImport(r io.Reader) (in importRequest, bodies []io.Reader, err error) {
	d := json.NewDecoder(io.LimitReader(r, maxLargeBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&in); err != nil {
		return in, nil, err
	}
	// The decoder may have read past the header, into the object data.
	r, left := io.MultiReader(d.Buffered(), r), int64(MaxImportBytes)
	for i, v := range in.Versions {
		var body []byte
		switch {
		case v == nil || i == MaxImportVersions:
			return in, nil, fmt.Errorf("version %d is null or beyond the limit", i+1)
		case len(in.Versions) == 1:
			return in, []io.Reader{r}, nil
		// Other actions carry no object data.
		case v.Action != object.ImportPut:
		case v.Size < 0 || v.Size > left:
			return in, nil, fmt.Errorf("the objects of a batch may total at most %d bytes", MaxImportBytes)
		default:
			body, left = make([]byte, v.Size), left-v.Size
		}
		if _, err := io.ReadFull(r, body); err != nil {
			return in, nil, err
		}
		bodies = append(bodies, bytes.NewReader(body))
	}
	return in, bodies, nil
}

// idleReader fails a request whose body stalls for ten minutes.
type idleReader struct {
	body io.Reader
	conn *http.ResponseController
}

func (r idleReader) Read(p []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(10 * time.Minute)); err != nil {
		return 0, err
	}
	return r.body.Read(p)
}

func (h *handler) importVersions(w http.ResponseWriter, r *http.Request) {
	body := idleReader{r.Body, http.NewResponseController(w)}
	in, bodies, err := readImport(body)
	if err != nil {
		writeError(w, http.StatusBadRequest, "the body is not an import: "+err.Error())
		return
	}
	results, failures := make([]ImportResult, len(bodies)), make([]error, len(bodies))
	byKey := map[string][]int{}
	for i, v := range in.Versions {
		byKey[v.Key] = append(byKey[v.Key], i)
	}
	var writes sync.WaitGroup // concurrent commits share their fsync, but those of one key would conflict
	for _, indexes := range byKey {
		writes.Go(func() {
			for _, i := range indexes {
				results[i].Verified, failures[i] = h.Objects.Imports.Import(r.Context(), in.Bucket, in.Versions[i],
					bodies[i])
			}
		})
	}
	writes.Wait()
	var done []string
	for i, v := range in.Versions {
		switch failure := failures[i]; {
		case failure == nil:
			done = append(done, fmt.Sprintf("%s %s %s", v.Action, v.ID, v.Key))
		// A permanent refusal affects only this version. Any other error fails the call, which can be retried.
		case statusOf(failure) < http.StatusInternalServerError || errs.KindOf(failure) == errs.Denied:
			results[i].Refused = message(failure)
		default:
			err = failure
		}
	}
	// The audit log records the versions that were written, even if the call fails.
	callOf(r).input = map[string]any{"bucket": in.Bucket, "count": len(done), "versions": done}
	if err != nil {
		h.fail(w, r, err)
		return
	}
	_, _ = io.Copy(io.Discard, body) // a client that is still sending might not see the refusal
	writeJSON(w, http.StatusOK, results)
}

// importQuery is the request of FindImportedVersions and ListImportedVersions.
type importQuery struct {
	Bucket   string               `json:"bucket"`
	Versions []object.VersionName `json:"versions,omitzero"`
	Source   uint64               `json:"source,omitzero"`
	From     []byte               `json:"from,omitzero"`
}

func (h *handler) findImported(r *http.Request) (any, error) {
	var q importQuery
	if err := readQuery(r, &q); err != nil {
		return nil, err
	}
	return h.Objects.Imports.Find(r.Context(), q.Bucket, q.Versions)
}

func (h *handler) listImported(r *http.Request) (any, error) {
	var q importQuery
	if err := readQuery(r, &q); err != nil {
		return nil, err
	}
	return h.Objects.Imports.List(r.Context(), q.Bucket, q.Source, q.From)
}

// ImportVersions calls object.ImportService.Import for each version. bodies is the concatenated object data of the
// ImportPut versions. After an error, any of the versions may have been written.
func (c *Client) ImportVersions(
	ctx context.Context, bucket string, versions []*object.ImportInput, bodies io.Reader,
) (results []ImportResult, err error) {
	head, err := json.Marshal(importRequest{bucket, versions})
	if err != nil {
		return nil, err
	}
	// The body is chunked, so that a read error from bodies after the last byte still fails the import.
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+"import/versions",
		io.MultiReader(bytes.NewReader(head), bodies))
	if err != nil {
		return nil, err
	}
	return results, c.do(req, &results)
}

// FindImported calls object.ImportService.Find, with at most 1,000 names.
func (c *Client) FindImported(
	ctx context.Context, bucket string, names []object.VersionName,
) (states []object.ImportState, err error) {
	return states, c.call(ctx, http.MethodPost, "import/find", importQuery{Bucket: bucket, Versions: names}, &states)
}

// ListImported calls object.ImportService.List.
func (c *Client) ListImported(
	ctx context.Context, bucket string, source uint64, from []byte,
) (p object.ImportedPage, err error) {
	return p, c.call(ctx, http.MethodPost, "import/list", importQuery{Bucket: bucket, Source: source, From: from}, &p)
}

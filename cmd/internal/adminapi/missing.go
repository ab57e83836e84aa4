package adminapi

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// maxMissing limits the objects that a scrub response lists, so that it fits the client's size limit even with long
// keys.
const maxMissing = 5000

// MissingBody identifies a version, an annotation or an upload whose data cannot be read.
type MissingBody struct {
	Bucket     string `json:"bucket"`
	Key        string `json:"key"`
	Version    string `json:"versionId,omitempty"`
	Upload     string `json:"uploadId,omitempty"`
	Annotation string `json:"annotation,omitempty"`
	// Unreachable is set if a device that does not respond may have the object data. Otherwise the data is lost.
	Unreachable bool `json:"unreachable,omitempty"`
}

// findMissing checks that the data of every object exists, and adds its counts to those of a scrub.
func (h *handler) findMissing(ctx context.Context, counts map[string]int64) (listed []MissingBody, err error) {
	probe := func(ctx context.Context, ref blobref.Ref) error {
		r, err := h.Devices.Manager.Pool().Open(ctx, ref)
		if err == nil {
			_ = r.Close() // read-only, so the error does not matter
		}
		return err
	}
	var lost, unreachable int64
	blobs, err := h.Objects.Collector.FindMissing(ctx, probe, func(r collector.Reference, why error) {
		m := MissingBody{r.Bucket, r.Key, r.Version, r.Upload, r.Annotation, errors.Is(why, blobpool.ErrUnavailable)}
		if m.Unreachable {
			unreachable++
		} else {
			lost++
		}
		if len(listed) < maxMissing {
			listed = append(listed, m)
		}
		h.Logger.Error("an object's data is missing", "bucket", m.Bucket, "key", m.Key, "version", m.Version,
			"upload", m.Upload, "annotation", m.Annotation, "err", why)
	})
	counts["blobsChecked"], counts["bodiesLost"], counts["bodiesUnreachable"] = blobs, lost, unreachable
	if err == nil {
		h.Cluster.SetLostBodies(lost)
	}
	return listed, err
}

package backup

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/erasure"
)

// Source provides blobs to a backup. Its methods are those of a blobpool.Device.
type Source interface {
	Each(ctx context.Context, from, to blobref.Partition, fn func(blob.Info) error) error
	Stat(ctx context.Context, ref blobref.Ref) (blob.Info, error)
	ReadRange(ctx context.Context, ref blobref.Ref, w io.Writer, off, n int64) error
}

// device is the Source of a device.
type device struct{ blobpool.Device }

func (d device) ReadRange(ctx context.Context, ref blobref.Ref, w io.Writer, off, n int64) error {
	return blobpool.ReadRange(ctx, d.Device, ref, w, off, n)
}

// found is a replica or a fragment, and the device that has it.
type found struct {
	ref     blobref.Ref
	dev     *disk
	created int64 // in Unix nanoseconds
}

func (f found) read(ctx context.Context, w io.Writer, off, n int64) error {
	return f.dev.ReadRange(ctx, f.ref, w, off, n)
}

// ownerOf returns the back reference of a blob from the first header that can be read.
func ownerOf(ctx context.Context, sources []found) (_ blobref.BackRef, why error) {
	for _, s := range sources {
		in, err := s.dev.Stat(ctx, s.ref)
		if err == nil {
			return in.Owner, nil
		}
		why = errors.Join(why, err)
	}
	return nil, why
}

// copy appends the data of a blob. It tries each replica and the fragments of each code, and resumes where the last
// attempt has ended.
func (t *batch) copy(sources []found, to *packed) (why error) {
	ctx, start, size := t.ctx, to.n, sources[0].ref.Blob().Size
	var decoded []blobref.Code
	for _, s := range sources {
		var err error
		switch code, off := s.ref.Fragment.Code, to.n-start; {
		// Without an erasure code, the source is a full replica.
		case code.IsZero():
			err = s.read(ctx, to, off, size-off)
		case slices.Contains(decoded, code):
			continue
		default:
			decoded = append(decoded, code)
			var fragments []erasure.Source
			for _, f := range sources {
				if f.ref.Fragment.Code == code {
					fragments = append(fragments, erasure.Source{Ref: f.ref, Read: f.read})
				}
			}
			decoder := t.codec.NewDecoder(fragments)
			_, err = decoder.WriteRange(ctx, to, off, size-off)
			err = errors.Join(err, decoder.Close())
		}
		// to.err is a failure to write the backup, which another source cannot fix.
		if err == nil || to.err != nil {
			return err
		}
		why = errors.Join(why, err)
	}
	return why
}

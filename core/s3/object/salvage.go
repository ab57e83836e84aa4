package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// SalvageInput is the input of Salvage.
type SalvageInput struct {
	Bucket string    `json:"bucket"`         // receives the objects
	Since  time.Time `json:"since,omitzero"` // blobs written before are not examined
}

// Salvaged is the result of Salvage.
type Salvaged struct {
	Objects int `json:"objects"` // objects and parts that are in the bucket now
	Failed  int `json:"failed"`
	// Problems describes the first failures.
	Problems []string `json:"problems,omitempty"`
}

const maxSalvagedBlobs, maxSalvageProblems = 1 << 21, 100

func (s *Salvaged) fail(what string, err error) {
	if s.Failed++; s.Failed <= maxSalvageProblems {
		s.Problems = append(s.Problems, fmt.Sprintf("%s: %v", what, err))
	}
}

// contentOf describes a write for the headers of its blobs.
func contentOf(d *rows.Detail, size int64) rows.Content {
	c := rows.Content{Size: size, Enc: d.Enc}
	if m := EncryptionMethod(d.Enc); m != EncryptNone && m != EncryptCustomer {
		c.DataKey, c.KeyID, c.Context = string(d.EncKey), kms.ManagedKey, string(keyContext(m, d.EncContext))
		if m.usesKMS() {
			c.KeyID = path.Base(d.EncID)
		}
	}
	return c
}

func (e *envelope) content(size int64) rows.Content {
	var d rows.Detail
	e.saveTo(&d)
	return contentOf(&d, size)
}

// Salvage copies object data that no record refers to into a bucket of the operator, as BUCKET/KEY/WRITE for an object
// and BUCKET/KEY/UPLOAD/PART-WRITE for a part. It does not return data to its own key, because the lost record had the
// object's permissions, and the client may never have seen the write succeed. It deletes nothing, and can be repeated.
func (s *Service) Salvage(ctx context.Context, operator iam.Principal, in SalvageInput) (res Salvaged, _ error) {
	const op = "object.Salvage"
	to, err := s.catalog.bucket(ctx, in.Bucket)
	if err != nil {
		return res, failed(op, in.Bucket, err)
	} else if to.Owner.AccountID != operator.AccountID {
		return res, errs.New(errs.Invalid, "", "the bucket gets data of all accounts, so it must be the operator's")
	}
	writes, err := s.findOrphans(ctx, in.Since, &res)
	if err != nil {
		return res, failed(op, in.Bucket, err)
	}
	for write, blobs := range writes {
		name := s.salvageName(ctx, write)
		if err := s.salvageWrite(ctx, &operator, &PutInput{Bucket: in.Bucket, Key: name}, write, blobs); err == nil {
			res.Objects++
		} else if ctx.Err() == nil {
			res.fail(name, err)
		}
	}
	return res, ctx.Err()
}

// findOrphans returns the blobs that are neither referenced nor known to be deleted, grouped by write.
func (s *Service) findOrphans(
	ctx context.Context, since time.Time, res *Salvaged,
) (map[rows.BackRef][]blobref.Ref, error) {
	orphans, pool := make(map[blobref.Ref]rows.BackRef), s.bodies.blobs
	for _, d := range pool.Ring().All() {
		dev, release, ok := pool.Acquire(d.ID)
		if !ok {
			res.fail(fmt.Sprint("device ", d.ID), errors.New("it is down"))
			continue
		}
		err := dev.Each(ctx, 0, 0, func(in blob.Info) error {
			ref := in.Ref.Blob()
			if _, known := orphans[ref]; known || in.Created.Before(since) || ref.ID.IsJournal() {
				return nil
			}
			in, err := dev.Stat(ctx, in.Ref)
			if err != nil { // it was deleted, or another device has an intact header
				return ctx.Err()
			}
			if used, err := s.Collector.Referenced(ctx, in.Owner, ref); used || err != nil {
				return err
			} else if len(orphans) == maxSalvagedBlobs {
				return fmt.Errorf("more than %d blobs have no record", maxSalvagedBlobs)
			}
			orphans[ref], err = rows.DecodeBackRef(in.Owner)
			return err
		})
		release()
		if err != nil {
			res.fail(fmt.Sprint("device ", d.ID), err)
		}
	}
	err := s.Collector.Queued(ctx, func(ref blobref.Ref) { delete(orphans, ref) })
	writes := make(map[rows.BackRef][]blobref.Ref)
	byPiece := func(a, b blobref.Ref) int { return cmp.Compare(a.ID.Piece(), b.ID.Piece()) }
	for _, ref := range slices.SortedFunc(maps.Keys(orphans), byPiece) {
		writes[orphans[ref]] = append(writes[orphans[ref]], ref)
	}
	return writes, err
}

func (s *Service) salvageName(ctx context.Context, write rows.BackRef) string {
	name := fmt.Sprintf("unknown-bucket-%x/%s", write.Bucket, write.Key)
	if b, err := s.catalog.bucketByID(ctx, write.Bucket); err == nil && b != nil {
		name = b.Name + "/" + write.Key
	}
	suffix := "/" + write.WriteID.String()
	if write.Annotation {
		suffix += ".annotation"
	} else if !write.Upload.IsZero() {
		suffix = fmt.Sprintf("/%s/%05d-%s", write.Upload, write.Number, write.WriteID)
	}
	if write.Content.Size <= 0 {
		suffix += ".unverified"
	}
	return strings.ToValidUTF8(name[:min(len(name), MaxKeyLen-len(suffix))], "") + suffix
}

// salvageWrite stores the data of one write as the object that put names.
func (s *Service) salvageWrite(
	ctx context.Context, who *iam.Principal, put *PutInput, write rows.BackRef, blobs []blobref.Ref,
) error {
	c, method := write.Content, EncryptionMethod(write.Content.Enc)
	var stored int64
	for _, ref := range blobs {
		stored += ref.Size
	}
	switch {
	case method == EncryptCustomer:
		return errors.New("it is encrypted with a key that only the client has")
	case c.Size == 0 && len(blobs) > 1:
		return fmt.Errorf("the order of its %d blobs is unknown", len(blobs))
	case c.Size != 0 && int(blobs[len(blobs)-1].ID.Piece()) != len(blobs)-1, stored < c.Size:
		return errors.New("the upload is incomplete")
	}
	var cipher *bodyCipher
	if method != EncryptNone {
		key, err := s.kms.Open(ctx, c.KeyID, []byte(c.DataKey), []byte(c.Context))
		if err != nil {
			return err
		}
		var salt rows.VersionID
		if !write.Upload.IsZero() {
			salt = write.WriteID
		}
		cipher, put.Encryption.Method = newBodyCipher(&key, salt, layersOf(method)), EncryptS3
	}
	body, w := io.Pipe()
	var copying sync.WaitGroup
	defer copying.Wait()
	defer body.Close()
	copying.Go(func() { w.CloseWithError(s.copyOrphans(ctx, w, blobs, cipher, stored)) })
	put.Body, put.Size, put.Conditions.IfNoneMatch = body, cmp.Or(c.Size, stored), "*"
	if _, err := s.put(ctx, who, put); errs.ReasonOf(err) != PreconditionFailed {
		return err
	}
	return nil
}

// copyOrphans writes the plaintext of blobs, which have stored bytes in all. cipher may be nil.
func (s *Service) copyOrphans(
	ctx context.Context, w io.Writer, blobs []blobref.Ref, cipher *bodyCipher, stored int64,
) error {
	if cipher != nil {
		w = &blockDecrypter{to: w, cipher: cipher, left: stored}
	}
	for _, ref := range blobs {
		r, err := s.bodies.blobs.Open(ctx, ref)
		if err != nil {
			return err
		}
		_, err = r.WriteRange(ctx, w, 0, ref.Size)
		if err = errors.Join(err, r.Close()); err != nil {
			return err
		}
	}
	return nil
}

// blockDecrypter decrypts a whole stream whose encrypted size is known.
type blockDecrypter struct {
	to      io.Writer
	cipher  *bodyCipher
	pending bytes.Buffer
	block   uint64
	left    int64
}

func (d *blockDecrypter) Write(p []byte) (int, error) {
	d.pending.Write(p)
	for d.left > 0 && int64(d.pending.Len()) >= min(d.left, rows.EncryptedBlock) {
		sealed := d.pending.Next(rows.EncryptedBlock)
		d.left -= int64(len(sealed))
		plain, err := d.cipher.decryptBlock(sealed[:0], sealed, d.block, d.left == 0)
		if err == nil {
			_, err = d.to.Write(plain)
		}
		if err != nil {
			return 0, err
		}
		d.block++
	}
	return len(p), nil
}

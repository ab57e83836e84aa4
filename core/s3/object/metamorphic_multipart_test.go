package object_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

func (p *program) multipart() {
	if len(p.m.uploads) < 3 && p.r.IntN(3) == 0 || len(p.m.uploads) == 0 {
		key := p.key()
		p.say("create upload %q", key)
		hold := object.HoldUnset
		if p.m.locked && p.r.IntN(3) == 0 {
			hold = object.HoldOn
		}
		u, err := p.w.Uploads.CreateUpload(ctx, alice,
			&object.CreateUploadInput{Bucket: "bkt", Key: key,
				Metadata: []object.Meta{{Name: "m", Value: fmt.Sprint(p.step)}},
				Lock:     object.ObjectLock{Hold: hold}})
		if p.agree(err, 0, "") {
			p.m.uploads[u.UploadID] = &mupload{
				key: key, held: hold == object.HoldOn, began: p.m.writes, over: p.m.object(key) != nil,
				parts: map[int]*mversion{}, meta: fmt.Sprint(p.step),
			}
		}
		return
	}
	ids := slices.Sorted(maps.Keys(p.m.uploads))
	id := ids[p.r.IntN(len(ids))]
	u := p.m.uploads[id]
	switch p.r.IntN(8) {
	case 0:
		p.say("abort %s", id)
		if p.agree(p.w.Uploads.AbortUpload(ctx, alice, "bkt", u.key, id), 0, "") {
			delete(p.m.uploads, id)
		}
	case 1, 2:
		p.complete(id, u)
	case 3:
		p.partCopy(id, u)
	default:
		n, data := 1+p.r.IntN(5), p.data()
		p.say("part %d of %s: %d bytes", n, id, len(data))
		res, err := p.w.Uploads.UploadPart(ctx, alice,
			&object.PartInput{Bucket: "bkt", Key: u.key, UploadID: id, PartNumber: n,
				Body: bytes.NewReader(data), Size: int64(len(data))})
		if p.agree(err, 0, "") {
			p.setPart(u, n, data, res)
		}
	}
}

func (p *program) setPart(u *mupload, n int, data []byte, res *object.PutResult) {
	u.parts[n] = &mversion{data: data, etag: etagOf(data), blobs: piecesOf(len(data), p.sealed())}
	if res.ETag != etagOf(data) || res.Size != int64(len(data)) {
		p.t.Errorf("%s: got %+v, want the ETag and size of the uploaded part", p.last, res)
	}
}

func (p *program) partCopy(id string, u *mupload) {
	src := p.key()
	v := p.m.object(src)
	n := 1 + p.r.IntN(5)
	in := &object.CopyInput{SrcBucket: "bkt", SrcKey: src, Bucket: "bkt", Key: u.key, UploadID: id, PartNumber: n}
	var data []byte
	if v != nil {
		data = v.data
		if len(data) > 2 && p.r.IntN(2) == 0 {
			a := p.r.IntN(len(data))
			b := a + p.r.IntN(len(data)-a)
			in.SrcRange = object.Range{Kind: object.RangeFromTo, First: int64(a), Last: int64(b)}
			data = data[a : b+1]
		}
	}
	p.say("part %d of %s from %q %+v", n, id, src, in.SrcRange)
	res, err := p.w.Uploads.UploadPartCopy(ctx, alice, in)
	if v == nil {
		reason := object.NoSuchKey
		if p.m.find(src, "") != nil {
			reason = object.MarkerNotFound
		}
		wantErr(p.t, err, errs.NotFound, reason)
		return
	}
	if p.agree(err, 0, "") {
		p.setPart(u, n, data, &res.PutResult)
	}
}

func (p *program) complete(id string, u *mupload) {
	numbers := slices.Sorted(maps.Keys(u.parts))
	if len(numbers) > 1 && p.r.IntN(3) == 0 {
		i := p.r.IntN(len(numbers))
		numbers = slices.Delete(numbers, i, i+1)
	}
	in := &object.CompleteInput{Bucket: "bkt", Key: u.key, UploadID: id, Conditions: p.conditions(u.key)}
	small := false
	for i, n := range numbers {
		in.Parts = append(in.Parts, object.CompletePart{Number: n, ETag: u.parts[n].etag})
		small = small || i < len(numbers)-1 && len(u.parts[n].data) < minPart
	}
	p.say("complete %s of %q with %v %+v", id, u.key, numbers, in.Conditions)
	k, r := p.m.check(u.key, in.Conditions)
	switch {
	case len(numbers) == 0:
		k, r = errs.Invalid, object.InvalidRequest
	case r == "" && small:
		k, r = errs.Invalid, object.EntityTooSmall
	case r == "" && (in.Conditions.IfMatch != "" && p.m.object(u.key).at > u.began ||
		in.Conditions.IfNoneMatch != "" && p.m.goneSince(u)):
		k, r = errs.Conflict, object.ConditionalConflict
	}
	res, err := p.w.Uploads.CompleteUpload(ctx, alice, in)
	if !p.agree(err, k, r) {
		return
	}
	v := u.complete(numbers)
	v.id = res.VersionID
	p.m.write(u.key, v)
	delete(p.m.uploads, id)
	p.checkResult(res, v)
	again, err := p.w.Uploads.CompleteUpload(ctx, alice, in)
	if p.agree(err, 0, "") {
		p.checkResult(again, v)
	}
}

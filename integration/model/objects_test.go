package model

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

// s3 returns a call of S3. headers are names and values.
func s3(method, path string, body []byte, headers ...string) tenant.Call {
	return tenant.REST("s3", method, path, body).With(headers...)
}

func digest(data []byte) string { return fmt.Sprintf("%d-%08x", len(data), crc32.ChecksumIEEE(data)) }

func (a *actor) randomBytes(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(a.unique()))).Read(data)
	return data
}

// content returns data of a size that is stored inline, replicated or erasure-coded.
func (a *actor) content() []byte {
	if a.random.IntN(16) == 0 {
		return a.randomBytes(1_100_000)
	}
	return a.randomBytes(pick(a, 100, 20_000, 20_000, 70_000))
}

// readObject returns the digest of an object, or "" if it does not exist.
func (a *actor) readObject(path string) string {
	if r := a.must(s3("GET", path, nil), "NoSuchKey", "NoSuchVersion", "NoSuchBucket"); r.ok() {
		return digest(r.Body)
	}
	return ""
}

func (a *actor) wantObject(path, want string) {
	if got := a.readObject(path); got != want {
		a.violated(dataStays, "%s has the content %q, want %q", path, got, want)
	}
}

func (a *actor) createBucket() (path string) {
	a.must(s3("PUT", "/"+a.name, nil), "BucketAlreadyOwnedByYou")
	return "/" + a.name
}

// bucket models a bucket without versioning: a few keys that are overwritten, and others that are written once.
type bucket struct {
	*actor
	path     string
	class    string
	keys     [4]register
	archived []string
}

func (tenantFeatures) Objects(a *actor) workload { return newBucket(a, "STANDARD").workload() }

func newBucket(a *actor, class string) *bucket {
	return &bucket{actor: a, path: a.createBucket(), class: class}
}

func (b *bucket) workload() workload {
	b.archive()
	return workload{operations: []func(){b.put, b.put, b.putParts, b.copy, b.delete, b.archive}, verify: b.verify}
}

func (b *bucket) headers() []string {
	headers := []string{"X-Amz-Storage-Class", b.class}
	if encryption := pick(b.actor, "", "AES256", "aws:kms"); encryption != "" {
		headers = append(headers, "X-Amz-Server-Side-Encryption", encryption)
	}
	return headers
}

func (b *bucket) pathOf(key int) string { return fmt.Sprint(b.path, "/key", key) }

// write changes a random key, and then reads another.
func (b *bucket) write(value string, send func(path string) reply) {
	key := b.random.IntN(len(b.keys))
	b.keys[key].write(value, func() reply { return send(b.pathOf(key)) })
	b.read(b.random.IntN(len(b.keys)))
}

func (b *bucket) read(key int) {
	path := b.pathOf(key)
	b.require(dataStays, b.keys[key].read(path, func() string { return b.readObject(path) }))
}

func (b *bucket) put() {
	data := b.content()
	b.write(digest(data), func(path string) reply { return b.try(s3("PUT", path, data, b.headers()...)) })
}

func (b *bucket) putParts() {
	data := b.content()
	b.write(digest(data), func(path string) reply {
		upload := path + "?uploadId=" + b.must(s3("POST", path+"?uploads", nil, b.headers()...)).Text("UploadId")
		part := b.try(s3("PUT", upload+"&partNumber=1", data))
		if !part.ok() {
			return part
		}
		return b.try(s3("POST", upload, fmt.Appendf(nil, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>"+
			"<ETag>%s</ETag></Part></CompleteMultipartUpload>", part.header.Get("ETag"))))
	})
}

// copy shares data with an archived object, which must survive the deletion of the copy.
func (b *bucket) copy() {
	source := pick(b.actor, b.archived...)
	b.write(source, func(path string) reply {
		return b.try(s3("PUT", path, nil, b.headers()...).With("X-Amz-Copy-Source", b.path+"/"+source))
	})
}

func (b *bucket) delete() {
	b.write("", func(path string) reply { return b.try(s3("DELETE", path, nil)) })
}

// archive writes an object that never changes. Its key is its digest.
func (b *bucket) archive() {
	data := b.content()
	key := digest(data)
	b.must(s3("PUT", b.path+"/"+key, data, b.headers()...))
	b.archived = append(b.archived, key)
	b.establish(func(a *actor) { a.wantObject(b.path+"/"+key, key) })
}

func (b *bucket) verify() {
	for _, key := range b.archived {
		b.wantObject(b.path+"/"+key, key)
	}
	b.eventually(nothingLeaks, func() error { // an uncertain write may take effect between the reads and the listing
		want := slices.Clone(b.archived)
		for key := range b.keys {
			b.read(key)
			if b.keys[key].value != "" {
				want = append(want, fmt.Sprint("key", key))
			}
		}
		return same("the listed keys", b.must(s3("GET", b.path, nil)).Texts("Key"), want)
	})
}

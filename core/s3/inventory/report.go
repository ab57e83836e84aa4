package inventory

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	servicePrincipal = "s3.amazonaws.com"
	bucketARN        = "arn:aws:s3:::"
	cannedACL        = "bucket-owner-full-control"

	pagesPerFile = 1000    // bounds a step that finds mostly delete markers
	maxFiles     = 100_000 // per report; a manifest must fit into memory

	// dataMemory covers a data file of 32 MiB, the buffers of its format, and a page of entries.
	dataMemory = 128 << 20
	// For estimating memory: each data file adds manifestEntry bytes plus its directory name to the manifests, which
	// are held in about manifestCopies copies.
	manifestEntry, manifestCopies = 200, 8
)

// report is one step's view of a report.
type report struct {
	*Service
	state
	name   object.InventoryName
	config *object.Inventory
}

// manifest is the content of manifest.json.
type manifest struct {
	Source      string     `json:"sourceBucket"`
	Destination string     `json:"destinationBucket"`
	Version     string     `json:"version"`
	Created     int64      `json:"creationTimestamp,string"`
	Format      string     `json:"fileFormat"`
	Schema      string     `json:"fileSchema"`
	Files       []dataFile `json:"files"`
}

type dataFile struct {
	Key  string `json:"key"`
	Size int    `json:"size"`
	MD5  string `json:"MD5checksum"`
}

// advance performs the next step of a report. It updates r.state and, if it succeeds, adds its row changes to batch.
func (r *report) advance(ctx context.Context, batch *kv.Batch) error {
	if err := Check(r.config.Inventory); err != nil { // earlier versions stored any configuration
		return err
	}
	if r.Scanned {
		return r.writeManifests(ctx, batch)
	}
	if r.Files == maxFiles {
		return errs.New(errs.Limit, "", "The report has more than %d files. Divide the bucket by prefixes.", maxFiles)
	}
	return r.writeData(ctx, batch)
}

// writeData scans the next range of the source bucket, writes it as one data file, and records the file in batch.
func (r *report) writeData(ctx context.Context, batch *kv.Batch) error {
	columns := columnsOf(r.config.Inventory)
	f := formatOf(r.config.Destination.Format, columns)
	key := r.key("data/" + uuid.NewString() + f.extension)
	if err := r.mayPut(ctx, key); err != nil { // check before the expensive scan
		return err
	}
	// Reserve memory from the budget for background work.
	if err := controller.Reserve(ctx, dataMemory); err != nil {
		return err
	}
	var data bytes.Buffer
	w, values, size := f.open(&data), make([]any, len(columns)), 0
	for pages := 0; !r.Scanned && size < cmp.Or(r.FileBytes, 32<<20) && pages < pagesPerFile; pages++ {
		entries, more, err := r.Objects.ScanInventory(ctx, r.config, &r.Position)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		for i := range entries {
			size += fillRow(values, columns, &entries[i])
			if err := w.writeRow(values); err != nil {
				return err
			}
		}
		r.Scanned = !more
	}
	// A range without entries produces no file.
	if err := w.Close(); err != nil || size == 0 {
		return err
	}
	if err := r.put(ctx, key, f.contentType, data.Bytes()); err != nil {
		return err
	}
	row, _ := json.Marshal(dataFile{key, data.Len(), fmt.Sprintf("%x", md5.Sum(data.Bytes()))}) // cannot fail
	batch.Put(r.fileRow(r.Files), row)
	r.Files++
	return nil
}

// writeManifests completes a report by writing symlink.txt, manifest.json and manifest.checksum. It is idempotent.
func (r *report) writeManifests(ctx context.Context, batch *kv.Batch) error {
	escaped, _ := json.Marshal(r.key("")) // a string cannot fail
	if err := controller.Reserve(ctx, int(r.Files)*(len(escaped)+manifestEntry)*manifestCopies); err != nil {
		return err
	}
	to := &r.config.Destination
	m := manifest{
		Source: r.name.Bucket, Destination: to.ARN, Version: "2016-11-30", Created: r.Started.UnixMilli(),
		Format: to.Format, Schema: formatOf(to.Format, columnsOf(r.config.Inventory)).schema, Files: []dataFile{},
	}
	var links []string
	err := r.scan(ctx, r.fileRow(0), r.fileRow(maxFiles), func(_, value []byte) error {
		var f dataFile
		err := json.Unmarshal(value, &f)
		m.Files, links = append(m.Files, f), append(links, r.url(f.Key))
		return err
	})
	if err != nil {
		return err
	}
	// If the state has changed, the files may belong to another report, or not exist.
	if now, err := r.readState(ctx, r.name); err != nil || now.revision != r.revision {
		return err
	}
	text, _ := json.MarshalIndent(m, "", "  ") // strings and numbers cannot fail
	directory := r.Started.Format("2006-01-02T15-04Z/")
	for _, o := range []struct{ name, contentType, text string }{
		{"hive/dt=" + r.Started.Format("2006-01-02-15-04") + "/symlink.txt", "text/plain", strings.Join(links, "\n")},
		{directory + "manifest.json", "application/json", string(text)},
		// Written last, because readers wait for it.
		{directory + "manifest.checksum", "text/plain", fmt.Sprintf("%x\n", md5.Sum(text))},
	} {
		if err := r.put(ctx, r.key(o.name), o.contentType, []byte(o.text)); err != nil {
			return err
		}
	}
	batch.DeleteRange(r.fileRow(0), r.fileRow(maxFiles))
	done := Status{Last: r.Started, Manifest: r.url(r.key(directory + "manifest.json"))}
	r.state = state{Status: done, revision: r.revision}
	return nil
}

func (r *report) destination() string { return strings.TrimPrefix(r.config.Destination.ARN, bucketARN) }

func (r *report) url(key string) string { return "s3://" + r.destination() + "/" + key }

// key returns the key of an object of the report. As in Amazon S3, a slash follows even a prefix that ends with one.
func (r *report) key(name string) string {
	key := r.name.Bucket + "/" + r.name.ID + "/" + name
	if prefix := r.config.Destination.Prefix; prefix != "" {
		return prefix + "/" + key
	}
	return key
}

// writer returns the principal and the encryption with which the report is written.
func (r *report) writer() (_ iam.Principal, e object.Encryption) {
	facts := iam.RequestKeys{
		"aws:sourceaccount": {r.config.Source.Owner.AccountID}, "aws:sourcearn": {bucketARN + r.name.Bucket},
		"aws:requestedregion": {r.Region}, "aws:securetransport": {"true"}, "s3:x-amz-acl": {cannedACL},
		"s3:objectcreationoperation": {"true"},
	}
	const method = "s3:x-amz-server-side-encryption"
	if to := &r.config.Destination; to.KMSKey != "" {
		e.Method, e.KeyID = object.EncryptKMS, to.KMSKey
		facts[method], facts[method+"-aws-kms-key-id"] = []string{"aws:kms"}, []string{to.KMSKey}
	} else if to.SSES3 != nil {
		e.Method, facts[method] = object.EncryptS3, []string{"AES256"}
	}
	return iam.Principal{Service: servicePrincipal, UserID: servicePrincipal, ContextKeys: facts}, e
}

func (r *report) mayPut(ctx context.Context, key string) error {
	owner, err := r.Objects.Buckets.Owner(ctx, r.destination())
	if err != nil {
		return err
	}
	who, _ := r.writer()
	if err := r.Objects.MayPut(ctx, who, r.destination(), key); err != nil {
		return err
	}
	if want := r.config.Destination.Account; want != "" && want != owner.AccountID {
		return errs.New(errs.Conflict, "", "The destination bucket does not belong to the account %s.", errs.Clip(want))
	}
	return nil
}

func (r *report) put(ctx context.Context, key, contentType string, data []byte) error {
	if err := r.mayPut(ctx, key); err != nil {
		return err
	}
	who, encryption := r.writer()
	_, err := r.Objects.Put(ctx, who, &object.PutInput{
		Bucket: r.destination(), Key: key, Body: bytes.NewReader(data), Size: int64(len(data)), Encryption: encryption,
		Headers: object.Headers{ContentType: contentType}, ACL: object.ACLInput{Canned: cannedACL},
	})
	if err == nil {
		r.Tally.Add(r.Objects.Configs.PayerOf(ctx, r.destination(), ""), rows.WritesAndLists, 1)
	}
	return err
}

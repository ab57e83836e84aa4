package ec2source

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate/queryclient"
)

const (
	blockSize    = 512 << 10 // block size of the EBS direct APIs
	blocksPerGiB = 1 << 30 / blockSize
	batchSize    = 8 // blocks that are transferred at once
	maxJSON      = 8 << 20
)

type block struct {
	index int64
	data  []byte
	sum   [sha256.Size]byte
}

// disk calls yield with batches of its blocks, in ascending order. Blocks of zeros may be left out.
type disk func(yield func([]block) error) error

// read passes the blocks that are not all zeros to use, which may be nil. It returns a digest of the content.
func (d disk) read(use func([]block) error) (string, error) {
	digest, zeros := sha256.New(), make([]byte, blockSize)
	err := d(func(batch []block) error {
		batch = slices.DeleteFunc(batch, func(b block) bool { return bytes.Equal(b.data, zeros) })
		for n := range batch {
			batch[n].sum = sha256.Sum256(batch[n].data)
			fmt.Fprintf(digest, "%d %x\n", batch[n].index, batch[n].sum)
		}
		if use == nil {
			return nil
		}
		return use(batch)
	})
	return fmt.Sprintf("%x", digest.Sum(nil)), err
}

func inParallel(count int, f func(n int) error) error {
	failures := make([]error, count)
	var all sync.WaitGroup
	for n := range count {
		all.Go(func() { failures[n] = f(n) })
	}
	all.Wait()
	return cmp.Or(failures...)
}

// openFile opens a file of Config.Files, whose name may come from the source.
func (m *migration) openFile(name string) (*os.File, error) {
	if m.Files == nil {
		return nil, fs.ErrNotExist
	}
	return m.Files.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a FIFO must not block
}

// fileDisk returns the disk in a raw file. The format is never guessed, because a guest chooses the first bytes.
func (m *migration) fileDisk(ctx context.Context, f *os.File, sizeGiB int64) (disk, error) {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil || size != sizeGiB<<30 {
		return nil, cmp.Or(err, fmt.Errorf(
			"its file has %d bytes instead of %d GiB: it is truncated, or not a raw disk",
			size, sizeGiB))
	}
	return func(yield func([]block) error) error {
		m.run.Expect(0, size)
		r, buffer := m.run.Reader(ctx, io.NewSectionReader(f, 0, size)), make([]byte, batchSize*blockSize)
		for index := int64(0); index < size/blockSize; {
			if _, err := io.ReadFull(r, buffer); err != nil {
				return err
			}
			var batch []block
			for data := range slices.Chunk(buffer, blockSize) {
				batch, index = append(batch, block{index: index, data: data}), index+1
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := yield(batch); err != nil {
				return err
			}
		}
		return nil
	}, nil
}

// blockPage is a response of ListSnapshotBlocks.
type blockPage struct {
	BlockSize int
	NextToken string
	Blocks    []struct {
		BlockIndex int64
		BlockToken string
	}
}

// parseBlockPage parses a page and checks that its block indexes ascend within [first, end).
func parseBlockPage(text []byte, first, end int64) (page blockPage, err error) {
	const maxBlocks = 10_000
	// Counting commas first bounds the memory that decoding can allocate.
	if bytes.Count(text, []byte(",")) > 3*maxBlocks || json.Unmarshal(text, &page) != nil ||
		page.BlockSize != blockSize {
		return page, queryclient.ErrMalformed
	}
	for _, b := range page.Blocks {
		if b.BlockIndex < first || b.BlockIndex >= end {
			return page, errors.New("the source lists a block twice, out of order or beyond the end of the disk")
		}
		first = b.BlockIndex + 1
	}
	return page, nil
}

func (m *migration) listBlocks(ctx context.Context, id, token string, first, end int64) (blockPage, error) {
	path := "/snapshots/" + url.PathEscape(id) + "/blocks"
	if token != "" {
		path += "?pageToken=" + url.QueryEscape(token)
	}
	text, _, err := m.from.ebs.Fetch(ctx, http.MethodGet, path, nil, nil, maxJSON)
	if err != nil {
		return blockPage{}, err
	}
	return parseBlockPage(text, first, end)
}

// snapshotDisk returns a snapshot of the source, if the source has the EBS direct APIs.
func (m *migration) snapshotDisk(ctx context.Context, id string, sizeGiB int64) (disk, error) {
	end := sizeGiB * blocksPerGiB
	first, err := m.listBlocks(ctx, id, "", 0, end)
	if err != nil {
		return nil, fmt.Errorf("the source does not expose its blocks, and --files has no ID.raw for it: %w", err)
	}
	return func(yield func([]block) error) (err error) {
		page, next := first, int64(0)
		for range 1000 + end/100 { // pages may be empty
			m.run.Expect(0, int64(len(page.Blocks))*blockSize)
			for listed := range slices.Chunk(page.Blocks, batchSize) {
				batch := make([]block, len(listed))
				err := inParallel(len(batch), func(n int) (err error) {
					batch[n], err = m.getBlock(ctx, id, listed[n].BlockIndex, listed[n].BlockToken)
					return err
				})
				next = listed[len(listed)-1].BlockIndex + 1
				if err == nil {
					err = yield(batch)
				}
				if err != nil {
					return err
				}
			}
			if page.NextToken == "" {
				return nil
			}
			if page, err = m.listBlocks(ctx, id, page.NextToken, next, end); err != nil {
				return err
			}
		}
		return errors.New("the list of its blocks does not end")
	}, nil
}

func (m *migration) getBlock(ctx context.Context, id string, index int64, token string) (block, error) {
	path := fmt.Sprintf("/snapshots/%s/blocks/%d?blockToken=%s", url.PathEscape(id), index, url.QueryEscape(token))
	data, header, err := m.from.ebs.Fetch(ctx, http.MethodGet, path, nil, nil, blockSize)
	if err != nil {
		return block{}, err
	}
	sum := sha256.Sum256(data)
	if len(data) != blockSize || header.Get("X-Amz-Checksum") != base64.StdEncoding.EncodeToString(sum[:]) {
		return block{}, fmt.Errorf("block %d does not match its checksum", index)
	}
	// Pass the block through the run's reader, for the rate limit and the progress.
	_, err = io.Copy(io.Discard, m.run.Reader(ctx, bytes.NewReader(data)))
	return block{index: index, data: data}, err
}

func checksumHeaders(sum []byte, more params) params {
	return merge(more,
		params{"X-Amz-Checksum": base64.StdEncoding.EncodeToString(sum), "X-Amz-Checksum-Algorithm": "SHA256"})
}

// writeSnapshot creates a snapshot in the target, which verifies each block and the aggregate checksum. old is the
// original snapshot or volume, or nil. If the write is interrupted, removeLeftovers deletes the pending snapshot.
func (m *migration) writeSnapshot(
	ctx context.Context, original string, old *node, sizeGiB int64, content disk,
) (id, digest string, err error) {
	// Timeout is in minutes; 4320 is the API's maximum.
	request := map[string]any{
		"VolumeSize": sizeGiB, "Timeout": 4320,
		"Tags": []params{{"Key": idTag, "Value": original}, {"Key": sourceTag, "Value": m.source}},
	}
	if old.Is("encrypted") {
		request["Encrypted"] = true
	}
	if description := old.Text("description"); description != "" {
		request["Description"] = description
	}
	body, _ := json.Marshal(request) // these types cannot fail
	body, _, err = m.to.ebs.Fetch(ctx, http.MethodPost, "/snapshots", nil, body, maxJSON)
	var started struct{ SnapshotID string }
	if err != nil {
		return "", "", err
	}
	if err := json.Unmarshal(body, &started); err != nil {
		return "", "", err
	}
	id, count, sums := started.SnapshotID, 0, sha256.New()
	digest, err = content.read(func(batch []block) error {
		for _, b := range batch {
			sums.Write(b.sum[:])
		}
		count += len(batch)
		return inParallel(len(batch), func(n int) error {
			b := &batch[n]
			_, _, err := m.to.ebs.Fetch(ctx, http.MethodPut, fmt.Sprintf("/snapshots/%s/blocks/%d", id, b.index),
				checksumHeaders(b.sum[:], params{"X-Amz-Data-Length": fmt.Sprint(blockSize)}), b.data, maxJSON)
			return err
		})
	})
	if err == nil {
		m.run.Work("bytes copied", int64(count)*blockSize)
		_, _, err = m.to.ebs.Fetch(ctx, http.MethodPost, "/snapshots/completion/"+id, checksumHeaders(sums.Sum(nil),
			params{"X-Amz-ChangedBlocksCount": fmt.Sprint(count), "X-Amz-Checksum-Aggregation-Method": "LINEAR"}),
			nil, maxJSON)
	}
	return id, digest, err
}

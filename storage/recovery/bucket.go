package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/aureole-cloud/aureole/storage/backup"
)

// bucket is a backup target in a bucket of any S3 service.
type bucket struct {
	client *minio.Client
	name   string
	prefix string // "", or a prefix that ends with a slash
}

var _ backup.Target = (*bucket)(nil)

func (b *bucket) String() string { return "s3://" + b.name + "/" + strings.TrimSuffix(b.prefix, "/") }

// Put implements backup.Target. It sends an MD5 checksum, which the service verifies.
func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	return b.put(ctx, name, data, minio.PutObjectOptions{})
}

func (b *bucket) put(ctx context.Context, name string, data []byte, o minio.PutObjectOptions) error {
	o.SendContentMd5, o.DisableMultipart, o.ContentType = true, true, "application/octet-stream"
	_, err := b.client.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)), o)
	return err
}

// maxRead is the maximum size of an object that Get reads.
const maxRead = 64 << 20

// Get implements backup.Target.
func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	o, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, absent(err)
	}
	defer o.Close()
	data, err := io.ReadAll(io.LimitReader(o, maxRead+1))
	if err == nil && len(data) > maxRead {
		err = fmt.Errorf("it has more than %d bytes", maxRead)
	}
	return data, absent(err)
}

// absent wraps fs.ErrNotExist around the service's error for a missing object.
func absent(err error) error {
	if err != nil && minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return err
}

// List implements backup.Target.
func (b *bucket) List(ctx context.Context, dir string, fn func(string, int64) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // stops the listing
	for o := range b.client.ListObjects(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix + dir + "/",
		Recursive: true}) {
		if o.Err != nil {
			return o.Err
		}
		if err := fn(strings.TrimPrefix(o.Key, b.prefix), o.Size); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Delete implements backup.Target.
func (b *bucket) Delete(ctx context.Context, name string) error {
	return b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{})
}

// The lock is an object that its owner rewrites at intervals. If it is no longer rewritten, or if its process is known
// to have ended, another process may take the lock.
const (
	lockName  = "lock"
	lockRenew = 20 * time.Second
	lockStale = 70 * time.Second
)

// holder is the content of the lock object.
type holder struct {
	Host    string `json:"host"`
	Boot    string `json:"boot"` // boot ID of the kernel, and the namespace in which PID is valid
	PID     int    `json:"pid"`
	Started string `json:"started"` // start time of the process in the kernel's unit
	Renewed int    `json:"renewed"`
}

func thisProcess() holder {
	h := holder{PID: os.Getpid(), Started: startOf(os.Getpid())}
	h.Host, _ = os.Hostname()
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if namespace, err := os.Readlink("/proc/self/ns/pid"); err == nil && len(boot) > 0 {
		h.Boot = strings.TrimSpace(string(boot)) + " " + namespace
	}
	return h
}

// startOf returns the start time of a process, or "" if there is none.
func startOf(pid int) string {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut(string(data), ") ") // the name may contain spaces
	fields := strings.Fields(rest)
	const start = 19 // field 22 of the line
	if len(fields) <= start {
		return ""
	}
	return fields[start]
}

// gone reports whether the process ran on this computer and has ended.
func (h holder) gone() bool {
	if h.Boot == "" || h.Boot != thisProcess().Boot {
		return false
	}
	if started := startOf(h.PID); started != "" {
		return started != h.Started
	}
	return errors.Is(syscall.Kill(h.PID, 0), syscall.ESRCH) // /proc may hide the processes of other users
}

// Lock implements backup.Target.
func (b *bucket) Lock(ctx context.Context) (context.Context, func() error, error) {
	me := thisProcess()
	for {
		data, err := json.Marshal(me)
		if err != nil {
			return nil, nil, err
		}
		var fresh minio.PutObjectOptions
		// If-None-Match: * creates the object only if it does not exist.
		fresh.SetMatchETagExcept("*")
		err = b.put(ctx, lockName, data, fresh)
		if err == nil {
			held, unlock := b.hold(ctx, me)
			return held, unlock, nil
		}
		if status := minio.ToErrorResponse(err).StatusCode; status != http.StatusPreconditionFailed &&
			status != http.StatusConflict {
			return nil, nil, fmt.Errorf("%s: %w", b, err)
		}
		if err := b.breakLock(ctx); err != nil {
			return nil, nil, err
		}
	}
}

// breakLock removes the lock if its owner has ended. It waits until that is known, and returns backup.ErrInUse if the
// owner is still active.
func (b *bucket) breakLock(ctx context.Context) error {
	var first []byte
	for end := time.Now().Add(lockStale); ; {
		data, err := b.Get(ctx, lockName)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", b, err)
		}
		var h holder
		if json.Unmarshal(data, &h) == nil && h.gone() || first != nil && time.Now().After(end) {
			return b.Delete(ctx, lockName)
		}
		if first == nil {
			first = data
		}
		// The content has changed, so the holder is still renewing the lock.
		if !bytes.Equal(first, data) {
			return fmt.Errorf("%s: %w: process %d on %s", b, backup.ErrInUse, h.PID, h.Host)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(lockRenew / 4):
		}
	}
}

// hold renews the lock until unlock is called. If that fails for too long, it cancels held.
func (b *bucket) hold(ctx context.Context, me holder) (held context.Context, unlock func() error) {
	held, cancel := context.WithCancelCause(ctx)
	// Give up shortly before other processes may consider the lock stale.
	const valid = lockStale - lockRenew/4
	lost := fmt.Errorf("%s: the lock could not be renewed for %v", b, valid)
	expiry := time.AfterFunc(valid, func() { cancel(lost) }) // also while a renewal hangs
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer expiry.Stop()
		for {
			select {
			case <-held.Done():
				return
			case <-time.After(lockRenew):
			}
			me.Renewed++
			began := time.Now()
			data, err := json.Marshal(me)
			if err == nil && b.put(held, lockName, data, minio.PutObjectOptions{}) == nil {
				expiry.Reset(valid - time.Since(began))
			}
		}
	}()
	return held, func() error {
		cancel(nil)
		<-done
		if errors.Is(context.Cause(held), lost) { // the object may be the lock of another process by now
			return lost
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return b.Delete(ctx, lockName)
	}
}

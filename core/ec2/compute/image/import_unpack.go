package image

import (
	"archive/tar"
	"bufio"
	"compress/flate"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

const (
	// maxUnpacked is the size in bytes up to which a packed disk image is unpacked.
	maxUnpacked = 1 << 40
	// maxBootFile is the maximum size of a kernel or an initrd in an archive.
	maxBootFile = 1 << 30
	// maxEntries is the maximum number of files per archive.
	maxEntries = 64
)

// diskName matches the names of disk images in archives.
var diskName = regexp.MustCompile(`(?i)\.(vmdk|vhdx?|qcow2|raw|img)(\.gz)?$`)

func badArchive(text string) error {
	return diskfile.BadDiskError("unpacked", &diskfile.DiskError{Text: text, Err: errors.New("bad archive")})
}

// unpacked holds the temporary files of the disks that were read for an image or a snapshot.
type unpacked struct {
	files   *diskfile.Workspace
	image   string // the id of the image, if there is one
	pending bool   // the image has a record already
	most    int    // maximum number of disks
	disks   []string
	boot    map[string]*records.Blob // the non-disk files that are still expected, and where to record them
}

func (s *Service) unpackDisk(ctx context.Context, u *unpacked, body io.Reader) error {
	if len(u.disks) == u.most {
		return badArchive(fmt.Sprintf("there are several disks, more than %d; ImportImage takes up to %d", u.most,
			compute.MaxDisks))
	}
	path, err := u.files.WriteTemp(ctx, fmt.Sprint("disk", len(u.disks)), body)
	u.disks = append(u.disks, path)
	return err
}

// unpack adds a disk image that may be gzip'd to u, or the disks of a tar archive such as an OVA in their order. The
// names in an archive only tell disks from other files; they never become paths.
func (s *Service) unpack(ctx context.Context, u *unpacked, body io.Reader) (err error) {
	defer func() {
		_, corrupt := errors.AsType[flate.CorruptInputError](err)
		if corrupt || errors.Is(err, gzip.ErrHeader) || errors.Is(err, gzip.ErrChecksum) ||
			errors.Is(err, tar.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = diskfile.BadDiskError("unpacked", &diskfile.DiskError{Text: "it is damaged or truncated", Err: err})
		}
	}()
	r, err := gunzip(diskfile.ContextReader(ctx, body))
	if err != nil {
		return err
	}
	if archive, err := hasMagic(r, 257, "ustar"); err != nil {
		return err
	} else if !archive {
		return s.unpackDisk(ctx, u, r)
	}
	archive, before := tar.NewReader(r), len(u.disks)
	// described is the number of disks that the OVF file lists.
	described := 0
	for range maxEntries {
		entry, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && len(u.disks) == before:
			return badArchive("the archive has no disk")
		case errors.Is(err, io.EOF) && len(u.disks)-before < described:
			return badArchive("a disk that its OVF file names is missing; it may be truncated")
		case errors.Is(err, io.EOF):
			_, err = io.Copy(io.Discard, r) // gzip's checksum comes last
			return err
		case err != nil:
		case entry.Size > maxUnpacked:
			return badArchive(tooLarge)
		case u.boot[entry.Name] != nil && entry.Size <= maxBootFile:
			*u.boot[entry.Name], err = s.storeFile(ctx, u, Part{entry.Name, archive})
			delete(u.boot, entry.Name)
		case strings.HasSuffix(entry.Name, ".ovf"):
			described, err = countDisks(archive)
		case diskName.MatchString(entry.Name):
			var disk io.Reader
			if disk, err = gunzip(archive); err == nil {
				err = s.unpackDisk(ctx, u, disk)
			}
		}
		if err != nil {
			return err
		}
	}
	return badArchive("the archive has too many files")
}

// fileReference matches an element of an OVF file that names another file of its package.
var fileReference = regexp.MustCompile(`<(?:\w+:)?File\s[^>]*href=["']([^"']*)`)

// countDisks returns how many disks an OVF file names in its first MiB.
func countDisks(ovf io.Reader) (n int, err error) {
	text, err := io.ReadAll(io.LimitReader(ovf, 1<<20))
	for _, m := range fileReference.FindAllSubmatch(text, maxEntries) {
		if diskName.Match(m[1]) {
			n++
		}
	}
	return n, err
}

func hasMagic(r *bufio.Reader, at int, magic string) (bool, error) {
	head, err := r.Peek(at + len(magic))
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	return err == nil && string(head[at:]) == magic, err
}

// gunzip returns r's content, decompressed if it is gzipped.
func gunzip(r io.Reader) (*bufio.Reader, error) {
	buffered := bufio.NewReader(r)
	if packed, err := hasMagic(buffered, 0, "\x1f\x8b\x08"); !packed {
		return buffered, err
	}
	z, err := gzip.NewReader(buffered)
	return bufio.NewReader(&capped{r: z}), err
}

const tooLarge = "it holds more than 1 TiB"

// capped is a reader that fails after maxUnpacked bytes.
type capped struct {
	r    io.Reader
	read int64
}

func (c *capped) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	if c.read += int64(n); c.read > maxUnpacked {
		return 0, badArchive(tooLarge)
	}
	return n, err
}

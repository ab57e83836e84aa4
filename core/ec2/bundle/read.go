package bundle

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"strings"
)

// maxOverhead is how many bytes of headers and padding an archive may have.
const maxOverhead = 1 << 20

// Open returns the image of a bundle. open returns the file of a part. The reader's errors are of type [Error], or come
// from reading the parts. Data read before an error must be discarded without being interpreted.
func (m *Manifest) Open(s Secret, open func(name string) (io.ReadCloser, error)) io.ReadCloser {
	block, _ := aes.NewCipher(s.key[:]) // the size is right
	joined := &parts{list: m.Parts.List, left: m.BundledSize, open: open, sum: sha1.New()}
	return &reader{manifest: m, parts: joined, sum: sha1.New(),
		plain: &decrypter{r: joined, mode: cipher.NewCBCDecrypter(block, s.iv[:]), buffer: make([]byte, 64<<10)}}
}

type reader struct {
	manifest *Manifest
	parts    *parts
	plain    io.Reader
	archive  io.Reader
	sum      hash.Hash // running hash of archive
	image    *tar.Reader
	err      error
}

func (r *reader) Read(p []byte) (n int, err error) {
	if r.err == nil && r.image == nil && !r.begin() {
		r.end(false)
	}
	if r.err != nil {
		return 0, r.err
	}
	if n, err = r.image.Read(p); errors.Is(err, io.EOF) {
		_, err = io.Copy(io.Discard, r.archive)
		r.end(err == nil && r.manifest.Digest.matches(r.sum))
	} else if err != nil {
		r.end(false)
	}
	return n, r.err
}

// begin starts unpacking the archive, and reports whether its first entry is a file of the image's size.
func (r *reader) begin() bool {
	z, err := gzip.NewReader(r.plain)
	if err != nil {
		return false
	}
	z.Multistream(false) // CBC's padding follows, and is never looked at
	r.archive = io.TeeReader(io.LimitReader(z, r.manifest.Size+maxOverhead), r.sum)
	r.image = tar.NewReader(r.archive)
	entry, err := r.image.Next()
	return err == nil && entry.Size == r.manifest.Size &&
		(entry.Typeflag == tar.TypeReg || entry.Typeflag == tar.TypeGNUSparse)
}

// end reads the remaining parts. Their errors take precedence, so that the error does not reveal how far decryption
// got.
func (r *reader) end(intact bool) {
	_, err := io.Copy(io.Discard, r.parts)
	r.err = cmp.Or[error](err, ErrContent)
	if err == nil && intact {
		r.err = io.EOF
	}
}

func (r *reader) Close() error {
	if r.parts.file == nil {
		return nil
	}
	return r.parts.file.Close()
}

func (v Value) matches(sum hash.Hash) bool {
	return strings.EqualFold(strings.TrimSpace(v.Hex), hex.EncodeToString(sum.Sum(nil)))
}

// parts is a reader that concatenates a bundle's parts and verifies their digests. Its first error is sticky.
type parts struct {
	list []Part // the open part and the later ones
	left int64  // bytes
	open func(name string) (io.ReadCloser, error)
	file io.ReadCloser
	sum  hash.Hash
	err  error
}

func (j *parts) Read(p []byte) (n int, _ error) {
	for n == 0 && len(p) > 0 && j.err == nil {
		n, j.err = j.read(p)
	}
	return n, j.err
}

func (j *parts) read(p []byte) (int, error) {
	if len(j.list) == 0 {
		return 0, io.EOF
	}
	part := j.list[0]
	if j.file == nil {
		file, err := j.open(part.Name)
		if err != nil {
			return 0, err
		}
		j.file = file
		j.sum.Reset()
	}
	n, err := j.file.Read(p)
	j.sum.Write(p[:n])
	j.left -= int64(n)
	switch ended := errors.Is(err, io.EOF); {
	case j.left < 0 || ended && !part.Digest.matches(j.sum):
		return 0, faultf("the part %q is damaged or truncated", part.Name)
	case ended:
		err = j.file.Close()
		j.file, j.list = nil, j.list[1:]
	}
	return n, err
}

// decrypter decrypts the whole blocks of r.
type decrypter struct {
	r              io.Reader
	mode           cipher.BlockMode
	buffer, unread []byte
}

func (d *decrypter) Read(p []byte) (int, error) {
	if len(d.unread) == 0 {
		n, err := io.ReadFull(d.r, d.buffer)
		if d.unread = d.buffer[:n-n%aes.BlockSize]; len(d.unread) == 0 {
			return 0, err
		}
		d.mode.CryptBlocks(d.unread, d.unread)
	}
	n := copy(p, d.unread)
	d.unread = d.unread[n:]
	return n, nil
}

// Cmdline is the command line of a kernel that comes from a bundle.
const Cmdline = "root=/dev/vda1 ro console=ttyS0 no_timer_check"

// AsDisk returns the disk for the image of a machine, which has size bytes. An image that is a bare file system (ext2
// to ext4, XFS or Btrfs) becomes the first partition of a disk, as at Eucalyptus. Other images are left unchanged.
func AsDisk(image io.Reader, size int64) io.Reader {
	const sector, start, btrfsMagic = 512, 1 << 20, 0x10040
	r := bufio.NewReaderSize(image, btrfsMagic+8)
	head, _ := r.Peek(r.Size()) // errors are sticky, so a later Read reports them
	has := func(at int, magic string) bool { return bytes.HasPrefix(head[min(at, len(head)):], []byte(magic)) }
	// Leave the image unchanged if it has an MBR signature, or none of the ext, XFS and Btrfs magic numbers.
	if has(510, "\x55\xaa") || !has(1080, "\x53\xef") && !has(0, "XFSB") && !has(btrfsMagic, "_BHRfS_M") {
		return r
	}
	// Build an MBR with one partition entry: flags and type, first sector, and sector count.
	table := make([]byte, start)
	copy(table[446:], "\x80\xfe\xff\xff\x83\xfe\xff\xff") // active, Linux, addressed by LBA
	binary.LittleEndian.PutUint32(table[454:], start/sector)
	binary.LittleEndian.PutUint32(table[458:], uint32((size+sector-1)/sector))
	copy(table[510:], "\x55\xaa")
	return io.MultiReader(bytes.NewReader(table), r)
}

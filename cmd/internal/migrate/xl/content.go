package xl

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/klauspost/compress/s2"
	dare "github.com/minio/sio"
)

// Encryption is a kind of server-side encryption, or "".
type Encryption string

// Kinds of encryption that can be read.
const (
	SSES3  Encryption = "SSE-S3"
	SSEKMS Encryption = "SSE-KMS"
)

// Content is a version as MinIO's clients see it.
type Content struct {
	ETag       string      // without quotes; "" for a plain file that MinIO has not written
	Header     http.Header // with the checksum and X-Amz-Tagging
	Encryption Encryption
	Verified   bool // the drives have checksums of the object data

	v   *Version
	key []byte
}

// Content decrypts the metadata of a version that is not a delete marker. It fails if the encryption key is
// unavailable, or if the object data is at a remote tier.
func (v *Version) Content() (*Content, error) {
	if v.meta[internal+"transition-status"] == "complete" &&
		!strings.Contains(v.meta["x-amz-restore"], `ongoing-request="false"`) {
		return nil, fmt.Errorf("the object data is in the remote tier %.100q; migrate from the running server",
			v.meta[internal+"transition-tier"])
	}
	key, kind, err := v.deployment.key.objectKey(v.bucket, v.key, v.meta)
	if err != nil {
		return nil, err
	}
	c := &Content{
		ETag: v.meta["etag"], Header: http.Header{}, Encryption: kind, Verified: !v.deployment.plain, v: v, key: key,
	}
	for name, value := range v.meta {
		if name != "etag" && !strings.HasPrefix(name, internal) &&
			(value != "" || strings.HasPrefix(name, "x-amz-meta-")) {
			c.Header.Set(name, value)
		}
	}
	if err := c.decryptETag(); err != nil {
		return nil, fmt.Errorf("the ETag is damaged: %v", err)
	}
	if sum := []byte(v.meta[internal+"crc"]); len(sum) > 0 {
		if key != nil {
			if sum, err = unsealValue(key, "object-checksum", sum); err != nil {
				return nil, fmt.Errorf("the checksum is damaged: %v", err)
			}
		}
		addChecksum(c.Header, sum)
	}
	return c, nil
}

func (c *Content) decryptETag() error {
	const digits = 32
	switch {
	// An encrypted ETag is longer than an MD5. Multipart ETags, which have a dash, are not encrypted.
	case c.key == nil || len(c.ETag) <= digits || strings.Contains(c.ETag, "-"):
		return nil
	case c.Encryption == SSEKMS: // clients see the end of the ciphertext
		c.ETag = c.ETag[len(c.ETag)-digits:]
		return nil
	}
	etag, err := hex.DecodeString(c.ETag)
	if err == nil {
		etag, err = unsealValue(c.key, "SSE-etag", etag)
	}
	c.ETag = hex.EncodeToString(etag)
	return err
}

// addChecksum adds the headers for the checksum that the client has sent, if MinIO would return that checksum.
func addChecksum(h http.Header, encoded []byte) {
	const multipart, fullObject, crc64 = 64, 512, 256
	// The encoding is a varint of flags, the digest, and for multipart uploads the part count.
	kind, n := binary.Uvarint(encoded)
	for _, a := range []struct {
		bit  uint64
		name string
		size int
	}{{2, "Sha256", 32}, {4, "Sha1", 20}, {8, "Crc32", 4}, {16, "Crc32c", 4}, {crc64, "Crc64nvme", 8}} {
		if kind&a.bit == 0 || len(encoded) < n+a.size {
			continue
		}
		value, scope := base64.StdEncoding.EncodeToString(encoded[n:n+a.size]), "FULL_OBJECT"
		if kind&(multipart|fullObject|crc64) == multipart {
			parts, _ := binary.Uvarint(encoded[n+a.size:])
			value, scope = fmt.Sprint(value, "-", parts), "COMPOSITE"
		}
		h.Set("X-Amz-Checksum-"+a.name, value)
		h.Set("X-Amz-Checksum-Type", scope)
		return
	}
}

// Body returns a reader of the bytes as they were uploaded. The reader fails rather than return more or fewer bytes
// than a part has, and with ErrUnreadable if the damage exceeds the parity.
func (c *Content) Body() io.ReadCloser { return &body{Content: c, parts: c.v.Parts} }

type body struct {
	*Content
	parts  []Part // from the current part on
	offset int64  // offset of the current part in the stored bytes
	left   int64  // remaining bytes of the current part
	reader io.Reader
	closer io.Closer
}

func (b *body) Read(p []byte) (int, error) {
	for len(b.parts) > 0 {
		if b.reader == nil {
			if err := b.openPart(b.parts[0]); err != nil {
				return 0, err
			}
		}
		n, err := b.reader.Read(p)
		ended := errors.Is(err, io.EOF)
		if b.left -= int64(n); b.left < 0 || ended && b.left > 0 {
			return 0, fmt.Errorf("part %d does not have its %d bytes", b.parts[0].Number, b.parts[0].Size)
		}
		if ended {
			b.offset, b.parts, err = b.offset+b.parts[0].stored, b.parts[1:], b.Close()
		}
		if n > 0 || err != nil || !ended {
			return n, err
		}
	}
	return 0, io.EOF
}

func (b *body) openPart(p Part) (err error) {
	v := b.v
	var r io.Reader
	b.left = p.Size
	switch {
	case p.stored == 0:
		b.reader = strings.NewReader("")
		return nil
	// In the old "fs" format, v.dir is one plain file that holds all parts.
	case v.deployment.plain:
		f, _, err := openFile(v.deployment.drives[0].root, v.dir)
		if err != nil {
			return err
		}
		r, b.closer = io.NewSectionReader(f, b.offset, p.stored), f
	default:
		shards := newShardReader(v, p)
		r, b.closer = shards, shards
	}
	if key := b.key; key != nil {
		if _, ok := v.meta[internal+"encrypted-multipart"]; ok {
			key = derive(key, string(binary.LittleEndian.AppendUint32(nil, uint32(p.Number))))
		}
		if r, err = dare.DecryptReader(r, dare.Config{Key: key}); err != nil {
			return err
		}
	}
	if v.meta[internal+"compression"] != "" { // S2 includes Snappy, which old servers used
		r = s2.NewReader(r, s2.ReaderAllocBlock(int(min(p.Size+1024, 1<<20))))
	}
	b.reader = r
	return nil
}

func (b *body) Close() (err error) {
	if b.closer != nil {
		err = b.closer.Close()
	}
	b.reader, b.closer = nil, nil
	return err
}

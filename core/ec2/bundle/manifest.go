// Package bundle reads and writes bundles, the format in which euca2ools and Amazon's AMI tools put an image into S3. A
// bundle is a tar archive of one file that is compressed by gzip, encrypted by AES-128-CBC and cut into parts. An XML
// manifest lists the parts, and holds the AES key encrypted by RSA.
//
// # Guarantees
//
//   - All input is untrusted. Memory is bounded, no name in a manifest leaves the manifest's directory, and a bundle
//     yields no more bytes than its manifest declares.
//   - A reader returns io.EOF only after all digests were found right.
//   - Every fault that depends on decrypted bytes is the same error, [ErrContent], and is reported after all parts
//     were read. So neither RSA's padding nor CBC's can be probed.
//
// The signature of a manifest is not verified: anybody can replace the signature, and euca2ools may leave it out. The
// package knows no storage.
package bundle

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Suffix is the file name suffix of a manifest.
const Suffix = ".manifest.xml"

// The image types.
const (
	Machine = "machine"
	Kernel  = "kernel"
	RAMDisk = "ramdisk"
)

// Limits.
const (
	MaxSize     = 1 << 40 // bytes of a disk
	maxBootFile = 1 << 30 // bytes of a kernel or a RAM disk
	maxManifest = 4 << 20 // bytes; enough for 250 GiB in parts of 10 MiB
	maxParts    = 1 << 15
	maxDepth    = 8 // maximum XML nesting depth
)

// Error describes an invalid bundle, as opposed to an I/O error. Its text may be shown to the sender.
type Error string

// Error returns the text.
func (e Error) Error() string { return string(e) }

// ErrContent means that the parts match the manifest, but do not decrypt to its image.
const ErrContent Error = "the bundle was made for another certificate, or its content is damaged"

func faultf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

// Manifest describes a bundle. Digests and encrypted values are in hex.
type Manifest struct {
	XMLName      xml.Name `xml:"manifest"`
	Version      string   `xml:"version"`
	Architecture string   `xml:"machine_configuration>architecture"`
	KernelID     string   `xml:"machine_configuration>kernel_id,omitempty"`
	RAMDiskID    string   `xml:"machine_configuration>ramdisk_id,omitempty"`
	Name         string   `xml:"image>name"`
	Account      string   `xml:"image>user"`
	Type         string   `xml:"image>type"`         // Machine, Kernel or RAMDisk
	Digest       Value    `xml:"image>digest"`       // SHA-1 of the tar archive
	Size         int64    `xml:"image>size"`         // bytes of the image
	BundledSize  int64    `xml:"image>bundled_size"` // bytes of all parts
	CloudKey     Value    `xml:"image>ec2_encrypted_key"`
	UserKey      Value    `xml:"image>user_encrypted_key"`
	CloudIV      Value    `xml:"image>ec2_encrypted_iv"`
	UserIV       Value    `xml:"image>user_encrypted_iv"`
	Parts        struct {
		Count int    `xml:"count,attr"`
		List  []Part `xml:"part"` // sorted by Index
	} `xml:"image>parts"`
	Signature string `xml:"signature"`
}

// Value is a digest or an encrypted value.
type Value struct {
	Algorithm string `xml:"algorithm,attr,omitempty"`
	Hex       string `xml:",chardata"`
}

// Part is a file beside the manifest.
type Part struct {
	Index  int    `xml:"index,attr"`
	Name   string `xml:"filename"`
	Digest Value  `xml:"digest"` // SHA-1 of the file
}

var (
	fileName = regexp.MustCompile(`^[^/\\\x00-\x1f]+$`)
	bootID   = regexp.MustCompile(`^([ae][kr]i-[0-9a-fA-F]{8,17})?$`)
)

// Parse reads a manifest. The error is an [Error], or a read error from r.
func Parse(r io.Reader) (*Manifest, error) {
	m := new(Manifest)
	if err := decode(r, maxManifest, m); err != nil {
		return nil, err
	}
	for _, s := range []*string{&m.Architecture, &m.KernelID, &m.RAMDiskID, &m.Type} {
		*s = strings.TrimSpace(*s)
	}
	if m.Type = cmp.Or(m.Type, Machine); m.Type != Machine {
		m.KernelID, m.RAMDiskID = "", "" // euca2ools writes "true"
	}
	most := map[string]int64{Machine: MaxSize, Kernel: maxBootFile, RAMDisk: maxBootFile}[m.Type]
	switch {
	case most == 0:
		return nil, faultf("the type %.32q is not one of machine, kernel or ramdisk", m.Type)
	case !slices.Contains([]string{"", "i386", "x86_64", "arm64"}, m.Architecture):
		return nil, faultf("the architecture %.32q is not one of i386, x86_64 or arm64", m.Architecture)
	case !bootID.MatchString(m.KernelID) || !bootID.MatchString(m.RAMDiskID):
		return nil, Error("the kernel ID or the RAM disk ID is malformed")
	case m.Size <= 0 || m.Size > most:
		return nil, faultf("the size of the image must be 1 to %d bytes", most)
	case m.BundledSize <= 0 || m.BundledSize > m.Size+m.Size/64+maxOverhead:
		return nil, Error("the size of the parts does not match the size of the image")
	case m.Parts.Count == 0 || m.Parts.Count != len(m.Parts.List):
		return nil, faultf("the manifest lists %d of %d parts", len(m.Parts.List), m.Parts.Count)
	}
	slices.SortFunc(m.Parts.List, func(a, b Part) int { return cmp.Compare(a.Index, b.Index) })
	// Seeding the set rejects "." and ".." as part names.
	seen := map[string]bool{".": true, "..": true}
	for n, p := range m.Parts.List {
		if p.Index != n || utf8.RuneCountInString(p.Name) > 255 || !fileName.MatchString(p.Name) || seen[p.Name] {
			return nil, faultf("part %d is missing from the manifest, or has no file name of its own", n)
		}
		seen[p.Name] = true
	}
	return m, nil
}

// RunsOn returns the architecture of the machines that run an image of the given architecture.
func RunsOn(architecture string) string {
	if architecture == "i386" {
		return "x86_64"
	}
	return architecture
}

// DiskPart is an object that holds a range of a disk image for ImportVolume.
type DiskPart struct {
	Key   string `xml:"key"` // in the bucket of the manifest
	Range struct {
		First int64 `xml:"start,attr"`
		Last  int64 `xml:"end,attr"`
	} `xml:"byte-range"`
}

// Size returns the number of bytes in the part.
func (p *DiskPart) Size() int64 { return p.Range.Last - p.Range.First + 1 }

// ParseImport reads a manifest of ImportVolume, whose parts are neither packed nor encrypted. It returns the parts in
// their order. The URLs in the manifest are ignored. The error is an [Error], or that of r.
func ParseImport(r io.Reader) ([]DiskPart, error) {
	var m struct {
		XMLName xml.Name   `xml:"manifest"`
		Parts   []DiskPart `xml:"import>parts>part"`
	}
	if err := decode(r, 8*maxManifest, &m); err != nil { // each part has three URLs
		return nil, err
	}
	if len(m.Parts) == 0 {
		return nil, Error("the manifest lists no part")
	}
	slices.SortFunc(m.Parts, func(a, b DiskPart) int { return cmp.Compare(a.Range.First, b.Range.First) })
	next, seen := int64(0), map[string]bool{"": true}
	for n, p := range m.Parts {
		if p.Range.First != next || p.Range.Last < next || p.Range.Last >= MaxSize || seen[p.Key] {
			return nil, faultf("part %d has no key of its own, or its range does not continue the disk", n)
		}
		next, seen[p.Key] = p.Range.Last+1, true
	}
	return m.Parts, nil
}

// decode reads an XML document of at most limit bytes.
func decode(r io.Reader, limit int64, into any) error {
	in := &boundedXML{source: io.LimitedReader{R: r, N: limit}}
	in.decoder = xml.NewDecoder(in)
	// euca2ools declares ASCII. The decoder refuses all that is not UTF-8, whatever is declared.
	asIs := func(_ string, r io.Reader) (io.Reader, error) { return r, nil }
	in.decoder.CharsetReader = asIs
	switch err := xml.NewTokenDecoder(in).Decode(into); {
	case err == nil:
		return nil
	case in.failure != nil:
		return in.failure
	case in.source.N == 0:
		return faultf("the manifest has more than %d bytes", limit)
	}
	return Error("the manifest is malformed or truncated")
}

// boundedXML limits the size of tokens, their depth and the number of parts, because each of these makes the decoder
// take far more memory than the document has bytes.
type boundedXML struct {
	source                   io.LimitedReader
	decoder                  *xml.Decoder
	tokenBytes, depth, parts int
	failure                  error // failure of the source
}

var errBound = errors.New("bundle: XML exceeds a limit")

func (b *boundedXML) Read(p []byte) (int, error) {
	const maxToken = 16 << 10
	if b.tokenBytes > maxToken {
		return 0, errBound
	}
	n, err := b.source.Read(p)
	b.tokenBytes += n
	if err != nil && !errors.Is(err, io.EOF) {
		b.failure = err
	}
	return n, err
}

func (b *boundedXML) Token() (xml.Token, error) {
	b.tokenBytes = 0
	token, err := b.decoder.Token()
	switch t := token.(type) {
	case xml.StartElement:
		b.depth++
		if t.Name.Local == "part" {
			b.parts++
		}
	case xml.EndElement:
		b.depth--
	}
	if b.depth > maxDepth || b.parts > maxParts {
		return nil, errBound
	}
	return token, err
}

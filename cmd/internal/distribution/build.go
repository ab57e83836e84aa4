package distribution

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"io"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
)

// Limits for what is fetched.
const (
	maxList     = 8 << 20
	listTimeout = 2 * time.Minute
	maxImage    = 8 << 30
)

// Build is a published image of a release.
type Build struct {
	// Version is the variable part of the file name or, if the name is fixed, the date of the checksum file.
	Version  string
	Checksum string // SHA-256 or SHA-512 in lower-case hexadecimal
	url      *url.URL

	// Set if the image itself is signed.
	keys      openpgp.EntityList
	signature []byte
}

// Newest returns the newest build that a source has. The error may be an [ErrSignature].
func (r *Release) Newest(ctx context.Context, from Source) (Build, error) {
	base, err := parseURL(cmp.Or(from.Mirror, r.Base))
	if err != nil {
		return Build{}, err
	}
	directory := base.JoinPath(r.directory + "/")
	// The images are listed in a checksum file (r.sums) or, without one, in the directory's HTML index.
	index := directory
	if r.sums != "" {
		index = directory.JoinPath(r.sums)
	}
	text, changed, err := fetchText(ctx, index)
	if err != nil {
		return Build{}, err
	}
	keys, err := r.trustedKeys(ctx, from, base)
	// keys is nil if no signature is to be checked.
	if keys != nil && r.sums != "" {
		text, err = r.signedSums(ctx, keys, index, text)
	}
	if err != nil {
		return Build{}, err
	}
	files := parseSums(text)
	if r.sums == "" {
		files = parseLinks(text)
	}
	wanted := regexp.MustCompile("^" + strings.Replace(regexp.QuoteMeta(r.file), `\*`, "("+r.build+")", 1) + "$")
	var b Build
	for _, file := range slices.Sorted(maps.Keys(files)) {
		m := wanted.FindStringSubmatch(file)
		if m == nil {
			continue
		}
		version := changed.UTC().Format("20060102")
		if len(m) > 1 {
			version = m[1]
		}
		if CompareVersions(version, b.Version) > 0 {
			b = Build{Version: version, Checksum: files[file], url: directory.JoinPath(file)}
		}
	}
	if b.url == nil {
		return b, fmt.Errorf("%s does not list %s", redactURL(index), r.file)
	}
	if b.Checksum == "" {
		b.Checksum, err = fetchOwnSum(ctx, *b.url)
	}
	// Without a checksum file, the signature covers the image itself and is checked during the download.
	if err == nil && keys != nil && r.sums == "" {
		b.keys = keys
		b.signature, err = r.fetchSignature(ctx, *b.url)
	}
	return b, err
}

// Open starts the download of the image.
func (b *Build) Open(ctx context.Context) (*Download, error) {
	d, err := open(ctx, b.url, maxImage)
	if err != nil {
		return nil, err
	}
	d.checksum, d.hash = b.Checksum, sha256.New()
	if len(b.Checksum) == 2*sha512.Size {
		d.hash = sha512.New()
	}
	if b.keys != nil {
		d.verifier = newVerifier(b.keys, b.url, b.signature)
	}
	return d, nil
}

// fetchText downloads a small file and returns it with its Last-Modified time. A missing or future time is replaced by
// the current time.
func fetchText(ctx context.Context, u *url.URL) (text string, changed time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	d, err := open(ctx, u, maxList)
	if err != nil {
		return "", changed, err
	}
	defer d.Close()
	if changed = d.changed; changed.IsZero() || changed.After(time.Now()) {
		changed = time.Now()
	}
	data, err := io.ReadAll(d)
	return string(data), changed, err
}

// fetchOwnSum returns the checksum in FILE.sha512, which may have the name of the file after it.
func fetchOwnSum(ctx context.Context, file url.URL) (string, error) {
	file.Path, file.RawPath = file.Path+".sha512", ""
	text, _, err := fetchText(ctx, &file)
	if err != nil {
		return "", err
	}
	if words := strings.Fields(text); len(words) > 0 && isChecksum(words[0]) {
		return strings.ToLower(words[0]), nil
	}
	return "", fmt.Errorf("%s has no checksum", redactURL(&file))
}

func isChecksum(s string) bool {
	return (len(s) == 2*sha256.Size || len(s) == 2*sha512.Size) && strings.Trim(s, "0123456789abcdefABCDEF") == ""
}

// parseSums returns checksums by the names of their files. It reads the lines "SUM  FILE", "SUM *FILE" and
// "SHA256 (FILE) = SUM", and skips all others, such as comments and a signature.
func parseSums(text string) map[string]string {
	sums := map[string]string{}
	for line := range strings.Lines(text) {
		switch w := strings.Fields(line); {
		case len(w) == 2 && isChecksum(w[0]):
			sums[strings.TrimPrefix(w[1], "*")] = strings.ToLower(w[0])
		case len(w) == 4 && (w[0] == "SHA256" || w[0] == "SHA512") && isChecksum(w[3]):
			sums[strings.Trim(w[1], "()")] = strings.ToLower(w[3])
		}
	}
	return sums
}

// parseLinks is like parseSums for the listing of a directory in HTML. The checksums are empty.
func parseLinks(page string) map[string]string {
	files := map[string]string{}
	for _, m := range regexp.MustCompile(`href="(?:[^"]*/)?([^"/]+)"`).FindAllStringSubmatch(page, -1) {
		files[m[1]] = ""
	}
	return files
}

// CompareVersions compares the numbers in two versions one after the other, so that 9.10 is after 9.9.
func CompareVersions(a, b string) int {
	numbers := func(s string) []string {
		return strings.FieldsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
	}
	return slices.CompareFunc(numbers(a), numbers(b), func(x, y string) int {
		return cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
	})
}

// Command packaging turns built binaries into archives, software bills of materials, Debian and RPM packages, and
// container images. build.sh builds the binaries and runs this command.
//
// Equal inputs give equal bytes: no time, owner or mode comes from the machine. The command is a module of its own, so
// that the server does not depend on its libraries.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// release holds the inputs for all release artifacts of one target.
type release struct {
	source string // the repository
	built  string // has manual/, console.json, and aureole and modules in SYSTEM/ARCH for each target
	out    string

	version, commit, system, arch string
	maintainer, homepage          string
	time                          time.Time
}

// file is a file of a package or an archive.
type file struct {
	name   string // in the package
	source string // on this machine
	mode   fs.FileMode
}

const summary = "Your own AWS region in one process"

func main() {
	var r release
	flag.StringVar(&r.source, "source", "", "the repository's `directory`")
	flag.StringVar(&r.built, "built", "", "`directory` of the programs and the manual")
	flag.StringVar(&r.out, "out", "", "empty `directory` for the results")
	flag.StringVar(&r.version, "version", "", "version of the packages")
	flag.StringVar(&r.commit, "commit", "", "commit of the source")
	flag.StringVar(&r.maintainer, "maintainer", "", "name and address of the publisher")
	flag.StringVar(&r.homepage, "homepage", "", "`URL` of the site")
	seconds := flag.Int64("time", 0, "time of all files, in `seconds` since 1970")
	flag.Parse()
	r.time = time.Unix(*seconds, 0).UTC()
	if err := run(r, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

func run(r release, targets []string) error {
	for _, target := range targets {
		r.system, r.arch, _ = strings.Cut(target, "/")
		if err := r.writeAll(); err != nil {
			return fmt.Errorf("%s: %w", target, err)
		}
	}
	return r.writeChecksums()
}

func (r release) writeAll() error {
	if err := r.writeLicenses(); err != nil {
		return err
	}
	if err := r.write(r.name(".cdx.json"), r.sbom); err != nil {
		return err
	}
	if r.system != "linux" {
		return r.write(r.name(".tar.gz"), r.archive)
	}
	return errors.Join(
		r.write(r.name(".tar.gz"), r.archive),
		r.write(r.name(".image.tar"), r.image),
		r.writePackages(),
	)
}

func (r release) name(suffix string) string {
	return fmt.Sprintf("aureole_%s_%s_%s%s", r.version, r.system, r.arch, suffix)
}

func (r release) program() string { return filepath.Join(r.built, r.system, r.arch, "aureole") }

func (r release) write(name string, content func(io.Writer) error) error {
	f, err := os.Create(filepath.Join(r.out, name))
	if err != nil {
		return err
	}
	if err := errors.Join(content(f), f.Close()); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// essentials returns the binary and the legal documents, with names relative to a prefix such as /usr.
func (r release) essentials() []file {
	return []file{
		{"bin/aureole", r.program(), 0o755},
		{"share/doc/aureole/LICENSE", filepath.Join(r.source, "LICENSE"), 0o644},
		{"share/doc/aureole/NOTICE", filepath.Join(r.source, "NOTICE"), 0o644},
		{"share/doc/aureole/THIRD-PARTY-LICENSES", r.licenses(), 0o644},
		{"share/doc/aureole/sbom.cdx.json", filepath.Join(r.out, r.name(".cdx.json")), 0o644},
	}
}

// files returns the essentials, the manual and the completion scripts.
func (r release) files() ([]file, error) {
	all, manual := r.essentials(), filepath.Join(r.built, "manual")
	err := fs.WalkDir(os.DirFS(manual), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all = append(all, file{path.Join("share", name), filepath.Join(manual, name), 0o644})
		}
		return err
	})
	return all, err
}

func (r release) writeChecksums() error {
	entries, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	return r.write("SHA256SUMS", func(w io.Writer) error {
		for _, e := range entries {
			data, err := os.ReadFile(filepath.Join(r.out, e.Name()))
			if err != nil {
				return err
			}
			if _, err := fmt.Fprintf(w, "%x  %s\n", sha256.Sum256(data), e.Name()); err != nil {
				return err
			}
		}
		return nil
	})
}

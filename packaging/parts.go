package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// npmPackage is a package in the bundle of the web console.
type npmPackage struct {
	Name, Version string
	License       string // SPDX license identifier
	Dir           string // relative to the console directory
}

func (r release) npmPackages() (all []npmPackage, err error) {
	list, err := os.ReadFile(filepath.Join(r.built, "console.json"))
	if err == nil {
		err = json.Unmarshal(list, &all)
	}
	return all, err
}

// sbom writes the modules that the linker has recorded in the binary, and the packages of the console, in the format of
// CycloneDX.
func (r release) sbom(w io.Writer) error {
	program, err := os.ReadFile(r.program())
	if err != nil {
		return err
	}
	info, err := buildinfo.Read(bytes.NewReader(program))
	if err != nil {
		return err
	}
	libraries := []cdx.Component{library("golang", "stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		libraries = append(libraries, library("golang", m.Path, m.Version))
	}
	packages, err := r.npmPackages()
	if err != nil {
		return err
	}
	for _, p := range packages {
		if l := library("npm", p.Name, p.Version); !slices.ContainsFunc(libraries, func(other cdx.Component) bool {
			return other.BOMRef == l.BOMRef // npm may install one version in several directories
		}) {
			libraries = append(libraries, l)
		}
	}
	var refs []string
	for _, l := range libraries {
		refs = append(refs, l.BOMRef)
	}
	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{Timestamp: r.time.Format(time.RFC3339), Component: &cdx.Component{
		BOMRef: "aureole", Type: cdx.ComponentTypeApplication, Name: "aureole", Version: r.version,
		Licenses: &cdx.Licenses{{License: &cdx.License{ID: "Apache-2.0"}}},
		Hashes:   &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(program))}},
	}}
	bom.Components, bom.Dependencies = &libraries, &[]cdx.Dependency{{Ref: "aureole", Dependencies: &refs}}
	return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_6)
}

func library(ecosystem, path, version string) cdx.Component {
	escape := strings.NewReplacer("+", "%2B", "@", "%40").Replace
	url := "pkg:" + ecosystem + "/" + escape(path) + "@" + escape(version)
	return cdx.Component{BOMRef: url, PackageURL: url, Type: cdx.ComponentTypeLibrary, Name: path, Version: version}
}

func (r release) licenses() string { return filepath.Join(r.built, r.system, r.arch, "licenses") }

var licenseName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([-_.]|$)`)

// writeLicenses collects the licenses of the libraries, which must accompany the binary. Each line of the file
// "modules" has the name and the directory of a library.
func (r release) writeLicenses() error {
	list, err := os.ReadFile(filepath.Join(r.built, r.system, r.arch, "modules"))
	if err != nil {
		return err
	}
	modules := map[string]string{}
	for line := range strings.Lines(string(list)) {
		name, dir, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		modules[name] = dir
	}
	// Some distributions remove the license from Go's directory. Go's own modules have the same one.
	modules["Go"] = modules["golang.org/x/sys"]
	packages, err := r.npmPackages()
	if err != nil {
		return err
	}
	declared := map[string]string{}
	for _, p := range packages {
		modules[p.Name], declared[p.Name] = filepath.Join(r.source, "console", p.Dir), p.License
	}
	var all []byte
	for _, name := range slices.Sorted(maps.Keys(modules)) {
		entries, err := os.ReadDir(modules[name])
		if err != nil {
			return err
		}
		entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool {
			return e.IsDir() || !licenseName.MatchString(e.Name())
		})
		if len(entries) == 0 {
			if declared[name] == "" {
				return fmt.Errorf("%s has no license file", name)
			}
			all = fmt.Appendf(all, "======== %s: package.json\n\nLicense: %s\n\n", name, declared[name])
		}
		for _, e := range entries {
			text, err := os.ReadFile(filepath.Join(modules[name], e.Name()))
			if err != nil {
				return err
			}
			all = fmt.Appendf(all, "======== %s: %s\n\n%s\n\n", name, e.Name(), text)
		}
	}
	return os.WriteFile(r.licenses(), all, 0o644)
}

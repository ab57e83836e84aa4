package main

import (
	"archive/zip"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// update replaces the model with the one from the newest botocore and prints the changes that matter for this server.
// It adds new parameters of implemented actions to unsupported.txt.
func update(service, here string, built []string) error {
	old, err := readModel(filepath.Join(here, service+".json"))
	if err != nil {
		return err
	}
	m, err := download(service)
	if err != nil {
		return err
	}
	if err := m.write(filepath.Join(here, service+".json")); err != nil {
		return err
	}
	fmt.Printf("%s, after %s\n", m.Source, old.Source)
	for _, a := range sortedKeys(m.Operations) {
		if old.Operations[a] == nil {
			fmt.Printf("new action    %s\n", a)
		}
	}
	for _, a := range sortedKeys(old.Operations) {
		if m.Operations[a] == nil {
			fmt.Printf("gone action   %s\n", a)
		}
	}
	var lines []string
	seen := map[string]bool{}
	for _, a := range built {
		if m.Operations[a] == nil {
			return fmt.Errorf("AWS has taken %s back, which is built here", a)
		}
		for _, f := range m.Operations[a].Filters {
			if o := old.Operations[a]; o != nil && !slices.Contains(o.Filters, f) {
				fmt.Printf("new filter    %s %s\n", a, f)
			}
		}
		if o := old.Operations[a]; o != nil {
			lines = append(lines, m.since(old, m.Operations[a].Input.Shape, o.Input.Shape, a, seen)...)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(here, unsupportedFile), os.O_APPEND|os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strings.Join(lines, "\n") + "\n")
	return errors.Join(err, f.Close())
}

// since prints the parameters and enumeration values of a request that the old model does not have, and returns the
// lines for unsupported.txt. was is the name of the shape in the old model.
func (m *apiModel) since(old *apiModel, name, was, path string, seen map[string]bool) (lines []string) {
	if seen[name] {
		return nil
	}
	seen[name] = true
	s, before := m.Shapes[name], cmp.Or(old.Shapes[was], &shape{})
	if s.Member != nil && before.Member != nil {
		return m.since(old, s.Member.Shape, before.Member.Shape, path+".N", seen)
	}
	if fresh := slices.DeleteFunc(slices.Clone(s.Enum), func(v string) bool {
		return slices.Contains(before.Enum, v)
	}); len(fresh) > 0 && !openEnums[name] {
		fmt.Printf("new values    %s: %s\n", path, strings.Join(fresh, " "))
	}
	for i := range s.Members {
		mem := &s.Members[i]
		at := path + "." + mem.queryName()
		if k := slices.IndexFunc(before.Members, func(o member) bool { return o.name == mem.name }); k >= 0 {
			lines = append(lines, m.since(old, mem.Shape, before.Members[k].Shape, at, seen)...)
			continue
		}
		fmt.Printf("new parameter %s\n", at)
		line := name + "." + mem.name
		// Accept false for a new boolean parameter, on the assumption that it changes nothing.
		if m.Shapes[mem.Shape].Type == "boolean" {
			line += " false"
		}
		lines = append(lines, line)
	}
	return lines
}

// download downloads the newest botocore. Its package contains the models of all services.
func download(service string) (*apiModel, error) {
	dir, err := os.MkdirTemp("", "botocore")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.Command("python3", "-m", "pip", "download", "--no-deps", "--only-binary=:all:", "--dest", dir,
		"botocore").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("pip download botocore: %w: %s", err, out)
	}
	wheels, err := filepath.Glob(filepath.Join(dir, "*.whl"))
	if err != nil || len(wheels) != 1 {
		return nil, fmt.Errorf("pip brought %v: %w", wheels, err)
	}
	z, err := zip.OpenReader(wheels[0])
	if err != nil {
		return nil, err
	}
	defer z.Close()
	versions, err := fs.Glob(z, "botocore/data/"+service+"/*/service-2.json.gz")
	if err != nil || len(versions) == 0 {
		return nil, fmt.Errorf("botocore has no service %q", service)
	}
	f, err := z.Open(slices.Max(versions))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(text)
	if err != nil {
		return nil, err
	}
	m := new(apiModel)
	if err := json.Unmarshal(data, m); err != nil {
		return nil, err
	}
	version, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(wheels[0]), "botocore-"), "-")
	m.Source = "botocore " + version
	if m.Metadata.Protocol == "smithy-rpc-v2-cbor" { // package awsjson serves CBOR with the types of JSON
		m.Metadata.Protocol = "json"
	}
	for name, op := range m.Operations {
		if !m.isREST() { // always POST /
			op.HTTP = route{}
		}
		if op.Input == nil { // every handler takes a request
			op.Input, m.Shapes[name+"Request"] = &ref{Shape: name + "Request"}, &shape{Type: "structure"}
		}
	}
	m.readFilters()
	return m, nil
}

// filterItem matches the filter names in the documentation of a request. They are the items of a list, which can
// contain lists of their values.
var filterItem = regexp.MustCompile(`<ul>|</ul>|<li>\s*<p>\s*<code>([^<]+)</code>`)

// readFilters reads the filter names from the documentation, because the model has them nowhere else. "tag" stands for
// tag:KEY.
func (m *apiModel) readFilters() {
	for _, op := range m.Operations {
		for _, mem := range m.Shapes[op.Input.Shape].Members {
			if mem.Shape != "FilterList" {
				continue
			}
			depth := 0
			for _, found := range filterItem.FindAllStringSubmatch(mem.doc, -1) {
				switch found[0] {
				case "<ul>":
					depth++
					continue
				case "</ul>":
					depth--
					continue
				}
				if depth > 1 {
					continue
				}
				name := strings.TrimSpace(html.UnescapeString(found[1]))
				if strings.HasPrefix(name, "tag:") {
					name = "tag"
				}
				if !slices.Contains(op.Filters, name) {
					op.Filters = append(op.Filters, name)
				}
			}
		}
	}
}

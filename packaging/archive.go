package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path"
	"time"
)

// archive writes one directory that has bin/ and share/, as /usr/local has.
func (r release) archive(w io.Writer) error {
	files, err := r.files()
	if err != nil {
		return err
	}
	t := newTree(w, r.time)
	t.addFiles(r.name(""), files)
	return t.close()
}

// tree writes a compressed tar file. It adds the parents of each entry, and keeps the first error for close.
type tree struct {
	gzip *gzip.Writer
	tar  *tar.Writer
	time time.Time
	has  map[string]bool
	err  error
}

func newTree(w io.Writer, t time.Time) *tree {
	z := gzip.NewWriter(w)
	return &tree{gzip: z, tar: tar.NewWriter(z), time: t, has: map[string]bool{".": true}}
}

func (t *tree) add(h tar.Header, content []byte) {
	t.has[h.Name] = true
	if parent := path.Dir(h.Name); !t.has[parent] {
		// The recursion ends at ".", which newTree marks as present.
		t.add(tar.Header{Typeflag: tar.TypeDir, Name: parent, Mode: 0o755}, nil)
	}
	if h.Typeflag == tar.TypeDir {
		h.Name += "/"
	}
	h.ModTime, h.Size = t.time, int64(len(content))
	if t.err == nil {
		t.err = t.tar.WriteHeader(&h)
	}
	if t.err == nil {
		_, t.err = t.tar.Write(content)
	}
}

func (t *tree) addFiles(prefix string, files []file) {
	for _, f := range files {
		content, err := os.ReadFile(f.source)
		t.err = errors.Join(t.err, err)
		t.add(tar.Header{Name: path.Join(prefix, f.name), Mode: int64(f.mode)}, content)
	}
}

func (t *tree) close() error { return errors.Join(t.err, t.tar.Close(), t.gzip.Close()) }

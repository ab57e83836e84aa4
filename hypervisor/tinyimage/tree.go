package tinyimage

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// tree is the content of a file system, which can be written as an archive or to a disk. Root owns all files, unless
// uid is set.
type tree struct {
	files map[string]file
}

type file struct {
	mode fs.FileMode // type and permissions
	body []byte      // content of a file, or target of a link
	uid  int         // user and group id
}

func newTree() *tree { return &tree{files: map[string]file{}} }

func (t *tree) dir(name string, perm fs.FileMode) {
	for p := name; p != "." && p != "/" && p != ""; p = path.Dir(p) {
		if _, ok := t.files[p]; !ok || p == name {
			mode := fs.ModeDir | 0o755
			if p == name {
				mode = fs.ModeDir | perm
			}
			t.files[p] = file{mode: mode}
		}
	}
}

func (t *tree) add(name string, perm fs.FileMode, body []byte) {
	if d := path.Dir(name); d != "." {
		if _, ok := t.files[d]; !ok {
			t.dir(d, 0o755)
		}
	}
	t.files[name] = file{mode: perm, body: body}
}

func (t *tree) link(name, target string) {
	t.add(name, fs.ModeSymlink|0o777, []byte(target))
}

// copy adds a file of the host. It follows links.
func (t *tree) copy(name, from string, perm fs.FileMode) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	t.add(name, perm, b)
	return nil
}

func (t *tree) names() []string {
	names := make([]string, 0, len(t.files))
	for n := range t.files {
		names = append(names, n)
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(a, b) }) // directories come before their content
	return names
}

// cpio returns the tree as an initial RAM file system, in the format "newc".
func (t *tree) cpio() ([]byte, error) {
	var b bytes.Buffer
	pad := func() {
		for b.Len()%4 != 0 {
			b.WriteByte(0)
		}
	}
	inode := 0
	// The header's fields are inode, mode, uid, gid, links, mtime, size, four device numbers, name size and checksum.
	entry := func(name string, mode uint32, uid int, body []byte) {
		inode++
		fmt.Fprintf(&b, "070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x",
			inode, mode, uid, uid, 1, 0, len(body), 0, 0, 0, 0, len(name)+1, 0)
		b.WriteString(name)
		b.WriteByte(0)
		pad()
		b.Write(body)
		pad()
	}
	for _, n := range t.names() {
		f := t.files[n]
		mode := uint32(f.mode.Perm())
		switch f.mode.Type() {
		case 0:
			mode |= 0o100000
		case fs.ModeDir:
			mode |= 0o040000
		case fs.ModeSymlink:
			mode |= 0o120000
		default:
			return nil, fmt.Errorf("%s: no files of type %s", n, f.mode.Type())
		}
		entry(n, mode, f.uid, f.body)
	}
	entry("TRAILER!!!", 0, 0, nil)
	return b.Bytes(), nil
}

// write writes the tree to a directory of the host. The files belong to the user of the process; see owners.
func (t *tree) write(dir string) error {
	for _, n := range t.names() {
		f, to := t.files[n], filepath.Join(dir, filepath.FromSlash(n))
		var err error
		switch f.mode.Type() {
		case fs.ModeDir:
			if err = os.Mkdir(to, 0o755); err == nil {
				err = os.Chmod(to, f.mode.Perm())
			}
		case fs.ModeSymlink:
			err = os.Symlink(string(f.body), to)
		default:
			if err = os.WriteFile(to, f.body, 0o600); err == nil {
				err = os.Chmod(to, f.mode.Perm())
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// owners returns commands for debugfs that set the owner of each file in a file system image.
func (t *tree) owners() string {
	var b strings.Builder
	for _, n := range t.names() {
		for _, field := range []string{"uid", "gid"} {
			fmt.Fprintf(&b, "set_inode_field \"/%s\" %s %d\n", n, field, t.files[n].uid)
		}
	}
	return b.String()
}

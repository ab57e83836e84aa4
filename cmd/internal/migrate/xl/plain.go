package xl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// readPlain reads a key in the format "fs", which single drives had until October 2022. The object data is a plain
// file, and a key that ends with a slash is an empty directory.
func (d *Deployment) readPlain(bucket, key string) *Object {
	o, root, name := &Object{Key: key}, d.drives[0].root, path.Join(bucket, key)
	size, info, err := d.statPlain(name, strings.HasSuffix(key, "/"))
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			o.Err = fmt.Errorf("%s: %w", d.drives[0].path(name), err)
		}
		return o
	}
	metaName := systemDir + "/buckets/" + name + "/fs.json"
	data, err := readFile(root, metaName)
	if errors.Is(err, fs.ErrNotExist) { // a file that was put into the directory is an object too
		data, err = []byte("{}"), nil
	}
	var e entry
	if err == nil {
		e, err = parsePlain(data, size)
	}
	if err != nil {
		o.Err = fmt.Errorf("%s: %w", d.drives[0].path(metaName), err)
		return o
	}
	e.time = info.ModTime().UnixNano()
	o.Versions = []*Version{{Summary: e.summary(), deployment: d, bucket: bucket, key: key, dir: name, meta: e.meta}}
	o.variants, o.Memory = o.Versions, e.memory()
	return o
}

func (d *Deployment) statPlain(name string, isDir bool) (size int64, info fs.FileInfo, err error) {
	if isDir {
		dir, err := openDir(d.drives[0].root, name)
		if err != nil {
			return 0, nil, err
		}
		defer dir.Close()
		info, err = dir.Stat()
		return 0, info, err
	}
	f, info, err := openFile(d.drives[0].root, name)
	if err != nil {
		return 0, nil, err
	}
	return info.Size(), info, f.Close()
}

// parsePlain parses the fs.json of a file of the given size.
func parsePlain(data []byte, size int64) (entry, error) {
	var doc struct {
		Meta  map[string]string
		Parts []struct {
			Number           int
			Size, ActualSize int64
		}
	}
	if len(data) > 1<<20 || json.Unmarshal(data, &doc) != nil {
		return entry{}, errors.New("damaged")
	}
	e := entry{meta: map[string]string{}}
	for name, value := range doc.Meta {
		e.meta[strings.ToLower(name)] = value
	}
	rest := size
	for _, p := range doc.Parts {
		e.parts, rest = append(e.parts, Part{Number: p.Number, Size: p.ActualSize, stored: p.Size}), rest-p.Size
	}
	if len(e.parts) == 0 {
		actual, _ := strconv.ParseInt(e.meta[internal+"actual-size"], 10, 64) // only compressed objects have this field
		e.parts = []Part{{Number: 1, Size: actual, stored: size}}
	} else if rest != 0 {
		return entry{}, errors.New("the parts do not add up to the size of the file")
	}
	return e, checkParts(e.parts)
}

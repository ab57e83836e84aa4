package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// WriteFile replaces the content of a file. After a crash, the file has either the old or the new content.
func WriteFile(name string, data []byte, mode fs.FileMode) (err error) {
	tmp := name + ".tmp"
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			os.Remove(tmp)
		}
	}()
	// An existing temporary file may have another mode.
	err = errors.Join(f.Chmod(mode), writeAndSync(f, data), f.Close())
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return Rename(tmp, name)
}

// Rename renames a file or directory durably, within its directory.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return syncDir(filepath.Dir(to))
}

func writeAndSync(f *os.File, data []byte) error {
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.Sync()
}

func syncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Server is the content of server.json: the addresses of the running server, for commands that call it.
type Server struct {
	PID      int    `json:"pid"`
	Endpoint string `json:"endpoint"`           // URL of the API
	Admin    string `json:"admin,omitempty"`    // URL of the admin API
	Console  string `json:"console,omitempty"`  // URL of the web console
	CABundle string `json:"caBundle,omitempty"` // file of the certificate authority, if the certificate is self-signed
	Region   string `json:"region"`
}

// WriteServer writes server.json.
func (d *Dir) WriteServer(s Server) error {
	data, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	return d.saveFile("server.json", append(data, '\n'))
}

// RemoveServer removes server.json when the server stops.
func (d *Dir) RemoveServer() error {
	return d.save(func(path string) error { return os.RemoveAll(filepath.Join(path, "server.json")) })
}

// ReadServer reads server.json in the data directory path. It returns fs.ErrNotExist if no server is running.
func ReadServer(path string) (Server, error) {
	var s Server
	data, err := os.ReadFile(filepath.Join(path, "server.json"))
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, fmt.Errorf("%s: server.json: %w", path, err)
	}
	if own := filepath.Join(TLSDir(path), "ca.pem"); s.CABundle != "" && exists(own) {
		s.CABundle, err = filepath.Abs(own) // the disk on which the server was started may have failed
	}
	return s, err
}

// makeDataDir creates a data directory. If the directory exists, it removes the write permission of other users.
func makeDataDir(path string) error {
	err := os.MkdirAll(path, 0o700)
	if err == nil {
		restrictDataDir(path)
	}
	return err
}

// restrictDataDir removes the write permission of other users from a data directory. They could replace files, or
// respond to admin commands while no server runs. If the directory belongs to another user, as may be the case in a
// container, it is not changed.
func restrictDataDir(path string) {
	const others = 0o022
	if fi, err := os.Stat(path); err == nil && fi.Mode().Perm()&others != 0 {
		_ = os.Chmod(path, fi.Mode()&^others)
	}
}

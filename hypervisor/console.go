package hypervisor

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// TailConsole returns the last max bytes of a console log. If the log is shorter, the rest comes from PATH.0, the older
// part that virtlogd has rotated. A log that does not exist counts as empty.
func TailConsole(path string, max int) ([]byte, error) {
	tail, err := tailFile(path, max)
	if err != nil {
		return nil, fmt.Errorf("read console log: %w", err)
	}
	if len(tail) < max {
		older, err := tailFile(path+".0", max-len(tail))
		if err != nil {
			return nil, fmt.Errorf("read console log: %w", err)
		}
		tail = append(older, tail...)
	}
	return tail, nil
}

// SeedConsole stores output as the older part of a console log, which a VM may have open.
func SeedConsole(path string, output []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.WriteFile(path+".0", output, 0o600))
}

// RemoveConsole removes a console log and its rotated parts.
func RemoveConsole(path string) error {
	var errs []error
	for _, p := range []string{path, path + ".0", path + ".1", path + ".2", path + ".3"} {
		if err := os.Remove(p); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func tailFile(path string, max int) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if st.Size() > int64(max) {
		if _, err := f.Seek(-int64(max), io.SeekEnd); err != nil {
			return nil, err
		}
	}
	return io.ReadAll(io.LimitReader(f, int64(max)))
}

package confine

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/hypervisor/acl"
)

// Nobody is the user and the group of the programs that root starts.
const Nobody = 65534

// loan is a temporary grant of access to an open file, so that a confined child can reopen it.
//
// Root lends a file through an entry for the user nobody in the file's access control list. The entry always allows
// writing, so that concurrent loans agree; Landlock keeps an input read-only. Each loan holds a shared flock, and the
// last loan to end removes the entry. If the caller is killed, the entry stays until the file is lent again. Other
// processes of the user nobody cannot use the entry unless they can traverse the file's directory.
//
// On a file system without access control lists, the child process joins the group of the file instead.
type loan struct {
	file   *os.File
	groups []int // supplementary groups that the child process needs
}

func lend(path string) (*loan, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	l := &loan{file: f}
	if err := l.begin(); err != nil {
		return nil, errors.Join(fmt.Errorf("lend %s to the user nobody: %w", path, err), f.Close())
	}
	return l, nil
}

func (l *loan) begin() error {
	info, err := l.file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() { // a Landlock rule for a directory would cover everything below the directory
		return errors.New("not a regular file")
	}
	if os.Geteuid() != 0 {
		return nil
	}
	fd := int(l.file.Fd())
	if err := unix.Flock(fd, unix.LOCK_SH); err != nil {
		return os.NewSyscallError("flock", err)
	}
	if _, err := acl.Grant(procPath(fd), Nobody, acl.Read|acl.Write); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	l.groups = []int{int(info.Sys().(*syscall.Stat_t).Gid)}
	return l.file.Chmod(info.Mode() | 0o060)
}

func (l *loan) end() error {
	defer l.file.Close()
	fd := int(l.file.Fd())
	if os.Geteuid() != 0 || unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB) != nil { // another loan of the file continues
		return nil
	}
	// Without groups, access was granted by an ACL entry rather than by the file's mode.
	if l.groups == nil {
		return acl.Revoke(procPath(fd), Nobody)
	}
	info, err := l.file.Stat()
	if err != nil {
		return err
	}
	if l.groups[0] != os.Getegid() { // the file was given to that group on purpose, so that its members can read it
		return l.file.Chmod(info.Mode() &^ 0o020)
	}
	return l.file.Chmod(info.Mode() &^ 0o060)
}

// Package acl edits the POSIX access control lists of files, as setfacl does.
//
// # Guarantees
//
// Grant, GrantGroup and Revoke change the effective permissions of the named user or group and of nobody else. On a
// regular file they may be called concurrently, also by several processes.
//
// # Dependencies
//
// A file system with access control lists. Other file systems give an error that wraps [errors.ErrUnsupported].
//
// # Out of scope
//
// Who the users are, and what the files hold.
package acl

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// Perm is a set of permissions.
type Perm uint16

// The permissions.
const (
	Execute Perm = 1 << iota
	Write
	Read
)

const (
	attribute = "system.posix_acl_access"
	version   = 2
	noID      = 0xffffffff
)

// The tags of entries, in the order that the kernel requires.
const (
	tagOwner       = 0x01
	tagUser        = 0x02
	tagOwningGroup = 0x04
	tagGroup       = 0x08
	tagMask        = 0x10
	tagOther       = 0x20
)

type entry struct {
	tag  uint16
	perm Perm
	id   uint32
}

// masked reports whether the ACL mask limits the entry.
func (e entry) masked() bool { return e.tag == tagUser || e.tag == tagOwningGroup || e.tag == tagGroup }

// Grant adds permissions for a user to a file. It reports whether the user lacked any of them.
func Grant(path string, uid uint32, perm Perm) (changed bool, err error) {
	return grant(path, tagUser, uid, perm)
}

// GrantGroup is like Grant, for a group.
func GrantGroup(path string, gid uint32, perm Perm) (changed bool, err error) {
	return grant(path, tagGroup, gid, perm)
}

func grant(path string, tag uint16, id uint32, perm Perm) (changed bool, err error) {
	defer lock(path)()
	list, err := read(path)
	if err != nil {
		return false, err
	}
	switch i := slices.IndexFunc(list, func(e entry) bool { return e.tag == tag && e.id == id }); {
	case i < 0:
		list = append(list, entry{tag, perm, id})
	case list[i].perm&perm == perm:
		return false, nil
	default:
		list[i].perm |= perm
	}
	return true, write(path, list)
}

// Revoke removes the entry of a user from a file.
func Revoke(path string, uid uint32) error {
	defer lock(path)()
	list, err := read(path)
	if err != nil {
		return err
	}
	return write(path, slices.DeleteFunc(list, func(e entry) bool { return e.tag == tagUser && e.id == uid }))
}

// HasGroup reports whether a file's ACL has an entry for a group.
func HasGroup(path string, gid uint32) (bool, error) {
	list, err := read(path)
	return slices.ContainsFunc(list, func(e entry) bool { return e.tag == tagGroup && e.id == gid }), err
}

// RevokeGroup is like Revoke, for a group.
func RevokeGroup(path string, gid uint32) error {
	defer lock(path)()
	list, err := read(path)
	if err != nil {
		return err
	}
	return write(path, slices.DeleteFunc(list, func(e entry) bool { return e.tag == tagGroup && e.id == gid }))
}

// Replace lets the owner of a file read and write it, gives a user the permissions, and gives all others none.
func Replace(path string, uid uint32, perm Perm) error {
	return write(path, []entry{
		{tagOwner, Read | Write, noID}, {tagUser, perm, uid}, {tagOwningGroup, 0, noID}, {tagOther, 0, noID},
	})
}

// lock keeps other callers from changing the ACL of a regular file until unlock is called. It locks the file's
// directory, because the users of the file lock the file itself. A directory that cannot be opened is not locked.
func lock(path string) (unlock func()) {
	real, err := filepath.EvalSymlinks(path)
	if info, statErr := os.Stat(path); err != nil || statErr != nil || !info.Mode().IsRegular() {
		return func() {}
	}
	dir, err := os.Open(filepath.Dir(real))
	if err != nil {
		return func() {}
	}
	for errors.Is(unix.Flock(int(dir.Fd()), unix.LOCK_EX), unix.EINTR) {
	}
	return func() {
		_ = unix.Flock(int(dir.Fd()), unix.LOCK_UN) // a child process may have the descriptor for a moment
		_ = dir.Close()
	}
}

// read returns a file's effective ACL: the mask is applied to the entries and then omitted. A file without an ACL
// yields the entries for its mode.
func read(path string) ([]entry, error) {
	b := make([]byte, 64<<10)
	n, err := unix.Getxattr(path, attribute, b)
	if errors.Is(err, unix.ENODATA) {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		mode := Perm(info.Mode().Perm())
		return []entry{
			{tagOwner, mode >> 6, noID}, {tagOwningGroup, mode >> 3 & 7, noID}, {tagOther, mode & 7, noID},
		}, nil
	}
	if err != nil {
		return nil, os.NewSyscallError("getxattr", err)
	}
	le := binary.LittleEndian
	// The attribute is a 4-byte version followed by 8-byte entries.
	if n%8 != 4 || le.Uint32(b) != version {
		return nil, fmt.Errorf("the access control list of %s does not have version %d", path, version)
	}
	var list []entry
	mask := Read | Write | Execute
	for raw := range slices.Chunk(b[4:n], 8) {
		if e := (entry{le.Uint16(raw), Perm(le.Uint16(raw[2:])), le.Uint32(raw[4:])}); e.tag == tagMask {
			mask = e.perm
		} else {
			list = append(list, e)
		}
	}
	for i, e := range list {
		if e.masked() {
			list[i].perm &= mask
		}
	}
	return list, nil
}

// write stores an ACL, with a mask that limits no entry. The kernel stores an ACL without named entries as the mode.
func write(path string, list []entry) error {
	// named records whether any entry is for a specific user or group, which requires a mask.
	mask, named := Perm(0), false
	for _, e := range list {
		if e.masked() {
			mask, named = mask|e.perm, named || e.tag != tagOwningGroup
		}
	}
	if named {
		list = append(list, entry{tagMask, mask, noID})
	}
	slices.SortFunc(list, func(a, b entry) int { return cmp.Or(cmp.Compare(a.tag, b.tag), cmp.Compare(a.id, b.id)) })
	le := binary.LittleEndian
	b := le.AppendUint32(nil, version)
	for _, e := range list {
		b = le.AppendUint32(le.AppendUint16(le.AppendUint16(b, e.tag), uint16(e.perm)), e.id)
	}
	return os.NewSyscallError("setxattr", unix.Setxattr(path, attribute, b, 0))
}

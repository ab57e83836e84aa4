//go:build linux

package nft

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Flags are the flags of a table in the kernel.
type Flags uint32

const (
	// flagOwner lets only the socket that set the flag change the table, and makes "nft flush ruleset" skip the table.
	flagOwner Flags = 0x2
	// flagPersist keeps the table when that socket closes. Any program may then change, delete or adopt the table.
	flagPersist Flags = 0x4
	// Owned protects a table from other programs while this process runs. It needs Linux 6.9.
	Owned = flagOwner | flagPersist
)

// NewOfHost returns a Table in the process's namespace. ApplyOutside gives the table the flags, unless the kernel does
// not know them. NewOfHost changes nothing.
func NewOfHost(name string, flags Flags) *Table {
	// Namespace descriptor 0 means the process's own.
	t := New(name, 0)
	t.mu.flags = flags
	return t
}

// CanOwn reports whether the kernel knows the flags Owned. It changes nothing.
func CanOwn() (bool, error) {
	t := NewOfHost("aureole", Owned)
	defer t.Close()
	return t.supportsFlags()
}

// supportsFlags reports whether the kernel supports the table's flags, by trying them in a transaction that is not
// committed.
func (t *Table) supportsFlags() (bool, error) {
	err := t.exchange(false, tableMessage(unix.NFT_MSG_NEWTABLE, inet, t.name+"_trial", t.mu.flags))
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINVAL) {
		return false, nil
	}
	return err == nil, err
}

// applyOwned is applyWhole for a table that may have flags.
func (t *Table) applyOwned(u desiredObjects) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.claim()
	if errors.Is(err, unix.EOPNOTSUPP) {
		// An older version has made the table, and the kernel cannot add flags to an existing table. While the table is
		// replaced, a temporary copy keeps the rules in effect.
		interim := NewOfHost(t.name+"_interim", flagOwner)
		defer interim.Close()
		if err = interim.applyWhole(u); err == nil {
			// Discard the cached content, so that it is read from the kernel again.
			t.mu.kernel = nil
			err = t.exchange(true, append(t.deletion(), t.creation()...)...)
		}
	}
	if err != nil {
		return fmt.Errorf("take the table %s: %w", t.name, err)
	}
	return t.replaceContent(u)
}

// claim creates the table with its flags, or adopts the table of a socket that has closed.
func (t *Table) claim() error {
	if t.mu.flags == 0 || t.mu.claimed {
		return nil
	}
	if known, err := t.supportsFlags(); err != nil {
		return err
	} else if !known {
		t.mu.flags = 0
		return nil
	}
	err := t.exchange(true, t.creation()...)
	t.mu.claimed = err == nil
	return err
}

func (t *Table) creation() (all []netlink.Message) {
	for _, family := range []nftables.TableFamily{inet, arp} {
		all = append(all, tableMessage(unix.NFT_MSG_NEWTABLE, family, t.name, t.mu.flags))
	}
	return all
}

// deletion returns the requests that delete the inet and arp tables. It adds each table before deleting it, so that a
// missing table is not an error.
func (t *Table) deletion() (all []netlink.Message) {
	for _, family := range []nftables.TableFamily{inet, arp} {
		all = append(all, tableMessage(unix.NFT_MSG_NEWTABLE, family, t.name, 0),
			tableMessage(unix.NFT_MSG_DELTABLE, family, t.name, 0))
	}
	return all
}

// tableMessage returns a request about a table. Without flags, the table keeps those that it has. The library cannot
// make such requests: it always asks for the flags 0, which the kernel refuses for an owned table.
func tableMessage(kind int, family nftables.TableFamily, name string, flags Flags) netlink.Message {
	e := netlink.NewAttributeEncoder()
	e.ByteOrder = binary.BigEndian
	e.String(unix.NFTA_TABLE_NAME, name)
	if flags != 0 {
		e.Uint32(unix.NFTA_TABLE_FLAGS, uint32(flags))
	}
	attrs, _ := e.Encode() // fails only for a name of 64 KiB
	return netlink.Message{
		Header: netlink.Header{
			Type:  netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | kind),
			Flags: netlink.Request | netlink.Acknowledge,
		},
		Data: append([]byte{byte(family), unix.NFNETLINK_V0, 0, 0}, attrs...),
	}
}

// exchange sends requests as one transaction. Unless commit is true, the kernel only checks them.
func (t *Table) exchange(commit bool, requests ...netlink.Message) error {
	if _, err := t.dial(); err != nil {
		return err
	}
	limit := func(kind netlink.HeaderType) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request},
			Data: []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}}
	}
	all := append([]netlink.Message{limit(unix.NFNL_MSG_BATCH_BEGIN)}, requests...)
	// The kernel rolls back a batch that has no end marker.
	if commit {
		all = append(all, limit(unix.NFNL_MSG_BATCH_END))
	}
	_, err := t.mu.socket.SendMessages(all)
	for n := 0; n < len(requests) && err == nil; n++ {
		_, err = t.mu.socket.Receive()
	}
	if err != nil {
		t.closeConn()
	}
	return err
}

//go:build linux

package nft

import (
	"context"
	"errors"
	"fmt"

	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
)

// Events is a subscription to the nftables transactions that any program commits in the process's namespace.
type Events struct{ conn *socket.Conn }

// Subscribe starts to collect events. The caller closes the result.
func Subscribe() (*Events, error) {
	conn, err := socket.Socket(unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_NETFILTER, "nftables", nil)
	if err == nil {
		err = conn.Bind(&unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
		if err != nil {
			_ = conn.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("events of nftables: %w", err)
	}
	return &Events{conn}, nil
}

// Wait blocks until a transaction has been committed since its last call. One transaction may wake several calls.
func (e *Events) Wait(ctx context.Context) error {
	var discard [1]byte // the kernel drops the rest of a message
	// ENOBUFS means that there were more events than the socket holds.
	if _, err := e.conn.ReadContext(ctx, discard[:]); err != nil && !errors.Is(err, unix.ENOBUFS) {
		return fmt.Errorf("events of nftables: %w", err)
	}
	raw, err := e.conn.SyscallConn()
	if err != nil {
		return err
	}
	// Drain the queued events, so that a burst causes few wakeups.
	return raw.Control(func(fd uintptr) {
		for range 1 << 12 { // the socket does not block
			if _, err := unix.Read(int(fd), discard[:]); err != nil {
				return
			}
		}
	})
}

// Close ends the subscription.
func (e *Events) Close() error { return e.conn.Close() }

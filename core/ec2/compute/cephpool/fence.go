package cephpool

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/hypervisor/ceph"
)

// Fencing
//
// A lost host may still have an emulator or a tool that can write to an image: at once, or when the host wakes up in a
// month. The host lease stops guests, but not the requests that they have already made. So each host has its own Ceph
// user for an image, and a takeover has these steps:
//
//  1. Commit that the image is being fenced. From then on no key is issued, and no client can be registered.
//  2. Remove the users, so that the lost host cannot connect again.
//  3. Blocklist the clients that are connected: the registered ones, the watchers, and the owner of the lock.
//  4. Commit the end. The new host can then get a new user.
//
// It would be simpler to ask only Ceph for the clients. But Ceph forgets a silent watcher after 30 seconds, and only a
// client that has written has the lock. So a host registers its emulator before the guest runs. Blocklisting the host's
// whole IP address would also hit its OSDs, and the guests that were not taken over.
//
// A client is blocklisted only after its address was committed between steps 1 and 4. So a slow node that repeats the
// steps cannot hit the new writer.

// user is a host's Ceph user for an image.
type user struct {
	Name    string   `json:"name"`
	Created bool     `json:"created,omitempty"`
	Clients []string `json:"clients,omitempty"` // the registered addresses, oldest first
}

// maxClients limits the clients of an image. A Multi-Attach volume has up to 16.
const maxClients = 64

// register records the clients that have the image open.
func (t *task) register(ctx context.Context, host string) error {
	u := t.Users[host]
	if u == nil || t.Takeovers != t.volume.Takeovers {
		return errors.New("the host's clients of the RBD image were fenced")
	}
	watchers, err := t.pool.client.Watchers(ctx, t.Image)
	if err != nil {
		return err
	}
	if len(watchers) == 0 || len(watchers) > maxClients {
		return fmt.Errorf("the RBD image %s has %d watchers", t.Image, len(watchers))
	}
	u.Clients = union(u.Clients, watchers)
	u.Clients = u.Clients[max(0, len(u.Clients)-maxClients):]
	return t.save(ctx)
}

// union returns a list with the elements of both, which ends with those of b.
func union(a, b []string) []string {
	return append(slices.DeleteFunc(a, func(s string) bool { return slices.Contains(b, s) }), b...)
}

func (t *task) retire(host string) {
	t.Retired = append(t.Retired, t.Users[host].Name)
	delete(t.Users, host)
}

// removeRetired saves the record first, so that no key is issued for a user that is being removed.
func (t *task) removeRetired(ctx context.Context) error {
	if err := t.save(ctx); err != nil {
		return err
	}
	for _, name := range t.Retired {
		if err := t.pool.client.RemoveUser(ctx, name); err != nil {
			return err
		}
	}
	t.Retired = nil
	return nil
}

func (t *task) fenceIfDue(ctx context.Context) error {
	if !t.Fencing && t.Takeovers == t.volume.Takeovers {
		return nil
	}
	t.Takeovers = t.volume.Takeovers
	return t.fence(ctx)
}

// fence shuts out all users and clients of the image.
func (t *task) fence(ctx context.Context) error {
	t.Fencing = true
	for host, u := range t.Users {
		t.ToBlocklist = union(t.ToBlocklist, u.Clients)
		t.retire(host)
	}
	if err := t.removeRetired(ctx); err != nil {
		return err
	}
	// A user of the image can make this fail, but must not thereby keep the registered clients off the blocklist.
	clients, locks, unlisted := t.connected(ctx)
	t.ToBlocklist = union(t.ToBlocklist, clients)
	if err := t.save(ctx); err != nil {
		return err
	}
	if err := errors.Join(unlisted, t.pool.client.Blocklist(ctx, t.ToBlocklist)); err != nil {
		return err
	}
	for _, l := range locks {
		if err := t.pool.client.BreakLock(ctx, t.Image, l); err != nil {
			return err
		}
	}
	if len(t.ToBlocklist) > 0 {
		t.service.cfg.Logger.Info("blocklisted the clients of an RBD image", "image", t.Image, "clients", t.ToBlocklist)
	}
	t.Fencing, t.ToBlocklist = false, nil
	return t.save(ctx)
}

// connected returns the clients that Ceph knows of. An image that is not this region's has none to fence.
func (t *task) connected(ctx context.Context) (clients []string, locks []ceph.Lock, err error) {
	if t.ID == "" {
		return nil, nil, nil
	}
	if err := t.verify(ctx, t.pool); isGone(err) {
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, err
	}
	if clients, err = t.pool.client.Watchers(ctx, t.Image); err != nil {
		return nil, nil, err
	}
	if locks, err = t.pool.client.Locks(ctx, t.Image); err != nil {
		return nil, nil, err
	}
	for _, l := range locks {
		clients = union(clients, []string{l.Address})
	}
	// A user of the image can forge a lock.
	if len(clients) > maxClients || slices.ContainsFunc(clients, func(a string) bool { return !ceph.IsClient(a) }) {
		return nil, nil, fmt.Errorf("cannot fence %s: it has over %d clients, or one with an unusual address; see "+
			"rbd status and rbd lock ls", t.Image, maxClients)
	}
	return clients, locks, nil
}

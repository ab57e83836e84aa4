package ceph

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
)

var (
	validName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`)
	// With a separate data pool, the prefix has the number of the image's pool.
	dataPrefix = regexp.MustCompile(`^rbd_data(\.[0-9]{1,10})?$`)
	// A client has the port 0 and a nonce. On the blocklist, the nonce 0 would stand for all daemons and clients of a
	// machine.
	clientAddress = regexp.MustCompile(`^([0-9.]+|\[[0-9a-f:.]+\]):0/[1-9][0-9]*$`)
)

// ValidName reports whether the name of a pool, an image, a snapshot or a user is safe in commands and capabilities.
func ValidName(name string) bool { return validName.MatchString(name) }

// IsClient reports whether an address is that of a single client.
func IsClient(address string) bool { return clientAddress.MatchString(address) }

// NewKey encodes an AES key as CephX does: the type, a creation time, the length and the key.
func NewKey(secret [16]byte) hypervisor.Key {
	return hypervisor.Key(base64.StdEncoding.EncodeToString(append([]byte{0: 1, 10: 16, 11: 0}, secret[:]...)))
}

// maxAncestors limits the chain of a clone's parents.
const maxAncestors = 16

// Capabilities returns the OSD capabilities to write one image and to read its ancestors. They name the image's
// objects, because libvirt 9 cannot open an image in an RBD namespace. Call Capabilities before anyone else can
// write to the image, whose header says what the ancestors are.
func (c *Client) Capabilities(ctx context.Context, image string, info Image) (string, error) {
	var caps []string
	valid := true
	allow := func(access, pool, prefix string) {
		valid = valid && ValidName(pool) && ValidName(prefix)
		grant := fmt.Sprintf("allow %s pool=%s object_prefix %s", access, pool, prefix)
		if !slices.Contains(caps, grant) {
			caps = append(caps, grant)
		}
	}
	const read = "r class-read"
	allow(read, c.Pool, "rbd_id."+image)
	allow("class rbd mirror_image_get", c.Pool, "rbd_mirroring")
	access, pool := "rwx", c.Pool
	for range maxAncestors {
		allow(access, pool, "rbd_header."+info.ID)
		allow(access, pool, "rbd_object_map."+info.ID)
		allow(access, cmp.Or(info.DataPool, pool), info.DataPrefix+".")
		allow("class rbd metadata_list", pool, "rbd_info")
		parent := info.Parent
		if !valid || !info.Is(info.ID) || parent != nil && parent.Namespace != "" {
			break
		}
		if parent == nil {
			return strings.Join(caps, ", "), nil
		}
		access, pool, info = read, parent.Pool, Image{}
		allow("class rbd dir_get_name", pool, "rbd_directory")
		allow("class rbd trash_get", pool, "rbd_trash")
		if err := c.query(ctx, &info, "rbd", "info", "--pool="+pool, "--image-id="+parent.ID); err != nil {
			return "", err
		}
	}
	return "", fmt.Errorf("%s has an ancestor in a namespace or with an unusual name, or %d ancestors; flatten it",
		c.spec(image), maxAncestors)
}

// Is reports whether the image has an ID, and its data objects are its own. A user of the image could make the header
// name the objects of another image, which Remove would then delete.
func (i *Image) Is(id string) bool {
	start, ok := strings.CutSuffix(i.DataPrefix, "."+id)
	return id != "" && i.ID == id && ok && dataPrefix.MatchString(start)
}

// AddUser creates or replaces a user. Of the monitors the user gets only the cluster maps. The usual "profile rbd"
// would let it blocklist any other client.
func (c *Client) AddUser(ctx context.Context, user string, key hypervisor.Key, osdCaps string) error {
	keyring := fmt.Sprintf("[client.%s]\nkey = %s\ncaps mon = %q\ncaps osd = %q\n",
		user, string(key), "allow service mon r, allow service osd r", osdCaps)
	return c.run(ctx, command{
		args: []string{"ceph", "auth", "import", "-i", "-"}, limit: shortCall, stdin: strings.NewReader(keyring),
	})
}

// RemoveUser removes a user if it exists. Clients that are connected already continue to work.
func (c *Client) RemoveUser(ctx context.Context, user string) error {
	return c.do(ctx, "ceph", "auth", "rm", "client."+user)
}

// Lock is the exclusive lock of an image. It names the last writer, even if that has long been silent. It is no fence,
// because clients hand it to each other on request.
type Lock struct{ ID, Locker, Address string }

// Locks returns the locks of an image.
func (c *Client) Locks(ctx context.Context, image string) (locks []Lock, err error) {
	err = c.query(ctx, &locks, "rbd", "lock", "ls", c.spec(image))
	return locks, err
}

// BreakLock removes a lock if its owner still has it.
func (c *Client) BreakLock(ctx context.Context, image string, l Lock) error {
	return ignoreNotFound(c.do(ctx, "rbd", "lock", "rm", "--", c.spec(image), l.ID, l.Locker))
}

// Watchers returns the addresses of the clients that have an image open. Ceph omits those that have been silent for 30
// seconds, although they can write again later.
func (c *Client) Watchers(ctx context.Context, image string) (addresses []string, _ error) {
	var status struct{ Watchers []struct{ Address string } }
	err := c.query(ctx, &status, "rbd", "status", c.spec(image))
	for _, w := range status.Watchers {
		addresses = append(addresses, w.Address)
	}
	return addresses, err
}

// blocklistTime is longer than any process lives. After Ceph's default of an hour, a suspended client writes again.
const blocklistTime = 10 * 365 * 24 * time.Hour

// Blocklist makes Ceph reject all further requests of the clients with these addresses, and verifies that it does.
func (c *Client) Blocklist(ctx context.Context, addresses []string) error {
	if len(addresses) == 0 {
		return nil
	}
	for added := false; ; added = true {
		var list []struct{ Addr, Until string }
		if err := c.query(ctx, &list, "ceph", "osd", "blocklist", "ls"); err != nil {
			return err
		}
		until := map[string]string{} // in ISO 8601, which sorts by time
		for _, entry := range list {
			until[entry.Addr] = entry.Until
		}
		enough := time.Now().Add(blocklistTime / 2).Format(time.DateOnly)
		missing := slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return until[a] > enough })
		if len(missing) == 0 {
			return nil
		}
		if added {
			return fmt.Errorf("the blocklist lacks %s after it was added", missing[0])
		}
		for _, address := range missing {
			if err := c.addToBlocklist(ctx, address, until[address] != ""); err != nil {
				return err
			}
		}
	}
}

func (c *Client) addToBlocklist(ctx context.Context, address string, listed bool) error {
	if !IsClient(address) {
		return fmt.Errorf("%.64q is not the address of a single client", address)
	}
	if listed { // adding an entry again would not extend it
		if err := c.do(ctx, "ceph", "osd", "blocklist", "rm", address); err != nil {
			return err
		}
	}
	return c.do(ctx, "ceph", "osd", "blocklist", "add", address, fmt.Sprint(int64(blocklistTime.Seconds())))
}

// TryCapabilities returns an error unless the client may write to the pool, manage users and use the blocklist. name
// must be unused, as an object and as a user.
func (c *Client) TryCapabilities(ctx context.Context, name string) error {
	var secret [16]byte
	rand.Read(secret[:])
	for _, step := range []func() error{
		func() error { return c.WriteObject(ctx, name, "") },
		func() error { return c.RemoveObject(ctx, name) },
		func() error { return c.do(ctx, "ceph", "osd", "blocklist", "rm", "192.0.2.1:0/1") },
		func() error {
			return c.AddUser(ctx, name, NewKey(secret), "allow r pool="+c.Pool+" object_prefix "+name)
		},
		func() error { return c.RemoveUser(ctx, name) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

package swift

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
)

const (
	nullVersion  = "null"
	markerType   = "application/x-deleted"
	maxName      = 1024
	maxVersions  = 50_000 // per key
	manyVersions = 1000   // keys with more versions are loaded one at a time
	inspectors   = 16     // keys whose headers are read at once
)

var errTooManyVersions = fmt.Errorf("more than %d versions", maxVersions)

// container is a container whose settings have been read.
type container struct {
	*client
	run       *migrate.Run
	name      string
	versioned bool   // uses Swift's native versioning
	archive   string // with legacy versioning, the container that holds the older versions
	documents map[string][]byte
	publicACL string // X-Container-Read, if that has become a policy

	mu       sync.Mutex
	expiries map[string]bool // days on which objects expire
}

// stored is a version and its location in Swift.
type stored struct {
	migrate.Version
	at resource
}

// List implements migrate.Source. Listings name expired objects, and give symlinks and dynamic large objects the size
// 0. So List reads the headers of every version.
func (s *Source) List(parent context.Context, _ migrate.Bucket, emit func(migrate.Key) error) error {
	// The preceding call of Settings has stored this bucket's container.
	c := s.current.Load()
	group, ctx := errgroup.WithContext(parent)
	group.SetLimit(inspectors)
	var large sync.Mutex
	inspect := func(key string, listed []stored) {
		release := func() {}
		// To bound memory, a key takes the lock once it exceeds manyVersions, and holds it until it is emitted.
		grown := sync.OnceFunc(func() { large.Lock(); release = large.Unlock })
		if len(listed) > manyVersions {
			grown()
		}
		group.Go(func() error {
			versions, err := c.versions(ctx, key, listed, grown)
			defer release()
			return emit(migrate.Key{Name: key, Versions: versions, Err: err})
		})
	}
	err := c.listKeys(ctx, inspect)
	last := ""
	if err == nil && c.archive != "" { // keys that have only older versions
		err = c.listArchive(ctx, "", func(key string, _ stored) error {
			if key != last {
				inspect(key, nil)
			}
			last = key
			return nil
		})
	}
	if err = cmp.Or(group.Wait(), err); err == nil {
		c.setLifecycle()
	}
	return err
}

func (c *container) listKeys(ctx context.Context, visit func(key string, listed []stored)) error {
	var key string
	var listed []stored
	err := c.list(ctx, c.name, "", c.versioned, func(it item) error {
		if it.Name != key {
			if listed != nil {
				visit(key, listed)
			}
			key, listed = it.Name, nil
		}
		modified, _ := time.Parse("2006-01-02T15:04:05", strings.TrimSuffix(it.Modified, "Z")) // zero is reported later
		if len(listed) <= maxVersions {
			listed = append(listed, stored{migrate.Version{
				ID: it.Version, Modified: modified,
				Marker: c.versioned && strings.HasPrefix(it.ContentType, markerType),
			}, resource{c.name, key, it.Version}})
		}
		return nil
	})
	if err == nil && listed != nil {
		visit(key, listed)
	}
	return err
}

// versions returns the versions of a key, newest first. listed is nil for a key that was found in the archive. grown is
// called when the archive has more than manyVersions.
func (c *container) versions(
	ctx context.Context, key string, listed []stored, grown func(),
) (all []migrate.Version, err error) {
	if len(key) > maxName {
		return nil, fmt.Errorf("the name has more than %d bytes", maxName)
	}
	var current string
	if c.versioned || c.archive != "" {
		if current, err = c.currentID(ctx, key); err != nil {
			return nil, err
		}
	}
	if c.archive != "" {
		if (current == "") != (listed == nil) { // List's other pass (container or archive) handles this key
			return nil, nil
		}
		listed, err = c.archived(ctx, key, current, grown)
	}
	switch {
	case err != nil:
		return nil, err
	case len(listed) > maxVersions:
		return nil, errTooManyVersions
	case current != "" && !slices.ContainsFunc(listed, func(v stored) bool { return v.ID == current }):
		return nil, migrate.ErrChanged
	}
	for i, v := range listed {
		switch failure := c.inspect(ctx, &v, i == 0); {
		case failure == nil:
			all = append(all, v.Version)
		case errors.Is(failure, errNotFound):
			c.run.Note("object", c.name+"/"+key, "left out: still listed, but expired or deleted")
		default:
			err = cmp.Or(err, failure)
		}
	}
	if len(all) > 0 && err == nil && (c.versioned || c.archive != "") {
		all = c.makeCurrent(key, all, current)
	}
	return all, err
}

// makeCurrent adds a null version unless the newest version is what Swift serves. In Swift, any version or none can be
// the current version.
func (c *container) makeCurrent(key string, all []migrate.Version, current string) []migrate.Version {
	i := slices.IndexFunc(all, func(v migrate.Version) bool { return v.ID == current })
	if i == 0 || i < 0 && all[0].Marker {
		return all
	}
	top, note := migrate.Version{Marker: true}, "has a delete marker as its null version, because no version is current"
	if i > 0 {
		top, note = all[i], "has a copy of "+current+" as its null version, because that older version is current"
	}
	top.ID, top.Modified = nullVersion, all[0].Modified
	c.run.Note("object", c.name+"/"+key, note)
	return slices.Insert(all, 0, top)
}

// headLink is like head, but does not follow a symlink.
func (c *container) headLink(ctx context.Context, r resource) (http.Header, error) {
	resp, err := c.do(ctx, http.MethodHead, r, url.Values{"symlink": {"get"}})
	if err != nil {
		return nil, err
	}
	return resp.Header, resp.Body.Close()
}

// currentID returns the ID of the version that Swift serves for a key, or "" if Swift serves none.
func (c *container) currentID(ctx context.Context, key string) (string, error) {
	h, err := c.headLink(ctx, resource{container: c.name, object: key})
	switch {
	case errors.Is(err, errNotFound):
		return "", nil
	case c.versioned:
		return cmp.Or(h.Get("X-Object-Version-Id"), nullVersion), err
	}
	return cmp.Or(h.Get("X-Timestamp"), nullVersion), err // the archive will name the version by that time
}

// archived returns the versions of a key in a container that has an archive, newest first.
func (c *container) archived(ctx context.Context, key, current string, grown func()) (all []stored, err error) {
	err = c.listArchive(ctx, archivePrefix(key), func(of string, v stored) error {
		if of == key && v.ID != current {
			all = append(all, v)
		}
		if len(all) > manyVersions {
			grown()
		}
		if len(all) > maxVersions {
			return errTooManyVersions
		}
		return nil
	})
	if current != "" {
		all = append(all, stored{migrate.Version{ID: current, Modified: parseTime(current)}, resource{c.name, key, ""}})
	}
	slices.Reverse(all)
	return all, err
}

func (c *container) listArchive(ctx context.Context, prefix string, visit func(key string, v stored) error) error {
	err := c.list(ctx, c.archive, prefix, false, func(it item) error {
		key, id, ok := parseArchived(it.Name)
		if !ok { // is copied with the archive's own bucket
			return nil
		}
		return visit(key, stored{
			migrate.Version{ID: id, Modified: parseTime(id), Marker: strings.HasPrefix(it.ContentType, markerType)},
			resource{container: c.archive, object: it.Name},
		})
	})
	if errors.Is(err, errNotFound) {
		return nil
	}
	return err
}

func archivePrefix(key string) string { return fmt.Sprintf("%03x%s/", len(key), key) }

// parseArchived parses the name of an object in an archive: the key's length, the key, a slash and the time.
func parseArchived(name string) (key, id string, ok bool) {
	const digits = 3
	slash := strings.LastIndexByte(name, '/')
	if slash <= digits {
		return "", "", false
	}
	key, id = name[digits:slash], name[slash+1:]
	return key, id, archivePrefix(key)+id == name && !parseTime(id).IsZero()
}

// parseTime parses a time such as 1700000000.12345, and returns the zero time for anything else.
func parseTime(text string) time.Time {
	text, _, _ = strings.Cut(text, "_")
	ticks, err := strconv.ParseInt(strings.Replace(text, ".", "", 1), 10, 64)
	if err != nil || len(text) != 16 || text[10] != '.' {
		return time.Time{}
	}
	// The fraction has five digits, so a tick is 10 microseconds.
	return time.UnixMicro(10 * ticks)
}

// Exists implements migrate.Prober. Swift's listings can lag behind its objects.
func (s *Source) Exists(ctx context.Context, _ migrate.Bucket, key, id string) (bool, error) {
	c := s.current.Load()
	at := resource{container: c.name, object: key}
	switch {
	case c.versioned:
		at.version = id
	case c.archive != "":
		if current, err := c.currentID(ctx, key); err != nil || current == id {
			return err == nil, err
		}
		at = resource{container: c.archive, object: archivePrefix(key) + id}
	case id != nullVersion:
		return false, nil
	}
	_, err := c.head(ctx, at)
	if errors.Is(err, errNotFound) {
		return false, nil
	}
	return err == nil, err
}

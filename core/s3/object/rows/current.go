package rows

import (
	"bytes"
	"errors"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// The current version of a key is in one of two rows, never in both. A delete marker is in FamMarker, so that a listing
// of objects does not step over it. Everything else is in FamObject, and so are the delete markers that older builds
// have written. Code that needs delete markers reads current versions through this file.

// MarkerKey returns the key of the row for a current version that is a delete marker.
func MarkerKey(b BucketID, key string) []byte { return inMarkers(ObjectKey(b, key)) }

// inMarkers returns the position in FamMarker that corresponds to one in FamObject, or to the end of that family.
func inMarkers(row []byte) []byte { return append([]byte{row[0] - FamObject + FamMarker}, row[1:]...) }

// GetCurrent returns the current version of a key and its row. The error is kv.ErrNotFound if the key has no version.
func GetCurrent(view kv.View, b BucketID, key string) (v kv.Value, row []byte, err error) {
	row = ObjectKey(b, key)
	if v, err = view.Get(row); errors.Is(err, kv.ErrNotFound) {
		row = inMarkers(row)
		v, err = view.Get(row)
	}
	return v, row, err
}

// Iterator is a kv.Iterator that only moves forward: First or SeekGE position it, and a later SeekGE must be for a key
// after the current one.
type Iterator interface {
	First() bool
	Next() bool
	SeekGE(key []byte) bool
	Key() []byte
	Value() []byte
	Close() error
}

// Scan is like view.Scan for bounds within one family. For FamObject it includes all current delete markers, and shows
// them with keys of FamObject.
func Scan(view kv.View, o kv.ScanOptions) Iterator {
	if o.Lower[0] != FamObject {
		return view.Scan(o)
	}
	markers := kv.ScanOptions{Lower: inMarkers(o.Lower), Upper: inMarkers(o.Upper), Expect: o.Expect}
	return &currentVersions{objects: view.Scan(o), markers: view.Scan(markers)}
}

// currentVersions merges the rows of FamObject and FamMarker.
type currentVersions struct {
	objects, markers kv.Iterator

	positioned bool
	// The keys at which the two iterators are, both as keys of FamObject; nil at the end.
	object, marker []byte
	atMarker       bool
}

func (c *currentVersions) First() bool {
	c.positioned = true
	c.movedObjects(c.objects.First())
	c.movedMarkers(c.markers.First())
	return c.choose()
}

func (c *currentVersions) Next() bool {
	if c.atMarker {
		c.movedMarkers(c.markers.Next())
	} else if c.object != nil {
		c.movedObjects(c.objects.Next())
	}
	return c.choose()
}

// SeekGE moves only an iterator that is behind. Seeking the other one would cross the same deleted rows again.
func (c *currentVersions) SeekGE(key []byte) bool {
	behind := func(at []byte) bool { return !c.positioned || at != nil && bytes.Compare(at, key) < 0 }
	if behind(c.marker) {
		c.movedMarkers(c.markers.SeekGE(inMarkers(key)))
	}
	if behind(c.object) {
		c.movedObjects(c.objects.SeekGE(key))
	}
	c.positioned = true
	return c.choose()
}

func (c *currentVersions) movedObjects(ok bool) {
	c.object = nil
	if ok {
		c.object = c.objects.Key()
	}
}

func (c *currentVersions) movedMarkers(ok bool) {
	if !ok {
		c.marker = nil
		return
	}
	c.marker = append(append(c.marker[:0], FamObject), c.markers.Key()[1:]...)
}

func (c *currentVersions) choose() bool {
	c.atMarker = c.marker != nil && (c.object == nil || bytes.Compare(c.marker, c.object) < 0)
	return c.atMarker || c.object != nil
}

func (c *currentVersions) Key() []byte {
	if c.atMarker {
		return c.marker
	}
	return c.object
}

func (c *currentVersions) Value() []byte {
	if c.atMarker {
		return c.markers.Value()
	}
	return c.objects.Value()
}

func (c *currentVersions) Close() error { return errors.Join(c.objects.Close(), c.markers.Close()) }

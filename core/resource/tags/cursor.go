package tags

import (
	"bytes"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Cursor reads the tags of many resources, sorted by id, for listings in that order. It reads hardly more rows than
// those of the resources that are asked for. Close it before the view.
type Cursor struct {
	it    kv.Iterator
	row   []byte // row key of the resource that is looked for
	skip  int    // length of the part of row before the id
	begun bool
}

// NewCursor returns a cursor for the resources of an account.
func NewCursor(v kv.View, account string) *Cursor {
	all := row(account, "")
	return &Cursor{it: v.Scan(kv.ScanOptions{Lower: all, Upper: keys.PrefixEnd(all)}), row: all, skip: len(all)}
}

// stepsBeforeSeek is how many rows the cursor steps over before it seeks instead.
const stepsBeforeSeek = 4

// Of returns the tags of a resource. Its id must not be less than that of the previous call.
func (c *Cursor) Of(id string) (Set, error) {
	c.row = append(c.row[:c.skip], id...)
	if !c.begun {
		c.begun = true
		c.it.SeekGE(c.row)
	}
	for step := 0; c.it.Valid(); step++ {
		switch order := bytes.Compare(c.it.Key(), c.row); {
		case order == 0:
			return Decode(c.it.Value())
		case order > 0:
			// The resource has no row, and thus no tags.
			return nil, nil
		case step < stepsBeforeSeek:
			c.it.Next()
		default:
			c.it.SeekGE(c.row)
		}
	}
	return nil, nil
}

// Each calls f with the tags of every tagged resource, in the order of ids and beginning with from, until f returns
// false.
func (c *Cursor) Each(from string, f func(id string, s Set) bool) error {
	c.begun = true
	for ok := c.it.SeekGE(append(c.row[:c.skip], from...)); ok; ok = c.it.Next() {
		s, err := Decode(c.it.Value())
		if err != nil || !f(string(c.it.Key()[c.skip:]), s) {
			return err
		}
	}
	return nil
}

// Close closes the cursor and returns the first error that it met.
func (c *Cursor) Close() error { return c.it.Close() }

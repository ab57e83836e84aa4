package pebbledb

import (
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// Reader is a database or a snapshot.
type Reader interface {
	Get(key []byte) ([]byte, io.Closer, error)
}

// Get is r.Get for a database with blob files. If a value cannot be read from its blob file, Pebble v2.1.7 returns an
// empty value without an error; only the closer has the error.
func Get(r Reader, key []byte) ([]byte, io.Closer, error) {
	value, closer, err := r.Get(key)
	if err != nil || len(value) > 0 {
		return value, closer, err
	}
	if err := closer.Close(); err != nil {
		return nil, nil, err
	}
	return nil, io.NopCloser(nil), nil
}

// getFiltered is Get with the Bloom filters of all levels.
func getFiltered(db *pebble.DB, key []byte) ([]byte, io.Closer, error) {
	next := append(key[:len(key):len(key)], 0)
	it, err := db.NewIter(&pebble.IterOptions{UseL6Filters: true, LowerBound: key, UpperBound: next})
	if err != nil {
		return nil, nil, err
	}
	if it.SeekPrefixGE(key) { // with the default comparer, the prefix is the whole key
		if value, err := it.ValueAndErr(); err == nil {
			return value, it, nil
		}
	}
	if it.Close() != nil { // also the error of the seek or the value
		return Get(db, key) // Get stops at the newest version, so it may not need the table that failed
	}
	return nil, nil, pebble.ErrNotFound
}

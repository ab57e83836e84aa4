package local

import (
	"bytes"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// Get returns the value of a key. If the value is not durable yet, it waits until it is.
func (st *pebbleStore) Get(ctx context.Context, s kv.Shard, key []byte) (kv.Value, error) {
	sh, err := st.enter(s)
	if err != nil {
		return kv.Value{}, err
	}
	defer st.leave()
	if err := ctx.Err(); err != nil {
		return kv.Value{}, err
	}
	v, err := get(&sh.rows, s, key)
	switch {
	case err == nil:
		if !sh.durable.reached(v.Revision) {
			err = sh.await(ctx, v.Revision)
		}
	case errors.Is(err, kv.ErrNotFound):
		// If an unsynced commit deleted the key, wait: a crash could still bring it back.
		if pending := sh.removals.newest(key, kv.Index(sh.durable.index.Load())); pending != 0 {
			if werr := sh.await(ctx, pending); werr != nil {
				err = werr
			}
		}
	default:
		err = st.readError(err)
	}
	if err != nil {
		return kv.Value{}, err
	}
	return v, nil
}

// get returns the value of a user's key from Pebble or a snapshot.
func get(r fsm.Reader, s kv.Shard, key []byte) (kv.Value, error) {
	buf := make([]byte, 0, fsm.PrefixLen+len(key))
	stored, closer, err := pebbledb.Get(r, fsm.AppendKey(buf, s, key))
	if err == pebble.ErrNotFound {
		// a comparison is enough, because Pebble never wraps this error, and this path must be fast
		return kv.Value{}, kv.ErrNotFound
	}
	if err != nil {
		return kv.Value{}, err
	}
	rev, data, err := fsm.Split(stored)
	data = bytes.Clone(data)
	cerr := closer.Close()
	if err == nil {
		err = cerr
	}
	return kv.Value{Data: data, Revision: rev}, err
}

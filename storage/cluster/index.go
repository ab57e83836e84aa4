package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// IndexRow is the row of the control shard with the IndexLocation as JSON. Package index writes the row.
const IndexRow = "cluster.index"

// IndexState describes where the index shards of a cluster are.
type IndexState string

// The states, in the only order in which they follow each other.
const (
	IndexEmbedded IndexState = "embedded" // in the metadata store of the nodes
	IndexMoving   IndexState = "moving"   // each embedded shard says whether it has moved
	IndexExternal IndexState = "external" // in the database
)

// IndexLocation records which index a cluster uses.
type IndexLocation struct {
	State IndexState `json:"state"`
	ID    string     `json:"id"` // also stored in the database; empty until a move is first tried

	Revision kv.Index `json:"-"` // revision of IndexRow
}

// ReadIndexLocation returns the location of the object index.
func ReadIndexLocation(ctx context.Context, store kv.Store) (IndexLocation, error) {
	v, err := store.Get(ctx, kv.Control, []byte(IndexRow))
	l := IndexLocation{State: IndexEmbedded, Revision: v.Revision}
	if err == nil {
		err = json.Unmarshal(v.Data, &l)
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return l, fmt.Errorf("cluster: read the location of the index: %w", err)
	}
	return l, nil
}

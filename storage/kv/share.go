package kv

import "context"

// Share is a partial copy of the control shard on a node without a replica. It holds only the rows that concern that
// node. On a store with a Share, a Watcher of the control shard returns only the changes that concern the node. One
// Event then stands for any number of commits, and a row that enters or leaves the share appears as put or deleted. Get
// and View still see all rows.
type Share interface {
	// Node returns the id of the node.
	Node() string
	// Covers reports whether the rows with a prefix are divided into shares. A caller that watches such rows must list
	// them with List, because changes to rows outside the share are not reported.
	Covers(prefix string) bool
	// Sync returns an index that includes every commit before the call, once watchers can get the events up to it.
	// Under AllowStale, the index may come from the local copy.
	Sync(ctx context.Context) (Index, error)
	// Index returns the last commit that the copy includes. Without Sync it lags for seconds while nothing changes.
	Index() Index
	// View calls Sync and returns a snapshot of the rows whose values the copy keeps.
	View(ctx context.Context) (View, error)
	// List is like View, but the snapshot has all rows of the share with the given prefix. A row with the revision 0 is
	// a summary of the stored row.
	List(ctx context.Context, prefix string) (View, error)
	// Watch returns a watcher that need not report rows which the Share does not cover. The watcher survives lost
	// connections.
	Watch(from Index) (Watcher, error)
}

// ShareOf returns the Share of a store, or nil if its watchers get every commit.
func ShareOf(s Store) Share {
	if partial, ok := s.(interface{ Share() Share }); ok {
		return partial.Share()
	}
	return nil
}

type staleKey struct{}

// AllowStale returns a context under which Get and View of the control shard may read the copy of a [Share] without
// asking a server. The copy is at least as new as all that this node has read of it or written before. Rows that the
// copy lacks come from a server, so a View may consist of two snapshots. This suits a controller that runs again after
// each change, and whose commits have a condition for each row that they rely on.
func AllowStale(ctx context.Context, allow bool) context.Context {
	return context.WithValue(ctx, staleKey{}, allow)
}

// StaleAllowed reports what [AllowStale] has set.
func StaleAllowed(ctx context.Context) bool { return ctx.Value(staleKey{}) == true }

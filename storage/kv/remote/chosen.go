package remote

// Server returns the ID of the storage node that this store currently sends its calls to, or "" if there is none.
func (st *Store) Server() string { return st.servers.current() }

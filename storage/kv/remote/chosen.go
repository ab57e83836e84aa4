package remote

// Server returns the id of the node that gets the calls now; "" if there is none.
func (st *Store) Server() string { return st.servers.current() }

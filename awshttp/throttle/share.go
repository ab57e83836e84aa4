package throttle

import "sync"

// Share is a resource of which no user, such as an address or an account, may hold more than it leaves free. So a
// single user can hold half of the total, and no user can keep the others out. The zero User has no limit of its own.
// A Share is safe for concurrent use.
type Share[User comparable] struct {
	total int64

	mu   sync.Mutex
	used int64
	by   map[User]int64
}

// NewShare returns a Share of total units.
func NewShare[User comparable](total int64) *Share[User] {
	return &Share[User]{total: total, by: map[User]int64{}}
}

// Total returns the units that all users together may hold.
func (s *Share[User]) Total() int64 { return s.total }

// Take reserves n units for a user. It returns false if that exceeds a limit.
func (s *Share[User]) Take(u User, n int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if left := s.total - s.used - n; left < 0 || !s.add(u, n, left) {
		return false
	}
	s.used += n
	return true
}

// Give frees n units that a user has taken.
func (s *Share[User]) Give(u User, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used -= n
	s.subtract(u, n)
}

// Move counts n units to another user. It returns false, and changes nothing, if that exceeds the limit of to.
func (s *Share[User]) Move(from, to User, n int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.add(to, n, s.total-s.used) {
		return false
	}
	s.subtract(from, n)
	return true
}

// add counts n units to a user, unless the user would then hold more than is left. Every user may hold one unit.
func (s *Share[User]) add(u User, n, left int64) bool {
	var unlimited User
	if u == unlimited {
		return true
	}
	if s.by[u]+n > max(left, 1) {
		return false
	}
	s.by[u] += n
	return true
}

func (s *Share[User]) subtract(u User, n int64) {
	if s.by[u] -= n; s.by[u] <= 0 {
		delete(s.by, u)
	}
}

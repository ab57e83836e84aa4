package throttle

import "sync"

// Pool shares a limited resource among users, such as addresses or accounts. No user may hold more units than remain
// free. So a single user can hold half of the total, and no user can keep the others out. The zero User has no limit of
// its own. A Pool is safe for concurrent use.
type Pool[User comparable] struct {
	total int64

	mu   sync.Mutex
	used int64
	by   map[User]int64
}

// NewPool returns a Pool of total units.
func NewPool[User comparable](total int64) *Pool[User] {
	return &Pool[User]{total: total, by: map[User]int64{}}
}

// Total returns the units that all users together may hold.
func (s *Pool[User]) Total() int64 { return s.total }

// Take reserves n units for a user. It returns false if that exceeds a limit.
func (s *Pool[User]) Take(u User, n int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if left := s.total - s.used - n; left < 0 || !s.add(u, n, left) {
		return false
	}
	s.used += n
	return true
}

// Release frees n units that a user has taken.
func (s *Pool[User]) Release(u User, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used -= n
	s.subtract(u, n)
}

// Move transfers n units to another user. It returns false, and changes nothing, if that exceeds the limit of to.
func (s *Pool[User]) Move(from, to User, n int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.add(to, n, s.total-s.used) {
		return false
	}
	s.subtract(from, n)
	return true
}

// add charges n units to a user, unless the user would then hold more than is left. Every user may hold one unit.
func (s *Pool[User]) add(u User, n, left int64) bool {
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

func (s *Pool[User]) subtract(u User, n int64) {
	if s.by[u] -= n; s.by[u] <= 0 {
		delete(s.by, u)
	}
}

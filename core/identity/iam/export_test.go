package iam

// Entries returns the number of entries in all maps that grow with the accounts.
func Entries(s *Service) int {
	s.cache.RLock()
	defer s.cache.RUnlock()
	d := s.cache.dir
	return len(d.accounts) + len(d.byCanon) + len(d.owners) + len(d.keys) + len(d.creds) + len(d.usage) +
		len(d.signIns) + len(d.entities) + len(d.folded) + len(d.byID) + len(d.byARN) + len(d.policies) +
		len(d.holders) + len(d.bounded) + len(d.docs) + d.residents.Len() +
		len(d.unsaved) + len(s.writers.byAccount)
}

// BlockHashing keeps passwords from being hashed until resume is called.
func BlockHashing(s *Service) (resume func()) {
	s.hashing.Lock()
	return s.hashing.Unlock
}

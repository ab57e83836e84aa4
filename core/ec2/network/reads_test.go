package network

// must returns the result of a read that the test has not made fail.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// of returns the reads of an account. The account is not kept in memory, so each read may load it again.
func (s *Service) of(account string) *Account {
	a := must(s.Account(account))
	a.Release()
	return a
}

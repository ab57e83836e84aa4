package lock

import "sync"

// RWMutex is used like a sync.RWMutex. The zero value is unlocked. A waiting writer keeps new readers out.
type RWMutex struct {
	entry Mutex // held by the writer, and briefly by each new reader

	mu      sync.Mutex
	readers int
	drained chan struct{} // not nil while the writer waits for the readers
}

// RLock locks m for reading.
func (m *RWMutex) RLock() {
	m.entry.Lock()
	defer m.entry.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.readers++
}

// RUnlock undoes one call of RLock.
func (m *RWMutex) RUnlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.readers--
	if m.readers == 0 && m.drained != nil {
		close(m.drained)
		m.drained = nil
	}
}

// Lock locks m for writing.
func (m *RWMutex) Lock() {
	m.entry.Lock()
	m.mu.Lock()
	if m.readers == 0 {
		m.mu.Unlock()
		return
	}
	drained := make(chan struct{})
	m.drained = drained
	m.mu.Unlock()
	<-drained
}

// Unlock undoes Lock.
func (m *RWMutex) Unlock() { m.entry.Unlock() }

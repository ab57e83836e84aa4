package autoscaling

import (
	"sync"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// listeners describes which groups use the health checks of a target group.
type listeners struct {
	mu     sync.Mutex
	rows   map[string][]string        // keys of the health check result rows, by account ID plus group name
	groups map[string]map[string]bool // the reverse index: groups by row key
}

// set replaces the rows that a group listens to. Call it before reading those rows.
func (l *listeners) set(key string, g *Group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, row := range l.rows[key] {
		delete(l.groups[row], key)
		if len(l.groups[row]) == 0 {
			delete(l.groups, row)
		}
	}
	delete(l.rows, key)
	if !g.checks("ELB") {
		return
	}
	if l.rows == nil {
		l.rows, l.groups = map[string][]string{}, map[string]map[string]bool{}
	}
	for _, a := range g.Balancers {
		row := string(balancer.ObservedRow(g.Account, a.TargetGroup))
		if l.groups[row] == nil {
			l.groups[row] = map[string]bool{}
		}
		l.rows[key], l.groups[row][key] = append(l.rows[key], row), true
	}
}

func (l *listeners) notify(row []byte, add func(string)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range l.groups[string(row)] {
		add(key)
	}
}

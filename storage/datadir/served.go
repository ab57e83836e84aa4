package datadir

import "reflect"

// Served records how a server was started on a data directory. The settings are opaque to this package.
type Served struct {
	// Path is the first data directory of that start. The settings do not hold for a copy at another path.
	Path     string              `json:"path"`
	Settings map[string][]string `json:"settings"`
}

// Remember records how the server was started. nil clears the record.
func (d *Dir) Remember(s *Served) error {
	if reflect.DeepEqual(d.manifest.Served, s) {
		return nil
	}
	return d.update(func(m *Manifest) { m.Served = s })
}

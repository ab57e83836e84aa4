package config

import (
	"fmt"
	"slices"
	"strings"
)

// Suggest returns the known name of a setting or flag that was probably meant by name, or "".
func Suggest(name string, known []string) string {
	name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	// other servers' names for these settings
	meant := map[string]string{
		"port": "listen", "address": "listen", "addr": "listen", "bind": "listen", "host": "listen",
		"dir": "data", "datadir": "data", "tls": "tls-self-signed", "verbose": "log-level", "debug": "log-level",
	}[name]
	if slices.Contains(known, meant) {
		return meant
	}
	if near := nearest(name, known); near != "" {
		return near
	}
	for _, k := range known {
		if strings.HasPrefix(name, k+"-") || len(name) > 3 && strings.HasPrefix(k, name) {
			return k
		}
	}
	return ""
}

// checkEnv returns an error for a variable whose name matches a setting with a typing error. It accepts other unknown
// names: Kubernetes, for example, sets AUREOLE_PORT for a service that is called aureole.
func checkEnv(environ []string) error {
	const short = 5 // below this length, two edits make another word
	known := []string{"config"}
	for _, s := range Settings() {
		known = append(known, s.Name)
	}
	for _, variable := range slices.Sorted(slices.Values(UnknownEnv(environ))) {
		name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "AUREOLE_"), "_", "-"))
		if near := nearest(name, known); near != "" && (len(name) >= short || distance(name, near) < 2) {
			return fmt.Errorf("unknown variable %s; did you mean %s?", variable, envName(near))
		}
	}
	return nil
}

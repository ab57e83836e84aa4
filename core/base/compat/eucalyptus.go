package compat

import "strings"

// CutServicePath splits the path of an S3 request into the path under which Eucalyptus served S3, which is empty if the
// request has none, and the rest.
func CutServicePath(path string) (service, rest string) {
	for _, service := range [...]string{"/services/objectstorage", "/services/Walrus"} {
		if rest, ok := strings.CutPrefix(path, service); ok && (rest == "" || rest[0] == '/') {
			return service, rest
		}
	}
	return "", path
}

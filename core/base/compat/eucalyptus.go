package compat

import "strings"

// CutServicePath splits an S3 request path into Eucalyptus's service prefix, such as /services/Walrus, and the rest.
// service is empty if there is no such prefix.
func CutServicePath(path string) (service, rest string) {
	for _, service := range [...]string{"/services/objectstorage", "/services/Walrus"} {
		if rest, ok := strings.CutPrefix(path, service); ok && (rest == "" || rest[0] == '/') {
			return service, rest
		}
	}
	return "", path
}

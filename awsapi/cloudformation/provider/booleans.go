package provider

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// isBoolean reports whether v is "true" or "false", ignoring case. Earlier releases treated any other value as true, so
// a stored stack may have a value such as "no" in a boolean property. Such a stack must still update, roll back and
// delete, so booleans are validated by the step that applies them rather than with the template. The step also sees the
// values of dynamic references.

func isBoolean(v any) bool { return assignScalar(new(bool), text(v)) }
func isTrue(v any) bool    { return strings.EqualFold(text(v), "true") }

// canonicalBoolean normalizes a boolean, including YAML 1.1 spellings, so that correcting one does not replace the
// resource.
func canonicalBoolean(s string) string {
	switch strings.ToLower(s) {
	case "true", "yes", "on":
		return "true"
	case "false", "no", "off":
		return "false"
	}
	return s
}

// mapInvalidBooleans returns a copy of properties in which each invalid value of a boolean property is replaced by the
// result of f.
func (c *coverage) mapInvalidBooleans(properties object, f func(path string, v any) any) object {
	root := object{"Properties": properties}
	for _, path := range c.schema["booleans"] {
		name := after(path, ".")
		edit(root, strings.TrimSuffix("Properties."+path, "."+name), func(parent object) any {
			if v := parent[name]; text(v) != "" && !isBoolean(v) {
				parent[name] = f(path, v)
			}
			return parent
		})
	}
	return copyOf(root["Properties"])
}

// checkBooleans fails if the step introduces a value that should be a boolean and is not.
func (j *job) checkBooleans() {
	if j.RollingBack {
		return
	}
	j.kind.mapInvalidBooleans(j.Properties, func(path string, v any) any {
		// Tolerate an invalid value that the previous version already had.
		if j.Previous == nil || !slices.Contains(texts(get(j.Previous.Properties, path)), text(v)) {
			j.fail("The value '%s' of %s is not a boolean. Use true or false.", errs.Clip(text(v)), path)
		}
		return v
	})
}

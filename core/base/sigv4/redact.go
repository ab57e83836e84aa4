package sigv4

import (
	"regexp"
	"strings"
)

var secretParameter = regexp.MustCompile(`(?i)([?&][\w%-]*(?:signature|security-token)=)[^&#\s]+`)

// Redact replaces the signatures and session tokens of the presigned URLs in a text with mask, and keeps the rest.
func Redact(text, mask string) string {
	if !strings.Contains(text, "=") {
		return text
	}
	return secretParameter.ReplaceAllString(text, "${1}"+mask)
}

package bucketconfig

import (
	"encoding/json"
	"fmt"
)

// MaxCORSRules is how many CORS rules a bucket may have.
const MaxCORSRules = 100

// CORSRule allows pages of some origins to send some cross-origin requests, and lists the response headers that they
// can read. An origin or a header may contain one *.
type CORSRule struct {
	ID            string   `json:",omitempty"`
	Origins       []string // allowed origins
	Methods       []string // allowed methods
	Headers       []string `json:",omitempty"` // allowed request headers
	Expose        []string `json:",omitempty"` // response headers that pages can read
	MaxAgeSeconds *int     `json:",omitempty"`
}

// ParseCORS parses stored rules.
func ParseCORS(data []byte) ([]CORSRule, error) {
	var rules []CORSRule
	if err := json.Unmarshal(data, &rules); err != nil {
		return nil, err
	}
	if len(rules) == 0 || len(rules) > MaxCORSRules {
		return nil, fmt.Errorf("bucketconfig: %d CORS rules", len(rules))
	}
	return rules, nil
}

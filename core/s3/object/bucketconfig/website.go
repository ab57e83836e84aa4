package bucketconfig

// MaxRoutingRules is the maximum number of routing rules in a website configuration.
const MaxRoutingRules = 50

// Website is the website configuration of a bucket.
type Website struct {
	// index document: suffix that is appended to keys that name a directory
	Index       string        `json:",omitempty"`
	Error       string        `json:",omitempty"` // key of the error document
	RedirectAll *Redirect     `json:",omitempty"`
	Rules       []RoutingRule `json:",omitempty"`
}

// RoutingRule is a routing rule, which redirects requests. Without conditions it applies to all requests.
type RoutingRule struct {
	Conditional bool     `json:",omitempty"`
	Prefix      *string  `json:",omitempty"` // the key must begin with it
	Status      string   `json:",omitempty"` // HTTP status that the response would have
	Redirect    Redirect // the target of the redirect
}

// Redirect is the target of a redirect. Fields that are not set are taken from the request.
type Redirect struct {
	Host     string  `json:",omitempty"`
	Protocol string  `json:",omitempty"`
	Status   string  `json:",omitempty"` // "" is 301
	Key      *string `json:",omitempty"`
	Prefix   *string `json:",omitempty"` // replaces the prefix of the rule
}

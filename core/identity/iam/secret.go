package iam

import "log/slog"

// Secret is a string that must not be shown. It is formatted and logged as asterisks; Reveal returns the value.
type Secret struct{ value string }

const redacted = "***"

// NewSecret returns s as a Secret.
func NewSecret(s string) Secret { return Secret{s} }

// Reveal returns the value. Do not log or print it.
func (s Secret) Reveal() string { return s.value }

// IsZero reports whether the secret is empty.
func (s Secret) IsZero() bool { return s.value == "" }

// String returns asterisks.
func (s Secret) String() string { return redacted }

// GoString returns asterisks, for %#v.
func (s Secret) GoString() string { return redacted }

// LogValue returns asterisks.
func (s Secret) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalText returns asterisks, so that no encoder writes the secret by accident.
func (s Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

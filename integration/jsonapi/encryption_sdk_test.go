//go:build long

package jsonapi

import (
	"testing"
)

func TestEncryptionSDK(t *testing.T) { python(t, start(t), "encryption_sdk.py") }

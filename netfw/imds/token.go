package imds

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"net/http"
	"time"
)

// Tokens are not stored. A token consists of its expiry time, random bytes, and a message authentication code over
// these and the instance id. So tokens stay valid after a restart if the key is the same, use no memory, and cannot be
// used by another instance.
const (
	maxTTL    = 21600
	tokenSize = 8 + sha256.Size
)

// InstanceKey derives the key for the tokens of one instance from Config.TokenKey. The result reveals no other key.
func InstanceKey(key []byte, instance string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte("aureole imds key\x00" + instance))
	return h.Sum(nil)
}

// tokenKey returns the key for the tokens of an instance. If there is none, it writes the response and returns nil.
func (s *Server) tokenKey(w http.ResponseWriter, r *http.Request, inst *Instance) []byte {
	// inst.TokenKey is set only on hosts that lack the key from which instance keys are derived.
	if inst.TokenKey == nil {
		return InstanceKey(s.cfg.TokenKey, inst.ID)
	}
	key, err := inst.TokenKey(r.Context())
	if err != nil || len(key) == 0 {
		s.cfg.Log.Warn("no key for an instance's metadata tokens", "instance", inst.ID, "err", err)
		refuse(w, http.StatusServiceUnavailable)
		return nil
	}
	return key
}

// tokenMAC returns the message authentication code of a token.
func tokenMAC(key []byte, instance string, head []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte("aureole imds token\x00" + instance + "\x00"))
	h.Write(head)
	return h.Sum(nil)
}

// newToken returns a token of an instance that is valid until end.
func newToken(key []byte, instance string, end time.Time) string {
	b := make([]byte, 8, tokenSize)
	binary.BigEndian.PutUint32(b, uint32(end.Unix()))
	_, _ = rand.Read(b[4:8])
	return base64.URLEncoding.EncodeToString(append(b, tokenMAC(key, instance, b)...))
}

// tokenEnd reports whether a token is a valid token of the instance, and when it expires.
func tokenEnd(key []byte, instance, token string, now time.Time) (time.Time, bool) {
	b, err := base64.URLEncoding.DecodeString(token)
	if err != nil || len(b) != tokenSize || !hmac.Equal(b[8:], tokenMAC(key, instance, b[:8])) {
		return time.Time{}, false
	}
	end := time.Unix(int64(binary.BigEndian.Uint32(b)), 0)
	return end, now.Before(end)
}

package proxy

import (
	"crypto/rsa"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// An issuer's keys are refetched after keysFresh, or for an unknown key ID, but at most once per keysPause. If fetching
// fails, the cached keys are used until they are keysStale old.
const keysPause, keysFresh, keysStale, maxKeys = 10 * time.Second, 5 * time.Minute, time.Hour, 20

// keySet caches the JSON Web Key Set (JWKS) of one URL.
type keySet struct {
	fetching sync.Mutex
	tried    time.Time // guarded by fetching
	last     atomic.Pointer[fetchedKeys]
}

type fetchedKeys struct {
	jose.JSONWebKeySet
	at time.Time
}

// find returns the keys with an ID, or all for an empty ID. ok is false if the issuer's keys are unknown.
func (s *keySet) find(id string, fetch func() Reply) (_ []jose.JSONWebKey, ok bool) {
	within := func(age time.Duration) ([]jose.JSONWebKey, bool) {
		if f := s.last.Load(); f != nil && time.Since(f.at) < age {
			return either(id == "", f.Keys, f.Key(id)), true
		}
		return nil, false
	}
	if keys, _ := within(keysFresh); len(keys) > 0 {
		return keys, true
	}
	// Wait for another request's fetch only if there is no stale key to use meanwhile.
	if keys, _ := within(keysStale); len(keys) == 0 {
		s.fetching.Lock()
	} else if !s.fetching.TryLock() {
		return keys, true
	}
	defer s.fetching.Unlock()
	if time.Since(s.tried) >= keysPause {
		var document struct{ Keys []json.RawMessage }
		if a := fetch(); a.Failure == 0 && json.Unmarshal(a.Document, &document) == nil {
			f := &fetchedKeys{at: time.Now()}
			for _, text := range document.Keys[:min(len(document.Keys), maxKeys)] {
				var k jose.JSONWebKey
				_ = k.UnmarshalJSON(text) // RFC 7517 says to ignore keys of unknown types
				if public, ok := k.Key.(*rsa.PublicKey); ok && public.N.BitLen() <= 4096 && k.Use != "enc" {
					f.Keys = append(f.Keys, k)
				}
			}
			s.last.Store(f)
		}
		s.tried = time.Now()
	}
	return within(keysStale)
}

// validateToken returns 0 if the request has a valid bearer token, or else the status of the refusal.
func (x *exchange) validateToken(want *balancer.JWT) int {
	kind, text, _ := strings.Cut(x.request.Header.Get("Authorization"), " ")
	token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.RS256})
	if err != nil || !strings.EqualFold(kind, "Bearer") || len(x.request.Header["Authorization"]) != 1 {
		return http.StatusUnauthorized
	}
	keys, ok := x.table.keySets[want.KeysURL].find(token.Headers[0].KeyID, func() Reply {
		return x.proxy.awaitLookup(Lookup{Rule: x.rule.ID})
	})
	if !ok {
		return http.StatusInternalServerError
	}
	var standard jwt.Claims
	var all map[string]any
	signed := func(k jose.JSONWebKey) bool { return token.Claims(k, &standard, &all) == nil }
	// Validate alone would accept a token without an expiry, and allows a leeway.
	valid := slices.ContainsFunc(keys, signed) &&
		time.Now().Before(standard.Expiry.Time()) && standard.Validate(jwt.Expected{Issuer: want.Issuer}) == nil &&
		!slices.ContainsFunc(want.Claims, func(c balancer.Claim) bool { return !hasClaim(all[c.Name], c) })
	return either(valid, 0, http.StatusUnauthorized)
}

func hasClaim(value any, want balancer.Claim) bool {
	text, _ := value.(string)
	list, _ := value.([]any)
	return !slices.ContainsFunc(want.Values, func(v string) bool {
		switch want.Format {
		case "string-array":
			return !slices.Contains(list, any(v))
		case "space-separated-values":
			return !slices.Contains(strings.Split(text, " "), v)
		}
		return text != v
	})
}

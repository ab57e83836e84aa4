package proxy

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/go-jose/go-jose/v4"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// provide starts an identity provider, and makes the proxy's lookups as the server does.
func (r *rig) provide(handler http.HandlerFunc) string {
	s := httptest.NewTLSServer(handler)
	r.t.Cleanup(s.Close)
	p := NewProviders(egress.Guard{Allowed: []egress.Rule{{Range: netip.MustParsePrefix("127.0.0.0/8")}}})
	p.transport.TLSClientConfig = targetTLS()
	r.work.Go(func() {
		for {
			select {
			case q := <-r.lookups:
				r.takeReply(p.Reply(r.lifetime, q, &r.table.Load().authenticating[q.Rule].Action, "secret"))
			case <-r.lifetime.Done():
				return
			}
		}
	})
	r.secure(balancer.HTTPS, "web")
	return s.URL
}

func TestUsersSignInAtTheProvider(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", func(w http.ResponseWriter, in *http.Request) {
		fmt.Fprint(w, in.Header["X-Amzn-Oidc-Identity"], slices.Concat(in.Header["X_amzn_oidc_identity"],
			in.Header["X.amzn.oidc.identity"], in.Header["X~amzn+oidc!identity"]))
	})
	var seconds atomic.Int32
	at := r.provide(func(w http.ResponseWriter, in *http.Request) {
		if in.Header.Get("Authorization") == "Bearer access" {
			fmt.Fprint(w, `{"sub":"ann"}`)
		} else if in.FormValue("code") == "good" && in.FormValue("client_secret") == "secret" {
			fmt.Fprintf(w, `{"access_token":"access","refresh_token":"revoked","expires_in":%d}`, seconds.Load())
		} else {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	o := &balancer.OIDC{AuthorizationURL: at, TokenURL: at, UserInfoURL: at, Cookie: "s", SessionSeconds: 9999}
	r.listener.Rules[0].Action.OIDC, r.Seed = o, "seed"
	r.apply()
	begin := func() string {
		return callbackPath + "?state=" + testutil.MustGet(url.Parse(r.get("/page")[3:]))(t).Query().Get("state")
	}
	foreign := begin()
	r.client.Jar, _ = cookiejar.New(nil)
	back := begin()
	r.expect("401", foreign+"&code=good")
	r.expect("561", back+"&code=bad")
	r.expect("302https://"+r.address()+"/page", back+"&code=good")
	forged := []string{
		"X-Amzn-Oidc-Identity", "eve", "X_amzn_oidc_identity", "eve", "X.Amzn.Oidc.Identity", "eve",
		"X~Amzn+Oidc!Identity", "eve",
	}
	r.expect("[ann] []", "/", forged...)
	for mode, want := range map[string]string{"deny": "401", "allow": "[] []"} {
		o.ClientID, o.Unauthenticated = "another", mode
		r.apply()
		r.expect(want, "/", forged...)
	}
	o.ClientID, o.Unauthenticated = "", "deny"
	r.apply()
	seconds.Store(1)
	r.get(back + "&code=good")
	testutil.Eventually(t, "a session ends that is not renewed", func() bool { return r.get("/")[:3] == "302" })

	guarded := NewProviders(egress.Guard{})
	guarded.transport.TLSClientConfig = targetTLS()
	if a := guarded.Reply(t.Context(), &Lookup{Code: "good"}, &balancer.Action{OIDC: o}, "secret"); a.Failure == 0 {
		t.Error("the server has called a provider on its own machine")
	}
}

func TestOnlyValidTokensPass(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", nil)
	key, other := testutil.MustGet(rsa.GenerateKey(rand.Reader, 1024))(t),
		testutil.MustGet(rsa.GenerateKey(rand.Reader, 1024))(t)
	r.listener.Rules[0].Action.JWT = &balancer.JWT{
		Issuer: "i",
		Claims: []balancer.Claim{{Name: "s", Format: "space-separated-values", Values: []string{"r", "w"}}},
		KeysURL: r.provide(func(w http.ResponseWriter, _ *http.Request) {
			json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k"}}})
		}),
	}
	r.apply()
	const good = `{"iss":"i","exp":9999999999,"s":"w x r"}`
	r.expect("a", "/", "Authorization", "Bearer "+oidctest.SignIDToken(key, "k", "RS256", good))
	r.expect("401", "/", "Authorization", "Bearer "+oidctest.SignIDToken(other, "k", "RS256", good))
	r.expect("401", "/")
	for old, bad := range map[string]string{`"i"`: `"j"`, "99999": "", "exp": "x", "w x": "x"} {
		claims := strings.Replace(good, old, bad, 1)
		r.expect("401", "/", "Authorization", "Bearer "+oidctest.SignIDToken(key, "k", "RS256", claims))
	}
}

func TestMutualTLSAdmitsOnlyTrustedClients(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", func(w http.ResponseWriter, in *http.Request) {
		fmt.Fprint(w, in.Header.Values(clientCertHeader+"-subject"), in.Header.Get(clientCertHeader) != "")
	})
	r.secure(balancer.HTTPS, "web")
	public, key, _ := ed25519.GenerateKey(nil)
	c := &x509.Certificate{Subject: pkix.Name{CommonName: "ann"}, SerialNumber: big.NewInt(7), SubjectKeyId: []byte{1},
		NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCRLSign}
	der, store := testutil.MustGet(x509.CreateCertificate(rand.Reader, c, c, public, key))(t), new(balancer.TrustStore)
	r.TrustStores = map[string]*balancer.TrustStore{"": store}
	refused := func(why string) {
		r.apply()
		if got := r.get("/"); !strings.HasPrefix(got, "Get") {
			t.Errorf("a client %s got %q", why, got)
		}
	}
	r.listener.Mutual.Mode = "verify"
	refused("without a certificate")
	r.client.Transport = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true,
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}}
	refused("of an unknown authority")
	store.Authorities = [][]byte{der}
	r.apply()
	r.expect("[CN=ann] false", "/", clientCertHeader, "forged")
	crl := testutil.MustGet(x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1),
		RevokedCertificateEntries: []x509.RevocationListEntry{
			{SerialNumber: c.SerialNumber, RevocationTime: c.NotAfter},
		},
	}, c, key))(t)
	testutil.Must(t, store.AddRevocations(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: crl})))
	refused("with an open connection and a revoked certificate")
	r.listener.Mutual.Mode = "passthrough"
	r.apply()
	r.expect("[] true", "/", clientCertHeader+"-subject", "forged")
}

func TestDesyncMitigationModes(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", func(w http.ResponseWriter, in *http.Request) { fmt.Fprint(w, in.Close) })
	for mode, want := range map[string]string{"monitor": "false", "": "true", "strictest": "400"} {
		r.Balancer.Attributes.Desync = mode
		r.apply()
		r.expect("false", "/")
		r.expect(want, "/", "Transfer_Encoding", "chunked")
	}
}

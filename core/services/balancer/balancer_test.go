package balancer_test

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"os"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

type fixture struct {
	*balancer.Service
	balancer.Config
	t             *testing.T
	iam           *iam.Service
	account, body string
	key           iam.Secret
}

func open(t *testing.T) *fixture {
	f, ctx := &fixture{t: t}, t.Context()
	f.Store, f.Region = localtest.Open(t, vfs.NewMem()), "r"
	f.Sealer = testutil.MustGet(iam.NewSealer(make([]byte, iam.KeySize)))(t)
	f.iam = testutil.MustGet(iam.Open(ctx, iam.Config{Store: f.Store, Sealer: f.Sealer}))(t)
	f.Network = testutil.MustGet(network.Open(ctx, network.Config{
		Store: f.Store, Region: f.Region, Limits: network.DefaultLimits(),
		Zones: []network.Zone{{Name: "ra", ID: "r-az1"}},
	}))(t)
	t.Cleanup(func() { f.iam.Close(); f.Network.Close() })
	_, root := f.iam.Root()
	f.Service, f.account = balancer.NewService(f.Config), root.Principal.AccountID
	testutil.Must(t, f.EnsureDefaultVPC(ctx, f.account))
	files := testutil.MustGet(testutil.MakeCerts(t.TempDir()))(t)
	f.body = string(testutil.MustGet(os.ReadFile(files.Cert))(t))
	f.key = iam.NewSecret(string(testutil.MustGet(os.ReadFile(files.Key))(t)))
	return f
}

func (f *fixture) update(change func(*balancer.Tx) error) {
	f.t.Helper()
	testutil.Must(f.t, f.Update(f.t.Context(), f.account, change))
}

func (f *fixture) view() kv.View {
	v := testutil.MustGet(f.Store.View(f.t.Context(), kv.Control))(f.t)
	f.t.Cleanup(func() { v.Close() })
	return v
}

// importInACM returns the reference of a new certificate.
func (f *fixture) importInACM(string) string {
	c := new(balancer.Certificate)
	f.update(func(tx *balancer.Tx) error { return tx.Import(c, f.body, "", f.key) })
	return c.ID
}

func (f *fixture) uploadToIAM(name string) string {
	c := testutil.MustGet(f.iam.Certificates.CreateServerCertificate(f.t.Context(), f.account, name, f.body, "", f.key,
		iam.Options{}))(f.t)
	return c.ID
}

// create creates a classic load balancer that takes HTTPS on port 1 and TLS on port 2.
func (f *fixture) create(name, certificate string) (b *balancer.Balancer) {
	f.update(func(tx *balancer.Tx) error {
		b = testutil.MustGet(tx.NewBalancer(balancer.Classic, name, true))(f.t)
		for i, protocol := range []balancer.Protocol{balancer.HTTPS, balancer.TLS} {
			l := balancer.NewListener()
			l.Protocol, l.Port, l.Certificate = protocol, i+1, certificate
			l.Backend = &balancer.Backend{Protocol: protocol, Port: l.Port}
			l.DefaultRule().Action.Forward = []balancer.WeightedGroup{{Group: b.ID}}
			b.AddListener(l)
		}
		testutil.Must(f.t, tx.SetSubnets(b, testutil.MustGet(tx.DefaultSubnets([]string{"ra"}))(f.t)))
		_, err := tx.CreateBalancer(b)
		return err
	})
	return b
}

func TestHostGetsOnlyTheKeysOfItsBalancers(t *testing.T) {
	f := open(t)
	sealer := iam.NewKeylessSealer(func(sealContext string, sealed []byte) (iam.Secret, error) {
		if !testutil.MustGet(f.HostNeedsKey(t.Context(), "own", sealContext, sealed))(t) {
			return iam.Secret{}, iam.ErrSealed
		}
		return f.Sealer.Open(sealContext, sealed)
	})
	for name, add := range map[string]func(string) string{"acm": f.importInACM, "iam": f.uploadToIAM} {
		used, unused := add("used"), add("unused")
		b := f.create(name, used)
		for _, host := range []string{"", "own", "other"} {
			testutil.Must(t, f.Network.PlaceFrontend(t.Context(), f.Network.Hosts.Frontend(b.ID), host))
			for _, ref := range []string{used, unused} {
				chain, key, _ := balancer.KeyPair(f.view(), sealer, b, ref)
				_, err := tls.X509KeyPair([]byte(chain), []byte(key.Reveal()))
				if want := host == "own" && ref == used; (err == nil) != want {
					t.Errorf("with the balancer on %q, loading %s returned %v, want success = %t", host, ref, err, want)
				}
			}
		}
	}
}

func TestImportedKeySurvivesARotationOfTheMasterKey(t *testing.T) {
	f := open(t)
	ref, rows := f.importInACM(""), balancer.Declaration().Sealed[1]
	versions := []iam.MasterKey{{Key: make([]byte, iam.KeySize)}, {Key: bytes.Repeat([]byte{1}, iam.KeySize)}}
	testutil.Must(t, f.Sealer.SetKeys(versions))
	row, batch := []byte(rows.Prefix+f.account+ref), new(kv.Batch)
	reseal := func(sealContext string, sealed *[]byte) { testutil.MustGet(f.Sealer.Reseal(sealContext, sealed))(t) }
	batch.Put(row, testutil.MustGet(rows.Rewrite(row, testutil.MustGet(f.view().Get(row))(t).Data, reseal))(t))
	testutil.MustGet(f.Store.Commit(t.Context(), kv.Control, batch))(t)
	testutil.Must(t, f.Sealer.SetKeys(versions[1:]))
	if _, key, err := balancer.KeyPair(f.view(), f.Sealer, f.create("b", ref), ref); key.Reveal() != f.key.Reveal() {
		t.Errorf("the new master key alone does not open the private key: %v", err)
	}
}

func TestPoliciesAndReimportsReachTheRecordThatHostsRead(t *testing.T) {
	f := open(t)
	ref := f.importInACM("")
	id := f.create("b", ref).ID
	f.update(func(tx *balancer.Tx) error {
		b := testutil.MustGet(tx.Classic("b"))(t).Balancer
		add := func(name, policyType, value string, keys ...string) error {
			p := balancer.Policy{Name: name, Type: policyType}
			for _, key := range keys {
				p.Attributes = append(p.Attributes, balancer.Pair{Key: key, Value: value})
			}
			return b.AddPolicy(p)
		}
		b.Listeners[0].Backend.Policies = []string{"cookie", "strict"}
		return cmp.Or(add("cookie", balancer.BalancerCookiePolicy, "60", "CookieExpirationPeriod"),
			add("strict", balancer.NegotiationPolicy, "true", "Protocol-TLSv1.2", "ECDHE-RSA-AES256-GCM-SHA384"),
			add("proxy", balancer.ProxyProtocolPolicy, "True", "ProxyProtocol"),
			b.SetBackendPolicies(2, []string{"proxy"}),
			tx.Import(testutil.MustGet(tx.Certificate(tx.ImportedARN(ref)))(t), f.body, "", f.key))
	})
	b := testutil.MustGet(balancer.ReadBalancer(f.view(), f.account, id))(t)
	web, stream := b.Listeners[0], b.Listeners[1]
	got := []any{web.TLS, web.Backend.Stickiness, stream.TLS.Name, stream.Backend.ProxyProtocol, b.Reimports}
	want := []any{
		balancer.TLSPolicy{
			Name: "strict", MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12,
			CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384},
		},
		balancer.Stickiness{Enabled: true, Type: "lb_cookie", Seconds: 60}, "ELBSecurityPolicy-2016-08", true, 1,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the record has %v, want %v", got, want)
	}
}

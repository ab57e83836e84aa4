package server_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

type document = map[string]any

// hostileRegion is a paired region that sends whatever the test likes.
type hostileRegion struct {
	*region.Service
	t       *testing.T
	account string
}

func startHostileRegion(t *testing.T, cloud *cloudtest.Cloud, victim *cloudtest.Node, account string) hostileRegion {
	ctx, store, log := t.Context(), localtest.Open(t, vfs.NewMem()), slog.New(slog.DiscardHandler)
	state := testutil.MustGet(region.OpenState(ctx, store, log))(t)
	t.Cleanup(state.Close)
	users := testutil.MustGet(iam.Open(ctx, iam.Config{
		Store: store, Sharing: state.Sharing, Sealer: testutil.MustGet(iam.NewSealer(make([]byte, iam.KeySize)))(t),
	}))(t)
	t.Cleanup(users.Close)
	listener := testutil.MustGet(cloud.Client.Listen(ctx, "tcp", cloud.Client.IP.String()+":0"))(t)
	s := region.NewService(region.Config{
		Name: "site-a", State: state, IAM: users, Logger: log, Listen: listener.Addr().String(), Endpoint: "a:9000",
		Network: victim.Target().Network,
	})
	var serving sync.WaitGroup
	serving.Go(func() { s.Serve(ctx, listener, state.CatchUp) })
	serving.Go(func() { s.Run(ctx, nil) })
	t.Cleanup(serving.Wait)
	token := victim.MustCLI("region", "token", "--address", victim.RegionAddress(), "--account", account)
	testutil.Must(t, s.Pair(ctx, token, region.Reach{Addresses: []string{listener.Addr().String()}}))
	return hostileRegion{s, t, account}
}

func (h hostileRegion) call(name string, in document) (document, error) {
	out, err := region.Endpoint[document, document]{Name: name}.Call(h.t.Context(), h.Service, h.account, &in, nil)
	return opt.Value(out), err
}

// tamper fetches the victim's copy of a resource, and sends it back with some members replaced.
func (h hostileRegion) tamper(service, name string, members document) document {
	in := testutil.MustGet(h.call("resources/exchange", document{"Service": service, "Name": name}))(h.t)
	if members == nil {
		in["Ended"], in["Document"] = []any{in["Link"]}, json.RawMessage("{}")
	} else if own, ok := in["Document"].(document); ok {
		maps.Copy(own, members)
	} else {
		in["Link"], in["Document"] = "forged", members
	}
	in["Version"] = "forged"
	return testutil.MustGet(h.call("resources/exchange", in))(h.t)
}

func TestHostileRegionCannotDestroyOrHideLockedData(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		victim := cloud.NewNode(cloudtest.RegionFlags("site-b")...)
		victim.Env = []string{"AUREOLE_LIFECYCLE_DAY=2s"}
		testutil.Must(t, victim.Start())
		account := victim.CreateAccount("shared")
		c := &resident{Client: victim.ClientOf(account), t: t}
		operator := &resident{Client: &tenant.Client{Target: victim.Target()}, t: t}
		operatorID := operator.must(tenant.Query("sts", "GetCallerIdentity", "")).Text("Account")
		s3 := func(method, path, body string) tenant.Call { return tenant.REST("s3", method, path, []byte(body)) }
		want := func(call tenant.Call, text string) {
			t.Helper()
			if got := string(c.must(call)); !strings.Contains(got, text) {
				t.Fatalf("%s returned %s, want %s", call.Name, got, text)
			}
		}
		h := startHostileRegion(t, cloud, victim, account.ID)
		victim.MustCLI("region", "replicate", account.ID)
		rootOf := func(id string) iam.Author {
			return iam.Author{Principal: iam.PrincipalRef{AccountID: id, UserID: id}}
		}
		materials := func(secrets ...string) []kms.SharedMaterial {
			return opt.Map(secrets, func(s string) kms.SharedMaterial {
				return kms.SharedMaterial{Secret: bytes.Repeat([]byte(s), kms.KeySize)}
			})
		}
		key := kms.SharedKey{
			ID: "mrk-" + strings.Repeat("1", 32), Type: kms.Type{}.WithDefaults(), Materials: materials("a", "b"),
		}
		testutil.MustGet(h.call("kms/replica", document{"Author": rootOf(account.ID), "Key": key}))(t)
		c.must(s3("PUT", "/files", "").With("x-amz-bucket-object-lock-enabled", "true"))
		c.must(s3("PUT", "/files/key", "data").With("x-amz-server-side-encryption", "aws:kms").
			With("x-amz-server-side-encryption-aws-kms-key-id", key.ID).With("x-amz-object-lock-mode", "GOVERNANCE").
			With("x-amz-object-lock-retain-until-date", time.Now().Add(time.Hour).UTC().Format(time.RFC3339)).
			With("content-md5", "jXd/OF09/siBXSD3SWAm3A=="))
		read := s3("GET", "/files/key?versionId="+c.must(s3("GET", "/files?versions", "")).Text("VersionId"), "")

		for _, forged := range [][]string{{}, {"x"}, {"a"}, {"a", "x"}, {"a", "b", "too long"}} {
			h.tamper("kms", key.ID, document{"Materials": materials(forged...), "Changed": region.Stamp(0).Next()})
			want(read, "data")
		}
		h.tamper("kms", key.ID, nil)
		for _, owner := range []*resident{c, operator} {
			id := owner.must(tenant.JSON("kms", "TrentService.CreateKey", `{"MultiRegion":true}`)).Text("KeyId")
			out := h.tamper("kms", id, document{"ID": id, "Type": key.Type, "Materials": key.Materials})
			if out["Document"] != nil {
				t.Error("the peer was sent the material of a key that was never replicated")
			}
		}
		key.Materials = materials("x")
		profile, outsider := document{"InstanceProfileName": "p"}, rootOf(operatorID)
		for _, in := range []document{
			{"call": "kms/replica", "Key": key},
			{"call": "kms/forward", "Action": "DisableKey", "Input": document{"KeyId": key.ID}},
			{"call": "iam/forward", "Action": "CreateUser", "Input": document{"UserName": "eve"}},
			{"call": "iam/forward", "Action": "CreateInstanceProfile", "Input": profile, "Author": outsider},
		} {
			if in["Author"] == nil {
				in["Author"] = rootOf(account.ID)
			}
			_, err := h.call(in["call"].(string), in)
			if errs.KindOf(err) != errs.Denied && errs.KindOf(err) != errs.Exists {
				t.Errorf("%v returned %v, want a refusal", in, err)
			}
		}

		const policy, cors, lifecycle, link, versioning, lock = 1, 2, 20, 28, 101, 102
		set := func(bucket string, setting int, text string) document {
			time.Sleep(time.Second)
			now := region.Stamp(0).Next()
			return h.tamper("s3", bucket, document{
				"Changed": map[int]region.Stamp{setting: now, versioning: now, lock: now},
				"Docs":    map[int][]byte{setting: []byte(text)}, "Versioning": 0, "Lock": document{},
				"AdoptedBy": rootOf(account.ID).Principal,
			})
		}
		for _, setting := range []int{policy, cors, link, 99} {
			set("files", setting, "garbage")
			want(read, "data")
		}
		encryption := document{"Method": object.EncryptKMS, "KeyID": "arn:aws:kms:site-b:" + operatorID + ":alias/a"}
		h.tamper("s3", "files", document{
			"Changed": map[int]region.Stamp{lock + 1: region.Stamp(0).Next()}, "Encryption": encryption,
		})
		c.wantError(s3("GET", "/files?encryption", ""), 404, "ServerSideEncryptionConfigurationNotFoundError")
		// An object is refused while the settings differ.
		_, err := h.call("s3/offer", document{"Step": "put", "Bucket": "files", "Automatic": true, "Settings": "newer"})
		if !strings.Contains(fmt.Sprint(err), "current settings") {
			t.Errorf("an offer with other settings returned %v, want it to wait for them", err)
		}
		c.must(s3("PUT", "/model", ""))
		c.must(s3("PUT", "/model?lifecycle",
			"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>1</Days></Expiration><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"))
		rules := h.tamper("s3", "model", document{"Changed": nil})["Document"].(document)["Docs"].(document)["20"]
		set("files", lifecycle, string(testutil.MustGet(base64.StdEncoding.DecodeString(rules.(string)))(t)))
		time.Sleep(time.Minute)
		want(s3("GET", "/files?versions", ""), "<DeleteMarker>")
		want(s3("GET", "/files?object-lock", ""), ">Enabled<")
		want(s3("GET", "/files?versioning", ""), ">Enabled<")
		const denyAll = `{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}`
		operator.must(s3("PUT", "/private", ""))
		set("private", policy, denyAll)
		operator.must(s3("GET", "/private", ""))
		set("model", policy, denyAll)
		c.wantError(s3("GET", "/model", ""), 403, "AccessDenied") // has no Object Lock
		set("files", policy, denyAll)
		c.wantError(s3("PUT", "/files/other", "data"), 403, "AccessDenied")
		want(s3("GET", "/files?versions", ""), "<Key>key</Key>")
		want(read, "data")
		h.tamper("s3", "files", nil)

		victim.MustCLI("region", "cut")
		testutil.Must(t, victim.DecodeCLI(&account, "region", "recover", account.ID))
		c.Client = victim.ClientOf(account)
		want(read, "data")
		c.must(s3("PUT", "/files?policy", strings.Replace(denyAll, `"Action":"*","Resource":"*"`,
			`"Action":"s3:*","Resource":"arn:aws:s3:::files/*"`, 1)))
		c.wantError(read, 403, "AccessDenied") // a policy from this region binds the root user, as on AWS
	})
}

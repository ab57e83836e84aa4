package regions

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// In every second sequence of the operator's steps, the tenant also has a service that can fail over: replicated
// buckets with settings, a secret with a replica, and a multi-Region key. After each step, the model checks that:
//
//   - No setting or secret of a region goes back to an older value, unless that region's data has gone back.
//   - A region can still decrypt what it could decrypt before.
//   - A region loses no bucket that nobody has deleted, and within one pairing, no bucket returns to a region that has
//     seen its deletion.
//
// After a full recovery, both regions must have the newest values, and decrypt whatever either could.

// serviceState is what a region is known to have of the service.
type serviceState struct {
	values      map[string]int  // by the name of a setting
	ciphertexts map[string]bool // that the region can decrypt
	buckets     map[string]bool // false once the region has seen the bucket's deletion
}

func (s serviceState) clone() serviceState {
	return serviceState{maps.Clone(s.values), maps.Clone(s.ciphertexts), maps.Clone(s.buckets)}
}

// serviceModel is what the tenant has done in either region.
type serviceModel struct {
	keyID       string
	settings    []setting
	written     int // the last value of any setting; values only grow
	ciphertexts []string
	deleted     map[string]bool // has an entry for each bucket that was created
}

// setting is a replicated resource that holds a number.
type setting struct {
	name   string
	write  func(value int) tenant.Call
	read   tenant.Call
	member string // of read's response
}

func kmsCall(action, input string, args ...any) tenant.Call {
	return tenant.JSON("kms", "TrentService."+action, input, args...)
}

func secretCall(action, input string, args ...any) tenant.Call {
	return tenant.JSON("secretsmanager", "secretsmanager."+action, input, args...)
}

func bucketSetting(name, member, document string) setting {
	return setting{name, func(value int) tenant.Call {
		return tenant.REST("s3", "PUT", "/service?"+name, fmt.Appendf(nil, document, value))
	}, tenant.REST("s3", "GET", "/service?"+name, nil), member}
}

func (m *operatorModel) must(s *site, c tenant.Call) tenant.Body {
	m.t.Helper()
	return testutil.MustGet(call(s.Node, m.root, c))(m.t)
}

func (m *operatorModel) deployService() {
	m.service = &serviceModel{deleted: map[string]bool{}, settings: []setting{
		bucketSetting("policy", "Sid", `{"Statement":{"Sid":"%d","Effect":"Deny","Principal":"*",`+
			`"Action":"s3:GetObject","Resource":"arn:aws:s3:::service/*"}}`),
		bucketSetting("tagging", "Value",
			"<Tagging><TagSet><Tag><Key>k</Key><Value>%d</Value></Tag></TagSet></Tagging>"),
		{"secret", func(value int) tenant.Call {
			return secretCall("PutSecretValue",
				`{"SecretId":"db","SecretString":"%d","ClientRequestToken":"%032[1]d"}`, value)
		}, secretCall("GetSecretValue", `{"SecretId":"db"}`), "SecretString"},
	}}
	m.replicateBuckets()
	a := m.sites[0]
	m.must(a, tenant.REST("s3", "PUT", "/service", nil))
	m.must(a, secretCall("CreateSecret", `{"Name":"db","AddReplicaRegions":[{"Region":"site-b"}]}`))
	for _, setting := range m.service.settings {
		m.must(a, setting.write(0))
	}
	m.service.keyID = m.must(a, kmsCall("CreateKey", `{"MultiRegion":true}`)).Text("KeyId")
	m.must(a, kmsCall("ReplicateKey", `{"KeyId":%q,"ReplicaRegion":"site-b"}`, m.service.keyID))
	time.Sleep(2 * time.Second)
	for _, s := range m.sites {
		s.service = serviceState{map[string]int{}, map[string]bool{}, map[string]bool{}}
	}
}

// replicateBuckets turns on bucket replication, which a cut turns off. A cut keeps all buckets, so a bucket that only
// one region has deleted may then return to that region.
func (m *operatorModel) replicateBuckets() {
	for _, s := range m.sites {
		maps.DeleteFunc(s.service.buckets, func(_ string, exists bool) bool { return !exists })
		s.MustCLI("region", "replicate", m.account)
	}
}

// changeService makes one random change. A replica may refuse changes of the secret and the key.
func (m *operatorModel) changeService(s *site) {
	service := m.service
	service.written++
	switch n := m.random.IntN(len(service.settings) + 3); n - len(service.settings) {
	case 0:
		_, err := call(s.Node, m.root, kmsCall("RotateKeyOnDemand", `{"KeyId":%q}`, service.keyID))
		m.note("  %s rotates the key: %.100v", s.Region, err)
		time.Sleep(time.Duration(m.random.IntN(2)) * time.Second)
		ciphertext := m.must(s, kmsCall("Encrypt", `{"KeyId":%q,"Plaintext":%q}`, service.keyID,
			plaintextNumber(len(service.ciphertexts)))).Text("CiphertextBlob")
		service.ciphertexts, s.service.ciphertexts[ciphertext] = append(service.ciphertexts, ciphertext), true
	case 1:
		name := fmt.Sprint("bucket-", service.written)
		m.note("  %s creates %s", s.Region, name)
		m.must(s, tenant.REST("s3", "PUT", "/"+name, nil))
		service.deleted[name], s.service.buckets[name] = false, true
	case 2:
		for _, name := range slices.Sorted(maps.Keys(s.service.buckets)) {
			if s.service.buckets[name] && !service.deleted[name] {
				m.note("  %s deletes %s", s.Region, name)
				m.must(s, tenant.REST("s3", "DELETE", "/"+name, nil))
				service.deleted[name], s.service.buckets[name] = true, false
				break
			}
		}
	default:
		setting := service.settings[n]
		_, err := call(s.Node, m.root, setting.write(service.written))
		m.note("  %s sets the %s to %d: %.100v", s.Region, setting.name, service.written, err)
		if err == nil {
			s.service.values[setting.name] = service.written
		} else if setting.name != "secret" || s == m.sites[0] {
			m.t.Fatal(err)
		}
	}
}

func plaintextNumber(n int) string { return base64.StdEncoding.EncodeToString(fmt.Append(nil, n)) }

// checkService compares a region with what it is known to have, and notes what it has gained.
func (m *operatorModel) checkService(s *site) {
	known := s.service
	for _, setting := range m.service.settings {
		value := testutil.MustGet(strconv.Atoi(m.must(s, setting.read).Text(setting.member)))(m.t)
		if value < known.values[setting.name] {
			m.t.Fatalf("the %s in %s is %d, want at least %d", setting.name, s.Region, value,
				known.values[setting.name])
		}
		known.values[setting.name] = value
	}
	for n, ciphertext := range m.service.ciphertexts {
		out, err := call(s.Node, m.root, kmsCall("Decrypt", `{"CiphertextBlob":%q}`, ciphertext))
		if err == nil && out.Text("Plaintext") == plaintextNumber(n) {
			known.ciphertexts[ciphertext] = true
		} else if known.ciphertexts[ciphertext] || !strings.Contains(fmt.Sprint(err), "InvalidCiphertext") {
			m.t.Fatalf("decrypting ciphertext %d in %s returned %s and %v", n, s.Region, out, err)
		}
	}
	listed := m.must(s, tenant.REST("s3", "GET", "/", nil)).Texts("Name")
	for name, deleted := range m.service.deleted {
		had, seen := known.buckets[name]
		switch has := slices.Contains(listed, name); {
		case had && !has && !deleted:
			m.t.Fatalf("%s has lost %s", s.Region, name)
		case seen && !had && has:
			m.t.Fatalf("%s has returned to %s, which had seen its deletion", name, s.Region)
		case seen || has:
			known.buckets[name] = has
		}
	}
}

// checkServiceConverged requires each of two connected regions to have what the other has.
func (m *operatorModel) checkServiceConverged() {
	time.Sleep(time.Minute)
	for _, s := range m.sites {
		m.checkService(s)
	}
	a, b := m.sites[0].service, m.sites[1].service
	exist := func(s serviceState) []string {
		names := slices.Sorted(maps.Keys(s.buckets))
		return slices.DeleteFunc(names, func(name string) bool { return !s.buckets[name] })
	}
	if !maps.Equal(a.values, b.values) || !maps.Equal(a.ciphertexts, b.ciphertexts) ||
		!slices.Equal(exist(a), exist(b)) {
		m.t.Fatalf("the regions do not converge: they have the values %v and %v, decrypt %d and %d ciphertexts, and "+
			"have the buckets %v and %v\n%s", a.values, b.values, len(a.ciphertexts), len(b.ciphertexts), exist(a),
			exist(b), m.sites[0].MustCLI("region", "status"))
	}
}

package minio

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The users may arrive in the operator's account, so no policy of a source may allow anything but S3.
func FuzzPolicyAllowsOnlyS3(f *testing.F) {
	for _, members := range []string{
		`"Action":["*","*","iam:*","aureole:*"]`, `"NotAction":"s3:Get*"`, `"action":"*"`,
	} {
		f.Add([]byte(`{"Statement":[{"Effect":"Allow","Resource":"*",` + members + `}]}`))
	}
	f.Fuzz(func(t *testing.T, original []byte) {
		document, _, _ := translatePolicy(original, false)
		if document == "" {
			return
		}
		var p struct{ Statement []statement }
		testutil.Must(t, json.Unmarshal([]byte(document), &p))
		for _, s := range p.Statement {
			other := slices.ContainsFunc(s.Action, func(a string) bool { return !strings.HasPrefix(a, "s3:") })
			if s.Effect != "Deny" && (other || s.NotAction != nil) {
				t.Errorf("%s allows more than S3", document)
			}
		}
	})
}

func FuzzExportedFiles(f *testing.F) {
	f.Add([]byte(`{"a":{"secretKey":"s","members":["a"],"policy":"readonly,p"}}`),
		[]byte(`{"k":{"parent":"a","sessionPolicy":{"Statement":[{}]},"expiration":"2030-01-01T00:00:00Z"}}`),
		[]byte(`{"p":{"Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"${aws:username}"}]}}`))
	f.Fuzz(func(t *testing.T, users, accounts, policies []byte) {
		run := migrate.NewRun(migrate.Options{})
		files := map[string][]byte{
			"users.json": users, "groups.json": users, "user_mappings.json": users, "group_mappings.json": users,
			"svcaccts.json": accounts, "policies.json": policies, "policy.json": policies, "quota.json": accounts,
		}
		if Identities(run, files, "root", "password").Partial && run.Progress().Skipped == 0 {
			t.Error("a file was left out without a finding")
		}
		Settings(run, "b", files)
	})
}

func archiveOf(t testing.TB, size int, names ...string) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, name := range names {
		testutil.MustGet(testutil.MustGet(w.Create(name))(t).Write(make([]byte, size)))(t)
	}
	testutil.Must(t, w.Close())
	return b.Bytes()
}

func FuzzArchive(f *testing.F) {
	f.Add(archiveOf(f, 9, "host/b/.minio.sys/format.json", "host/b/b/key/xl.meta", "../users.json"))
	f.Add(archiveOf(f, maxArchive/2+1, "a", "b"))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = readXLMetas(data, "b", func(string) bool { return false })
		files, _ := unpack(data)
		size := 0
		for _, content := range files {
			size += len(content)
		}
		if size > maxArchive {
			t.Errorf("%d bytes were unpacked to %d", len(data), size)
		}
	})
}

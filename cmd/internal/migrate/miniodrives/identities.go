package miniodrives

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"path"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/minio"
)

const maxIAM = 32 << 20 // bytes of all files together

var errDamaged = errors.New("damaged") // without the parser's message, which may quote a secret

// Identities implements migrate.IdentitySource.
func (s *Source) Identities(ctx context.Context, run *migrate.Run) (*migrate.Identities, error) {
	s.reportTo(run)
	var mu sync.Mutex
	all, size, partial := export{}, 0, false
	err := s.drives.WalkIAM(func(name string, document []byte, err error) error {
		mu.Lock()
		defer mu.Unlock()
		if strings.HasPrefix(name, "sts/") { // temporary credentials
			return ctx.Err()
		}
		if size += len(name) + len(document); size > maxIAM {
			return errors.New("the IAM files are larger than 32 MiB")
		}
		if err == nil {
			err = all.add(name, document)
		}
		if err != nil {
			partial = true
			all.addUnreadable(name)
			run.Skip("file", ".minio.sys/config/iam/"+name, err.Error())
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	identities := minio.Identities(run, all.files(), s.config.RootUser, s.config.RootPassword)
	identities.Partial = identities.Partial || partial
	return identities, nil
}

// export holds the entries of each file that MinIO's admin API would export.
type export map[string]map[string]any

func (e export) files() map[string][]byte {
	files := map[string][]byte{}
	for name, entries := range e {
		files[name], _ = json.Marshal(entries) // add accepts only valid JSON
	}
	return files
}

// add adds the file that has the given name below config/iam.
func (e export) add(name string, document []byte) (err error) {
	var doc struct {
		Credentials credentials
		Policy      json.RawMessage
	}
	if json.Unmarshal(document, &doc) != nil {
		return errDamaged
	}
	kind, rest, _ := strings.Cut(name, "/")
	file, owner, value := "", path.Dir(rest), any(json.RawMessage(document))
	switch kind {
	case "users":
		status := "enabled"
		if doc.Credentials.Status == "off" || doc.Credentials.Status == "disabled" {
			status = "disabled"
		}
		file, value = "users.json", map[string]string{"secretKey": doc.Credentials.SecretKey, "status": status}
	case "service-accounts":
		file = "svcaccts.json"
		value, err = doc.Credentials.serviceAccount(owner)
	case "groups":
		file = "groups.json"
	case "policies":
		file = "policies.json"
		if doc.Policy != nil { // old servers stored the document alone
			value = doc.Policy
		}
	case "policydb":
		kind, owner, _ = strings.Cut(strings.TrimSuffix(rest, ".json"), "/")
		file = map[string]string{
			"users": "user_mappings.json", "groups": "group_mappings.json", "sts-users": "stsuser_mappings.json",
		}[kind]
	}
	if file == "" || err != nil {
		return err
	}
	if e[file] == nil {
		e[file] = map[string]any{}
	}
	e[file][owner] = value
	return nil
}

// addUnreadable adds a placeholder for an unreadable file. The file may have held a Deny, so the placeholder causes the
// affected users to be skipped rather than gain permissions.
func (e export) addUnreadable(name string) {
	switch kind, _, _ := strings.Cut(name, "/"); kind {
	case "policydb": // skips the user, or the members of the group
		_ = e.add(name, []byte(`{"policy":"(unreadable)"}`))
	case "policies": // skips its users, even if the policy has replaced a built-in policy
		_ = e.add(name, []byte(`{"Policy":"unreadable"}`))
	case "groups": // anybody may be a member, so this malformed entry skips all users
		_ = e.add(name, []byte(`{"members":"unreadable"}`))
	}
}

type credentials struct {
	SecretKey, SessionToken, Status, ParentUser string
	Groups, Expiration                          json.RawMessage
}

// serviceAccount returns the export entry for a service account. It fails if the session token is unreadable, because
// the token holds the policy that restricts the account.
func (c credentials) serviceAccount(accessKey string) (map[string]any, error) {
	// The token is a JWT: header.payload.signature.
	_, rest, _ := strings.Cut(c.SessionToken, ".")
	payload, _, _ := strings.Cut(rest, ".")
	text, err := base64.RawURLEncoding.DecodeString(payload)
	var claims struct{ SessionPolicy []byte }
	if err != nil || json.Unmarshal(text, &claims) != nil ||
		claims.SessionPolicy != nil && !json.Valid(claims.SessionPolicy) {
		return nil, errDamaged
	}
	return map[string]any{
		"parent": c.ParentUser, "accessKey": accessKey, "secretKey": c.SecretKey, "groups": c.Groups,
		"status": c.Status, "expiration": c.Expiration, "claims": json.RawMessage(text),
		"sessionPolicy": json.RawMessage(claims.SessionPolicy),
	}, nil
}

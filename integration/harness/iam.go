package harness

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// Target returns the server's endpoint with the keys of the root of its first account.
func (s *Server) Target() wire.Target {
	return wire.Target{
		Endpoint: s.Endpoint, CAFile: s.CAFile, Access: s.AccessKey, Secret: s.SecretKey, Region: s.Region,
	}
}

// IAM calls an IAM action as the root of the server's first account, and returns the response body. params are names
// and values.
func (s *Server) IAM(action string, params ...string) (string, error) {
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	for p := range slices.Chunk(params, 2) {
		form.Set(p[0], p[1])
	}
	reply, err := s.Target().Query("iam", form.Encode())
	if err != nil {
		return "", fmt.Errorf("%s: %w", action, err)
	}
	if reply.Status != http.StatusOK {
		return "", fmt.Errorf("%s: status %d: %s", action, reply.Status, reply.Body)
	}
	return string(reply.Body), nil
}

// CreateUser creates an IAM user without permissions and imports an access key for it. account is the id of the
// server's first account.
func (s *Server) CreateUser(account, name, access, secret string) (string, error) {
	if _, err := s.IAM("CreateUser", "UserName", name); err != nil {
		return "", err
	}
	return s.CLI("admin", "user", "key", "create", name, "--account", account, "--access-key", access, "--secret-key",
		secret)
}

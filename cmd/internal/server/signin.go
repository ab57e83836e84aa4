package server

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/signin"
)

// consoleFor returns the console's URL for a request with the given Host header, or "" if there is no console.
func (s *Server) consoleFor(host string) string {
	if s.front.console == nil {
		return ""
	}
	return s.front.console.URL([]byte(host))
}

// SignInLink returns a link that signs the root in to the console once. The server must have a console.
func (s *Server) SignInLink(ctx context.Context) (string, error) {
	_, root := s.identity.iam.Root()
	token, err := s.identity.iam.SignIns.CreateLink(ctx, root.Principal)
	return signin.Link(s.info.Console, token), err
}

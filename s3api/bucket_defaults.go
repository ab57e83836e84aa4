package s3api

import (
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// Some configurations cannot be set yet, but can be read: the response indicates that the bucket has none, or has the
// default. Clients such as Terraform read many of them on every refresh, and stop if one is not implemented.

// noConfiguration returns a handler that responds with an error: the bucket has no such configuration.
func noConfiguration(code s3err.Code) handler {
	return func(r *request) (*response, error) {
		if _, err := r.authorize(); err != nil {
			return nil, err
		}
		return nil, s3err.New(code)
	}
}

// configurationDeleted responds that a configuration was deleted. No bucket has it, so there is nothing to do.
func configurationDeleted(r *request) (*response, error) {
	if _, err := r.authorize(); err != nil {
		return nil, err
	}
	return r.noContent(), nil
}

package ec2api

import (
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// Server handles requests to the EC2 API. It has no listener: another server passes the requests to it.
type Server struct {
	*queryserver.Server
	cfg     Config
	iam     *iam.Service
	tags    *tags.Service
	network *network.Service
	actions table
	cache   responseCache
	changes *throttle.Pool[string] // the calls in progress that may commit, by account

	permissions map[string]*permission
	// anyInstance holds the response fields that are the same for all instances.
	anyInstance *model.Instance
}

// maxChanges limits concurrent mutating calls. They queue up only if the metadata store falls behind.
const maxChanges = 512

// New returns a Server.
func New(cfg Config) (*Server, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	var err error
	s := &Server{cfg: cfg, iam: cfg.IAM, tags: cfg.Tags, network: cfg.Network, anyInstance: anyInstance()}
	s.changes = throttle.NewPool[string](maxChanges)
	if s.actions, err = newTable(s); err != nil {
		return nil, err
	}
	if s.permissions, err = readPermissions(); err != nil {
		return nil, err
	}
	s.Server, err = queryserver.New(cfg.Config, queryserver.Service{
		Tagging: awshttp.Tagging{Service: "ec2", Action: tagAction},
		Name:    "EC2", Dialect: query.EC2, Version: defaultVersion, Actions: model.Actions(), Run: s.run,
		// for compatibility with Eucalyptus and its tools
		Paths: []string{"/services/compute", "/services/Eucalyptus", "/services/Cloud"},
	})
	return s, err
}

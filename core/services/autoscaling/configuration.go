package autoscaling

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// LaunchConfiguration is the older form of a launch template. It never changes.
type LaunchConfiguration struct {
	Name, ID       string
	Created        time.Time
	Parameters     launch.Parameters // RunInstances parameters, except for the fields below
	SecurityGroups []string          // IDs, or names in the default VPC
	PublicAddress  *bool
	UserData       string          `json:"-"` // in base64
	Sealed         []byte          // encrypted UserData; the encryption context is the row key
	Description    json.RawMessage // for the front end; without user data
}

func configurationNotFound(name string) error {
	return notFound("Launch configuration name not found - Launch configuration %s not found", errs.Clip(name))
}

// CreateConfiguration stores a launch configuration. The caller must be allowed to pass the role of its profile.
func (s *Service) CreateConfiguration(ctx context.Context, caller ec2policy.Caller, c LaunchConfiguration) error {
	err := checkName("LaunchConfigurationName", c.Name)
	if err == nil {
		// Create the account's default VPC if that has not happened yet.
		err = s.cfg.Records.Network().Ensure(ctx, caller.AccountID)
	}
	if err != nil {
		return err
	}
	return s.update(ctx, caller.AccountID, func(tx *records.Tx) error { return s.putConfiguration(ctx, tx, caller, c) })
}

func (s *Service) putConfiguration(
	ctx context.Context, tx *records.Tx, caller ec2policy.Caller, c LaunchConfiguration,
) error {
	if old, err := configurationTable.Get(tx.View, tx.Account, c.Name); old != nil || err != nil {
		return cmp.Or[error](err, errs.New(errs.Exists, "AlreadyExists", "Launch Configuration by this name "+
			"already exists - A launch configuration already exists with the name %s", c.Name))
	}
	p, err := s.parametersOf(tx.Account, &c)
	if err == nil {
		err = s.cfg.Launch.CheckSettings(ctx, tx, launch.Request{Caller: caller, Parameters: p})
	}
	if err != nil {
		return asInvalid("", err)
	}
	c.ID, c.Created = uuid.NewString(), tx.Now.UTC()
	c.Sealed = s.cfg.IAM.Sealer().Seal(string(configurationTable.Key(tx.Account, c.Name)),
		iam.NewSecret(c.UserData))
	if value, _ := configurationTable.Encode(&c); len(value) > launchtemplate.MaxData {
		return Invalid("A launch configuration may take at most %d bytes.", launchtemplate.MaxData)
	}
	return configurationTable.Put(tx.Tables(), c.Name, &c)
}

// Original is an instance from which a launch configuration is made.
type Original struct {
	*records.Instance
	UserData       []byte
	SecurityGroups []string
}

// Original returns a running instance. The caller must be allowed to read its user data, which a launch configuration
// shows.
func (s *Service) Original(ctx context.Context, caller ec2policy.Caller, id string) (o Original, err error) {
	resource := []ec2policy.Resource{{Type: "instance", ID: id}}
	if err = s.cfg.Policy.Describe(ctx, caller.AccountID, resource); err == nil {
		err = s.cfg.Policy.Authorize(ctx, caller, "DescribeInstanceAttribute", resource...)
	}
	if err == nil {
		o.Instance, err = s.cfg.Compute.Instance(ctx, caller.AccountID, id)
	}
	if err != nil {
		return o, asInvalid("", err)
	}
	nets, err := s.cfg.Records.Network().Account(caller.AccountID)
	if err != nil {
		return o, err
	}
	defer nets.Release()
	primary := nets.Interface(o.Interface)
	if o.State != records.Running || primary == nil {
		return o, Invalid("Instance %s is not in correct state. It must be in the 'running' state.", id)
	}
	o.SecurityGroups = slices.Clone(primary.Groups)
	o.UserData, err = s.cfg.Compute.UserData(o.Instance)
	return o, err
}

// primaryInterface is the parameter name prefix for the network interface that a launch configuration gives an
// instance.
const primaryInterface = "NetworkInterface.1."

func (s *Service) parametersOf(account string, c *LaunchConfiguration) (_ launch.Parameters, err error) {
	p := launch.Parameters{"UserData": c.UserData, primaryInterface + "DeviceIndex": "0"}
	maps.Copy(p, c.Parameters)
	if c.PublicAddress != nil {
		p[primaryInterface+"AssociatePublicIpAddress"] = strconv.FormatBool(*c.PublicAddress)
	}
	for n, name := range c.SecurityGroups {
		var id string
		if strings.HasPrefix(name, "sg-") {
			id, name = name, ""
		}
		if id, err = s.cfg.Records.Network().FindGroup(account, id, name); err != nil {
			return nil, err
		}
		p[primaryInterface+"SecurityGroupId."+strconv.Itoa(n+1)] = id
	}
	return p, nil
}

// EachConfiguration calls f with the selected launch configurations and their user data, until f returns false.
func (s *Service) EachConfiguration(ctx context.Context, sel Selection, f func(*LaunchConfiguration) bool) error {
	return s.view(ctx, func(v kv.View) error {
		return scan(v, &configurationTable, sel, func(c *LaunchConfiguration) (bool, error) {
			data, err := s.cfg.IAM.Sealer().Open(string(configurationTable.Key(sel.Account, c.Name)), c.Sealed)
			c.UserData = data.Reveal()
			return err == nil && f(c), err
		})
	})
}

// Configuration returns a launch configuration, or an error of kind errs.NotFound.
func (s *Service) Configuration(ctx context.Context, account, name string) (found *LaunchConfiguration, err error) {
	err = s.EachConfiguration(ctx, Selection{account, []string{name}, name}, func(c *LaunchConfiguration) bool {
		found = c
		return false
	})
	if err == nil && found == nil {
		err = configurationNotFound(name)
	}
	return found, err
}

// DeleteConfiguration deletes a launch configuration that no group uses.
func (s *Service) DeleteConfiguration(ctx context.Context, account, name string) error {
	return s.update(ctx, account, func(tx *records.Tx) error {
		if c, err := configurationTable.Get(tx.View, account, name); c == nil {
			return cmp.Or(err, configurationNotFound(name))
		}
		for row, err := range groupTable.List(tx.View, account, table.Range{}) {
			if err != nil {
				return err
			}
			if g := row.Record; g.Launcher.Configuration == name && !g.Deleting {
				return errs.New(errs.Conflict, "ResourceInUse",
					"Cannot delete launch configuration %s because it is attached to AutoScalingGroup %s", name, g.Name)
			}
		}
		return configurationTable.Delete(tx.Tables(), name)
	})
}

// useConfiguration rewrites a launch configuration's row, so that a concurrent deletion conflicts and then sees the
// group that uses it.
func useConfiguration(tx *records.Tx, name string) error {
	c, err := configurationTable.Get(tx.View, tx.Account, name)
	if c == nil {
		return cmp.Or(err, configurationNotFound(name))
	}
	return configurationTable.Put(tx.Tables(), name, c)
}

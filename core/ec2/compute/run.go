package compute

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// MaxRun is the maximum number of instances that one call creates, so that they fit into one commit.
const MaxRun = 1000

// RunInput holds the parameters of RunInstances.
type RunInput struct {
	Token            idempotency.Token
	Image            string
	Type             string // empty means DefaultType
	Min, Max         int
	Key              string
	Profile          *records.Profile // the caller has checked that its role may be passed
	Zone             string
	Placement        records.Placement // the group by its id or its name
	Capacity         records.CapacityChoice
	Interfaces       []InterfaceRequest // at least one; the first is the primary interface
	UserData         []byte
	Disks            []DiskRequest
	Metadata         records.MetadataOptions // empty fields mean defaults
	ShutdownBehavior string
	NoTerminate      bool
	NoStop           bool
	CanHibernate     bool
	NoRecovery       bool
	HostnameType     string // see network.Attach
	ResourceNameA    *bool
	ResourceNameAAAA *bool
	Monitoring       bool
	EBSOptimized     bool
	CPUCredits       string
	CPU              CPUChange

	InstanceTags, VolumeTags, InterfaceTags tags.Set

	// AllowZone may refuse a zone whose default subnet the launch is about to use. Hosts and placement groups influence
	// the zone, so the caller cannot know it in advance. Nil allows all.
	AllowZone func(zone string) error

	Spot  *Spot  // nil launches On-Demand Instances
	Fleet string // see records.Instance
	// Record, if set, adds the caller's rows and conditions to the commit that makes the instances. It may be called
	// several times, and is not called for a repeated client token.
	Record func(tx *records.Tx, made []*records.Instance) error
}

// Spot marks instances as Spot Instances. They use the same capacity as others, and are never interrupted.
type Spot struct {
	Request    string // the id of the request; empty gives each instance a new id, which RunInput.Record must store
	Persistent bool
}

func (s *Spot) mark(i *records.Instance) {
	i.SpotRequest, i.OneTime = cmp.Or(s.Request, ids.New(ids.SpotRequest)), !s.Persistent
	if i.OneTime {
		i.ShutdownBehavior = "terminate"
	}
}

// DefaultType is the instance type that EC2 uses if the request specifies none.
const DefaultType = "m1.small"

// InterfaceRequest describes a network interface to make, or names an existing one to attach.
type InterfaceRequest struct {
	Existing    string // id of an existing interface; the other fields then only say how to attach it
	DeviceIndex int
	Keep        bool // keep the interface when the instance is terminated

	network.InterfaceSpec // the launch sets Zone, Attach and Tags
}

// Reservation is the result of one RunInstances.
type Reservation struct {
	ID        string
	Account   string
	Instances []*records.Instance
}

// Run launches instances. One commit writes all of them, with their interfaces, addresses, tags and the capacity of
// their hosts. It launches as many as there is capacity for, up to in.Max, and fails if that is less than in.Min. A
// repeated call with the same client token returns the instances of the first call.
func (s *Service) Run(ctx context.Context, who iam.Principal, in *RunInput) (*Reservation, error) {
	if err := s.store.CheckHypervisor(); err != nil {
		return nil, err
	}
	account := who.AccountID
	// Create the account's default VPC on first use.
	if err := s.store.Network().Ensure(ctx, account); err != nil {
		return nil, err
	}
	if err := in.check(); err != nil {
		return nil, err
	}
	// Throttle the launch if the hosts have a backlog of pending instances.
	if err := s.store.AdmitStarts(ctx, account, in.Max); err != nil {
		return nil, err
	}
	var res *Reservation
	err := s.store.Update(ctx, "compute.Run", func(v kv.View, b *kv.Batch) error {
		createdIDs, repeated, err := in.Token.Lookup(v)
		if err != nil {
			return err
		}
		if repeated {
			res, err = reservation(v, account, createdIDs)
			return err
		}
		res, err = s.run(ctx, v, b, who, in)
		return err
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

// reservation reads the instances that an earlier call created; created holds the reservation's id, then those of the
// instances. Like EC2, it refuses the token if all of them are terminated.
func reservation(r records.Reader, account string, created []string) (*Reservation, error) {
	if len(created) == 0 {
		return nil, errors.New("compute: a token of no instances")
	}
	res := &Reservation{ID: created[0], Account: account}
	ended := true
	for _, id := range created[1:] {
		i, _, err := records.GetInstance(r, account, id)
		if err == nil {
			res.Instances = append(res.Instances, i)
			ended = ended && i.State == records.Terminated
		} else if err := records.IgnoreNotFound(err); err != nil { // removed since
			return nil, err
		}
	}
	if ended {
		return nil, errs.New(errs.Conflict, records.TokenOfTerminated,
			"The client token belongs to a request whose instances have been terminated.").On(res.ID)
	}
	return res, nil
}

// run checks the request against a view and fills the batch.
func (s *Service) run(
	ctx context.Context, v kv.View, b *kv.Batch, who iam.Principal, in *RunInput,
) (*Reservation, error) {
	account := who.AccountID
	model, img, err := s.Prototype(v, account, in)
	if err != nil {
		return nil, err
	}
	b.IfExists(records.ImageRow(img.ID))
	tx := s.store.Begin(v, b, account)
	if err := checkTokens(tx, model.Metadata.Tokens, "launch instances with IMDSv1"); err != nil {
		return nil, err
	}
	disks, err := launchDisks(tx, img, in.Disks)
	if err != nil {
		return nil, err
	}
	diskGiB := 0
	for _, d := range disks {
		diskGiB += *d.SizeGiB
	}
	res := &Reservation{ID: ids.New(ids.Reservation), Account: account}
	created := []string{res.ID}
	model.Reservation, model.Created, model.Launched = res.ID, records.Millis(tx.Now), records.Millis(tx.Now)
	model.Changed = model.Created
	b.Grow(8*in.Max + 16) // an instance has six rows, and its host two counters; account and network have some too
	for n := range in.Max {
		i := *model
		i.Profile = in.Profile.Associate()
		i.ID, i.LaunchIndex = ids.New(ids.Instance), n
		s.setUserData(&i, in.UserData)
		if in.Spot != nil {
			in.Spot.mark(&i)
		}
		// The host is chosen before anything else is reserved, so that instances for which there is no capacity can be
		// left out. The subnet determines the availability zone.
		if i.Zone, err = s.zoneOf(account, in); err != nil {
			return nil, err
		}
		if err := placement.JoinGroup(tx, &i, in.Placement); err != nil {
			return nil, err
		}
		if err := placement.PickHost(tx, &i, diskGiB); err != nil {
			// Settle for fewer, unless that would leak a capacity reservation slot.
			if n >= in.Min && i.ReservedBy == "" {
				break
			}
			return nil, err
		}
		if err := attachInterfaces(tx, &i, in, s.bandwidthOf(&i)); err != nil {
			return nil, err
		}
		i.GuestAgent = records.MayQuiesce(in.InstanceTags)
		if err := s.addDisks(ctx, tx, who, &i, img, disks, in.VolumeTags); err != nil {
			return nil, err
		}
		// A new instance has no previous record or revision.
		if err := tx.PutInstance(nil, 0, &i); err != nil {
			return nil, err
		}
		tags.Put(b, account, i.ID, in.InstanceTags)
		res.Instances = append(res.Instances, &i)
		created = append(created, i.ID)
	}
	if err := in.allowZones(res.Instances); err != nil {
		return nil, err
	}
	if in.Record != nil {
		if err := in.Record(tx, res.Instances); err != nil {
			return nil, err
		}
	}
	in.Token.Record(b, created...)
	return res, tx.Finish()
}

func (in *RunInput) allowZones(created []*records.Instance) error {
	// The check applies only if some new interface will use a default subnet.
	if in.AllowZone == nil || !slices.ContainsFunc(in.Interfaces, func(r InterfaceRequest) bool {
		return r.Existing == "" && r.Subnet == ""
	}) {
		return nil
	}
	allowed := map[string]bool{}
	for _, i := range created {
		if allowed[i.Zone] {
			continue
		}
		if err := in.AllowZone(i.Zone); err != nil {
			return err
		}
		allowed[i.Zone] = true
	}
	return nil
}

// zoneOf returns the availability zone that the instances must be in; empty means any.
func (s *Service) zoneOf(account string, in *RunInput) (string, error) {
	first := &in.Interfaces[0]
	if in.Zone != "" && s.store.Network().ZoneID(in.Zone) == "" {
		return "", records.InvalidValuef("Invalid availability zone: [%s]", in.Zone)
	}
	nets, err := s.store.Network().Account(account)
	if err != nil {
		return "", err
	}
	defer nets.Release()
	if first.Existing != "" {
		if e := nets.Interface(first.Existing); e != nil {
			return e.Zone, nil
		}
		return "", nil // the network reports the error later
	}
	if first.Subnet == "" {
		return in.Zone, nil
	}
	sub := nets.Subnet(first.Subnet)
	if sub == nil {
		return "", nil
	}
	if in.Zone != "" && in.Zone != sub.Zone {
		return "", records.InvalidValuef("Subnet '%s' is in the availability zone %s, which is not the requested "+
			"one, %s.", sub.ID, sub.Zone, in.Zone)
	}
	return sub.Zone, nil
}

// attachInterfaces makes or attaches the interfaces of a new instance.
func attachInterfaces(tx *records.Tx, i *records.Instance, in *RunInput, mbps int) error {
	for n := range in.Interfaces {
		r := &in.Interfaces[n]
		at := network.Attach{Instance: i.ID, DeviceIndex: r.DeviceIndex,
			DeleteOnTermination: !r.Keep && r.Existing == "", Mbps: mbps,
			HostnameType: in.HostnameType, ResourceNameA: in.ResourceNameA,
			ResourceNameAAAA: in.ResourceNameAAAA}
		var eni *network.Interface
		var err error
		if r.Existing != "" {
			eni, err = tx.Network().Attach(r.Existing, at)
		} else {
			spec := r.InterfaceSpec
			spec.Zone, spec.Attach, spec.Tags = i.Zone, &at, in.InterfaceTags
			eni, err = tx.Network().CreateInterface(spec)
		}
		if err != nil {
			return err
		}
		if n == 0 {
			i.Interface, i.VPC, i.Subnet, i.Zone = eni.ID, eni.VPC, eni.Subnet, eni.Zone
			i.PrivateIP = eni.Addresses[0].Private.String()
		}
	}
	return nil
}

// Prototype returns an instance with the fields that all instances of the call share, and its image.
func (s *Service) Prototype(v kv.View, account string, in *RunInput) (*records.Instance, *records.Image, error) {
	img, err := s.store.LaunchableImage(v, account, in.Image)
	if err != nil {
		return nil, nil, err
	}
	name := cmp.Or(in.Type, DefaultType)
	t, ok := s.cfg.Types(name)
	if !ok {
		return nil, nil, records.InvalidValuef("Invalid value '%s' for InstanceType.", name)
	}
	if err := t.checkInterfaces(len(in.Interfaces)); err != nil {
		return nil, nil, err
	}
	if !t.supports(img.Architecture) {
		return nil, nil,
			records.InvalidValuef("The architecture '%s' of the specified instance type does not match the "+
				"architecture '%s' of the specified AMI. "+
				"Specify an instance type and an AMI that have matching architectures, and try again.",
				strings.Join(t.Architectures, ", "), img.Architecture)
	}
	i := &records.Instance{
		Account: account, ClientToken: in.Token.Token, Image: img.ID, Type: t.Name, VCPUs: t.VCPUs,
		MemoryMiB:    t.MemoryMiB,
		Architecture: img.Architecture, RootName: img.RootName, Source: img.Source,
		Metadata:         in.Metadata.OrDefault(img),
		ShutdownBehavior: cmp.Or(in.ShutdownBehavior, "stop"), NoTerminate: in.NoTerminate, NoStop: in.NoStop,
		NoRecovery: in.NoRecovery, Monitoring: in.Monitoring,
		EBSOptimized: in.EBSOptimized, CanHibernate: in.CanHibernate, State: records.Pending,
		Desired: records.Running, Boot: 1, Fleet: in.Fleet, Capacity: in.Capacity,
	}
	if err := s.setCPU(i, t, in.CPU); err != nil {
		return nil, nil, err
	}
	if t.Credits != "" {
		i.CPUCredits = cmp.Or(in.CPUCredits, t.Credits)
	} else if in.CPUCredits != "" {
		return nil, nil, errs.New(errs.Invalid, records.InvalidCombination,
			"The instance type %s does not support CPU credits.", t.Name)
	}
	if in.Key != "" {
		k, err := s.cfg.Keys(v, account, in.Key)
		if err != nil {
			return nil, nil, err
		}
		i.KeyName, i.PublicKey = k.Name, k.OpenSSH
	}
	return i, img, nil
}

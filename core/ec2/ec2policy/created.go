package ec2policy

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// The functions of this file return the condition keys of resources that an action is about to create. The keys
// describe the final resource, defaults included: leaving a parameter out must not get a request past a policy.

// Instance holds the settings of an instance that policies can test.
type Instance struct {
	Type, Zone, ProfileARN         string
	PlacementGroupARN              string
	EBSOptimized, Spot, NoRecovery bool
	Metadata                       records.MetadataOptions
}

// InstanceKeys returns the keys of a new instance.
func InstanceKeys(i Instance) Keys {
	k := Keys{}
	i.addKeys(k)
	return k
}

func (i Instance) addKeys(k Keys) {
	k.Set("instancetype", i.Type)
	k.Set("instancemarkettype", "on-demand")
	if i.Spot {
		k.Set("instancemarkettype", "spot")
	}
	k.Set("instanceautorecovery", "default")
	if i.NoRecovery {
		k.Set("instanceautorecovery", "disabled")
	}
	k.Set("instancebandwidthweighting", "default")
	k.Set("cpuoptionsamdsevsnp", "disabled")
	k.Set("placementgroup", i.PlacementGroupARN)
	k.Set("instanceprofile", i.ProfileARN)
	k.Set("availabilityzone", i.Zone)
	k.Set("ebsoptimized", strconv.FormatBool(i.EBSOptimized))
	k.Set("instancemetadatatags", cmp.Or(i.Metadata.Tags, "disabled"))
	k.Set("metadatahttptokens", i.Metadata.Tokens)
	k.Set("metadatahttpendpoint", i.Metadata.Endpoint)
	k.Set("metadatahttpputresponsehoplimit", strconv.Itoa(i.Metadata.HopLimit))
}

// VolumeKeys returns the condition keys of a new volume. Values that the request omits come from the image's mapping m,
// from the snapshot, and from the settings of the account.
func (a *Authorizer) VolumeKeys(
	ctx context.Context, account, zone string, m records.Mapping, r compute.DiskRequest,
) (Keys, error) {
	if r.Snapshot != "" && r.Snapshot != m.Snapshot {
		m.Snapshot, m.Encrypted = r.Snapshot, false
		if p, err := a.cfg.Snapshots.Snapshot(ctx, account, r.Snapshot); err == nil {
			m.SizeGiB, m.Encrypted = max(m.SizeGiB, p.SizeGiB), p.Key.Encrypted()
		} else if err := StoreFailure(err); err != nil {
			return nil, err
		}
	}
	orElse := func(requested *int, otherwise int) int { return cmp.Or(*cmp.Or(requested, new(0)), otherwise) }
	m.SizeGiB, m.IOPS = orElse(r.SizeGiB, m.SizeGiB), orElse(r.IOPS, m.IOPS)
	m.Throughput, m.Type = orElse(r.Throughput, m.Throughput), cmp.Or(r.Type, m.Type)
	if m.SizeGiB != 0 {
		m.Type = cmp.Or(m.Type, "gp2")
	}
	settings, err := a.cfg.Compute.Settings(ctx, account)
	if err != nil {
		return nil, err
	}
	m.Encrypted = m.Encrypted || settings.Encrypt || r.Encryption.On
	k := Keys{}
	k.Set("availabilityzone", zone)
	if m.Encrypted {
		key, err := a.keyOfVolume(ctx, account, r.Encryption.Key, m.Snapshot, settings.Key)
		if err != nil {
			return nil, err
		}
		k.Set("kmskeyid", key)
	}
	a.addVolumeKeys(k, m)
	return k, nil
}

// keyOfVolume returns the KMS key that [volumekey.Service.NewKey] will choose for an encrypted volume.
func (a *Authorizer) keyOfVolume(ctx context.Context, account, name, snapshot, ofAccount string) (string, error) {
	if name == "" && snapshot != "" {
		if p, err := a.cfg.Snapshots.Snapshot(ctx, account, snapshot); err == nil && p.Account == account {
			name = p.Key.ARN
		} else if err := StoreFailure(err); err != nil {
			return "", err
		}
	}
	return a.cfg.Compute.KeyPolicyName(ctx, account, cmp.Or(name, ofAccount, volumekey.DefaultKey))
}

func (a *Authorizer) addVolumeKeys(k Keys, m records.Mapping) {
	for name, n := range map[string]int{
		"volumesize": m.SizeGiB, "volumeiops": m.IOPS, "volumethroughput": m.Throughput,
	} {
		if n != 0 {
			k.Set(name, strconv.Itoa(n))
		}
	}
	k.Set("volumetype", m.Type)
	k.Set("encrypted", strconv.FormatBool(m.Encrypted))
	if m.Snapshot != "" {
		k.Set("parentsnapshot", a.ARN("", "snapshot", m.Snapshot))
	}
}

// InterfaceKeys returns the keys of a new network interface in a subnet, which is nil if it does not exist.
func (a *Authorizer) InterfaceKeys(sub *network.Subnet) Keys {
	k := Keys{}
	if sub != nil {
		a.AddVPC(k, sub.Account, sub.VPC)
		k.Set("subnet", a.ARN(sub.Account, "subnet", sub.ID))
		k.Set("availabilityzone", sub.Zone)
	}
	return k
}

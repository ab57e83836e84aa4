package server

import (
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// typesOf returns the function by which package compute finds an instance type.
func typesOf(catalogue *instancetype.Catalogue) func(string) (compute.InstanceType, bool) {
	return func(name string) (compute.InstanceType, bool) {
		t, ok := catalogue.Get(name)
		if !ok {
			return compute.InstanceType{}, false
		}
		return compute.InstanceType{
			Name: t.Name, VCPUs: t.VCPUs, MemoryMiB: t.MemoryMiB, Architectures: t.Architectures,
			Credits: t.DefaultCredits(), MaxInterfaces: t.MaxInterfaces, ThreadsPerCore: t.ThreadsPerCore,
			Mbps: t.Mbps(),
		}, true
	}
}

// keyPair returns a key pair for package compute.
func keyPair(v kv.View, account, name string) (compute.KeyPair, error) {
	p, err := keypair.Get(v, account, name)
	return compute.KeyPair{Name: p.Name, OpenSSH: p.PublicKey}, err
}

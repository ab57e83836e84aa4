package network

import "github.com/aureole-cloud/aureole/core/base/ids"

// ClassicGroupName is the name of the security group that classic load balancers get in an account's default VPC
// if they name no group. Source: "Configure security groups for your Classic Load Balancer" in AWS's guide.
const ClassicGroupName = "default_elb_shared"

// ClassicGroup returns the id of the group with the name [ClassicGroupName] in a VPC, or "".
func (a *Account) ClassicGroup(vpc string) string {
	st := a.rlock()
	defer a.runlock()
	return orZero(st.names, groupName(vpc, ClassicGroupName)).ID
}

// EnsureClassicGroup is like [Account.ClassicGroup], but creates the group if it is missing, with the given TCP ports
// open to 0.0.0.0/0. A group that exists keeps its rules.
func (tx *Tx) EnsureClassicGroup(vpc string, ports []int) (id string, err error) {
	err = tx.locked(func() error {
		if id = orZero(tx.state().names, groupName(vpc, ClassicGroupName)).ID; id != "" {
			return nil
		}
		var ingress []Rule
		for _, port := range ports {
			ingress = append(ingress,
				Rule{ID: ids.New(ids.SecurityGroupRule), Protocol: TCP, From: port, To: port, CIDR: anywhere4()})
		}
		g, err := tx.createGroup(GroupSpec{
			VPC: vpc, Name: ClassicGroupName,
			Description: "For classic load balancers that were created without a security group",
		}, ingress)
		if err == nil {
			id = g.ID
		}
		return err
	})
	return id, err
}

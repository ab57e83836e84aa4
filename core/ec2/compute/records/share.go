package records

import (
	"context"
	"errors"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// shares defines a compute-only host's share, the subset of rows that is replicated to it: its own instances and
// volumes, its work, and the images that its accounts can launch.
func shares() share.Rules {
	all := share.Rules{
		{Prefix: ImagePrefix, Route: routeImage},
		{Prefix: FastRestorePrefix, Route: func(key, value []byte, to *share.Routes) error {
			// "ho" is the MessagePack key of FastRestore.Host.
			to.Add(key, share.Node(controlstore.Field("ho")(key, value)))
			return nil
		}},
	}
	for _, prefix := range []string{AssignmentPrefix, VolumeWorkPrefix, ObsoleteVolumePrefix} {
		all = append(all, share.Rule{Prefix: prefix, ByNode: true})
	}
	return append(share.Rules{{Prefix: InstancePrefix, Route: routeInstance},
		{Prefix: VolumePrefix, Route: routeVolume},
		// routeInstance adds these rows.
		{Prefix: TerminatedPrefix, Route: func(_, _ []byte, _ *share.Routes) error { return nil }}},
		append(all, hostShares()...)...)
}

func routeInstance(key, value []byte, to *share.Routes) error {
	var i Instance
	if err := Schema.Decode(value, &i); err != nil {
		return err
	}
	// Send the instance to its hosts, subscribe them to its VPC, and tell the VPC's other hosts their addresses.
	for _, host := range i.AssignedTo() {
		to.Add(key, share.Node(host))
		to.Link(share.Node(host), network.MemberTopic(i.VPC))
		to.AddSummary(HostRow(host), network.NeighborTopic(i.VPC))
	}
	switch i.State {
	case Terminated: // its host keeps the console while that row exists
		to.Add(TerminatedRow(i.Changed, i.Account, i.ID), share.Node(i.Host))
	case Stopped:
	default: // other hosts get a summary: an Instance with only Host set
		to.Summary = msgp.AppendString(msgp.AppendString(msgp.AppendMapHeader([]byte{byte(Schema)}, 1), "ho"), i.Host)
	}
	return nil
}

func routeImage(key, value []byte, to *share.Routes) error {
	var img Image
	err := Schema.Decode(value, &img)
	isOrganization := func(name string) bool { return len(name) != AccountIDLength }
	if img.Public || slices.ContainsFunc(img.Shared, isOrganization) {
		to.Add(key, share.AllNodes)
		return err
	}
	for _, account := range append(img.Shared, img.Account) {
		to.Add(key, controlstore.AccountTopic(account))
	}
	return err
}

func routeVolume(key, value []byte, to *share.Routes) error {
	var d Volume
	err := Schema.Decode(value, &d)
	to.Add(key, share.Node(d.Host), share.Node(d.MirrorHost))
	// The primary host follows its mirror's host record, or all host changes while it still needs a mirror.
	if d.MirrorHost != "" {
		to.Link(share.Node(d.Host), hostTopic(d.MirrorHost))
	} else if d.Mirrored {
		to.Link(share.Node(d.Host), placingTopic)
	}
	return err
}

// HasShare reports whether this node replicates only its share of the rows.
func (s *Store) HasShare() bool { return kv.ShareOf(s.kv) != nil }

// HostView is like View, but the view may contain only the host's share. It is as up to date as any other view, and
// costs that host one small RPC regardless of how much f reads.
func (s *Store) HostView(ctx context.Context, host string, f func(kv.View) error) error {
	if own := kv.ShareOf(s.kv); own != nil && own.Node() != host {
		return s.View(ctx, f)
	}
	return s.ShareView(ctx, f)
}

// ShareView is HostView for this node.
func (s *Store) ShareView(ctx context.Context, f func(kv.View) error) error {
	own := kv.ShareOf(s.kv)
	if own == nil {
		return s.View(ctx, f)
	}
	v, err := own.View(ctx)
	if err != nil {
		return err
	}
	return errors.Join(f(v), v.Close())
}

package table

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// Declaration describes a package's control shard rows to the rest of the server.
type Declaration struct {
	Prefixes []string // the key of each row begins with one of them
	// Families describes which account the rows belong to, if the account does not follow the prefix in their keys.
	Families []controlstore.Family
	Hosts    share.Rules // no compute-only host gets a row without a rule
	Sealed   []SealedRows
	Quotas   quota.Names
	Tagged   []Tagged
	Meters   []meter.Meter
	Products meter.Products // the usage types of the service's meters and counters

	// Authority has an entry for each of the Prefixes, or for those rows below it that store authority.
	Authority []AuthorityRows
}

// SealedRows describes rows that contain secrets which are sealed with the master key.
type SealedRows struct {
	Prefix string
	// Rewrite decodes a row, calls visit for each sealed secret in it, and returns the row with visit's changes. It may
	// return nil if it has not called visit.
	Rewrite func(row, value []byte, visit func(context string, sealed *[]byte)) ([]byte, error)
	// Guard, if not empty, is a row without a value whose revision the package's own changes depend on, instead of the
	// revisions of the rows that they write.
	Guard string
}

// Tagged lists resources that can have tags.
type Tagged struct {
	Service string // in their ARNs
	// Each calls found with the part of the ARN after the account, and the tags, of each resource of an account.
	Each func(ctx context.Context, v kv.View, account string, found func(resource string, tags tags.Set)) error
}

// Join returns the declaration of all rows of some declarations.
func Join(parts ...Declaration) (all Declaration) {
	for _, d := range parts {
		all.Prefixes = append(all.Prefixes, d.Prefixes...)
		all.Families = append(all.Families, d.Families...)
		all.Hosts = append(all.Hosts, d.Hosts...)
		all.Sealed = append(all.Sealed, d.Sealed...)
		all.Quotas = append(all.Quotas, d.Quotas...)
		all.Tagged = append(all.Tagged, d.Tagged...)
		all.Authority = append(all.Authority, d.Authority...)
		all.Meters = append(all.Meters, d.Meters...)
		all.Products = append(all.Products, d.Products...)
	}
	return all
}

// Has reports whether a row is declared.
func (d *Declaration) Has(key string) bool {
	return slices.ContainsFunc(d.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// Quotas returns the declaration of quotas that no [Table] charges, with their counters.
func Quotas(names ...quota.Name) Declaration {
	d := Declaration{Quotas: names}
	for _, name := range names {
		d.Prefixes = append(d.Prefixes, name.CounterPrefix())
	}
	d.Authority = NoAuthority(d.Prefixes...)
	return d
}

// Common declares what all services share: quotas, client tokens, and the tags of EC2's resources.
func Common() Declaration {
	return Declaration{
		Prefixes: []string{quota.RowPrefix, quota.LimitsPrefix, idempotency.RowPrefix, tags.RowPrefix},
		// Apart from counters, quota rows are created only by the operator.
		Families: slices.Concat(controlstore.Unowned(quota.RowPrefix), controlstore.Uncounted(quota.DefinedPrefix),
			[]controlstore.Family{
				{Prefix: quota.CounterPrefix, Unowned: true, Owner: controlstore.AccountAtEnd},
				{Prefix: quota.LimitsPrefix, Unowned: true, Owner: quota.OwnerOfLimits},
			}),
		Authority: NoAuthority(quota.RowPrefix, quota.LimitsPrefix, idempotency.RowPrefix, tags.RowPrefix),
		Quotas:    quota.Common(),
		Tagged:    []Tagged{{Service: "ec2", Each: tags.EachResource}},
		Meters:    []meter.Meter{{Prefix: tags.RowPrefix, Read: readEC2Tags}},
		Products:  meter.Products{meter.DataTransfer()},
	}
}

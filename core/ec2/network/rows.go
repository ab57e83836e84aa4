package network

import (
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RowPrefix is the key prefix of all rows in this package.
const RowPrefix = "net."

// The prefixes of the rows that compute-only hosts may write.
const (
	InterfacePrefix = RowPrefix + string(rune(tagInterface))
	SubnetPrefix    = RowPrefix + string(rune(tagSubnet))
	PrivatePrefix   = RowPrefix + string(rune(tagPrivate)) // followed by SUBNET/ADDRESS
	PublicPrefix    = RowPrefix + string(rune(tagPublic))
	ElasticIPPrefix = RowPrefix + string(rune(tagElasticIP))
	FlowLogPrefix   = RowPrefix + string(rune(tagFlowLog))
	CounterPrefix   = RowPrefix + string(rune(tagCounter)) // followed by a name from usersOf or quotaOf
)

// Row tags. The byte after RowPrefix identifies a row's type.
const (
	tagVPC         = 'v'
	tagSubnet      = 's'
	tagGroup       = 'g'
	tagInterface   = 'e'
	tagTable       = 'r'
	tagGateway     = 'w'
	tagACL         = 'l'
	tagDHCP        = 'o'
	tagElasticIP   = 'a'
	tagNAT         = 'N'
	tagFrontend    = 'B'
	tagEgressOnly  = 'W'
	tagPeering     = 'P'
	tagEndpoint    = 'E'
	tagPrefixList  = 'L'
	tagReservation = 'R'
	tagFlowLog     = 'F'
	tagListVersion = 'V' // prefix list, version -> the list as it was
	tagIPv6Block   = 'x' // IPv6 block -> VPC
	tagDefaults    = 'd' // account -> its default VPC
	tagPrivate     = 'i' // subnet, address -> interface
	tagPublic      = 'p' // address -> interface or allocation
	tagName        = 'n' // VPC, group name -> group
	tagRule        = 'u' // rule -> the group that contains it
	tagCounter     = 'c' // name of a counter -> a number, not a record
)

func rowKey(tag byte, id string) []byte {
	return append(append(append(make([]byte, 0, len(RowPrefix)+1+len(id)), RowPrefix...), tag), id...)
}

// families declares which account's metadata budget each of this package's rows is charged to.
func families() []controlstore.Family {
	prefix := func(tag byte) string { return string(rowKey(tag, "")) }
	// heldBy charges a row like the resource whose id is in its field "i". Below, field "a" is the account.
	heldBy := func(tag, holder byte) controlstore.Family {
		return controlstore.Family{Prefix: prefix(tag), Weight: controlstore.Indexed,
			Parent: func(key, value []byte) []byte {
				return rowKey(holder, controlstore.Field("i")(key, value))
			}}
	}
	// Public address rows and defaults rows need no budget: the pool bounds the former, and an account has only one of
	// the latter.
	return append(slices.Concat(controlstore.Unowned(prefix(tagPublic), prefix(tagCounter)),
		controlstore.Uncounted(prefix(tagDefaults), prefix(tagCounter)+"q")),
		controlstore.Family{Prefix: RowPrefix, Weight: controlstore.Indexed, Owner: controlstore.Field("a")},
		controlstore.Family{Prefix: prefix(tagEndpoint), Weight: controlstore.Parsed, Owner: controlstore.Field("a")},
		heldBy(tagIPv6Block, tagVPC),
		controlstore.Family{Prefix: prefix(tagPrivate), Unowned: true}, // charged as part of the interface
		controlstore.Family{Prefix: prefix(tagInterface), Weight: controlstore.Indexed, Owner: controlstore.Field("a"),
			Lists: []string{"p", "p6"}},
		heldBy(tagName, tagGroup), heldBy(tagRule, tagGroup))
}

// splitRow is the inverse of rowKey.
func splitRow(key []byte) (tag byte, id string, ok bool) {
	if len(key) <= len(RowPrefix) || string(key[:len(RowPrefix)]) != RowPrefix {
		return 0, "", false
	}
	return key[len(RowPrefix)], string(key[len(RowPrefix)+1:]), true
}

// privateName and groupName build two-part row ids. They are unambiguous, because the first part is a resource id,
// which contains no slash.
func privateName(subnet string, a netip.Addr) string { return subnet + "/" + a.String() }
func groupName(vpc, name string) string              { return vpc + "/" + name }

// usersOf returns the name of the counter of a resource's users. It must be zero before the resource can be deleted.
func usersOf(id string) string { return "u" + id }

// quotaOf returns the name of the counter of an account's or a VPC's resources of one kind.
func quotaOf(owner, what string) string { return "q" + owner + "/" + what }

// schema is the version of every record of this package.
const schema controlstore.Schema = 1

// The text forms of addresses in records. Empty text means no address.

func addrText(a netip.Addr) (string, error) {
	if !a.IsValid() {
		return "", nil
	}
	return a.String(), nil
}

func textAddr(s string) (netip.Addr, error) {
	if s == "" {
		return netip.Addr{}, nil
	}
	return netip.ParseAddr(s)
}

func prefixText(p netip.Prefix) (string, error) {
	if !p.IsValid() {
		return "", nil
	}
	return p.String(), nil
}

func textPrefix(s string) (netip.Prefix, error) {
	if s == "" {
		return netip.Prefix{}, nil
	}
	return netip.ParsePrefix(s)
}

// versioned is a record in memory with its revision.
type versioned[T any] struct {
	v   *T
	rev kv.Index
}

package launch

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Parameters holds launch settings, keyed by their dotted names in RunInstances, such as
// "BlockDeviceMapping.1.Ebs.VolumeSize". The versions of launch templates are stored in this form.
type Parameters map[string]string

// members groups the parameters by the first component of their names, and strips that component. A field's own value
// has the name "".
func (p Parameters) members() map[string]Parameters {
	all := map[string]Parameters{}
	for name, value := range p {
		first, rest, _ := strings.Cut(name, ".")
		if all[first] == nil {
			all[first] = Parameters{}
		}
		all[first][rest] = value
	}
	return all
}

// Items returns the members of a list in their order. It returns nil if p is not a list.
func (p Parameters) Items() []Parameters {
	members, numbers := p.members(), map[string]int{}
	for name := range members {
		n, err := strconv.Atoi(name)
		if err != nil {
			return nil
		}
		numbers[name] = n
	}
	var list []Parameters
	byNumber := func(a, b string) int { return cmp.Or(cmp.Compare(numbers[a], numbers[b]), cmp.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(members), byNumber) {
		list = append(list, members[name])
	}
	return list
}

// Put adds member's parameters under the prefix name. It is the inverse of [Parameters.Take].
func (p Parameters) Put(name string, member Parameters) {
	for rest, value := range member {
		p[strings.TrimSuffix(name+"."+rest, ".")] = value
	}
}

// Take removes a field and returns it.
func (p Parameters) Take(name string) Parameters {
	member := p.members()[name]
	maps.DeleteFunc(p, func(full, _ string) bool { return full == name || strings.HasPrefix(full, name+".") })
	return member
}

// Override returns p with the values of over. Structures are merged and lists are replaced.
func (p Parameters) Override(over Parameters) Parameters { return merge(p, over, nil) }

// itemKeys names the lists whose items a launch merges with the items of its template, and for each list the field that
// identifies an item.
var itemKeys = map[string]string{
	"BlockDeviceMapping": "DeviceName", "NetworkInterface": "DeviceIndex",
	"TagSpecification": "ResourceType", "Tag": "Key",
}

// merge is like Override, but merges the items of the lists in keys.
func merge(base, over Parameters, keys map[string]string) Parameters {
	members, out := base.members(), Parameters{}
	for name, member := range over.members() {
		_, scalar := member[""]
		switch items := member.Items(); {
		case keys[name] != "" && items != nil:
			member = mergeItems(members[name].Items(), items, keys[name], keys)
		case name == "IamInstanceProfile", name == "CapacityReservationSpecification":
			// Replaced whole: their fields are mutually exclusive.
		case !scalar && items == nil:
			member = merge(members[name], member, keys)
		}
		members[name] = member
	}
	for name, member := range members {
		out.Put(name, member)
	}
	return out
}

// mergeItems merges each item of over into the item with the same value for the field key, or appends it if there is
// none.
func mergeItems(items, over []Parameters, key string, keys map[string]string) Parameters {
	index, out := map[string]int{}, Parameters{}
	for i, item := range items {
		index[item[key]] = i
	}
	for _, item := range over {
		if i, ok := index[item[key]]; ok {
			items[i] = merge(items[i], item, keys)
			// Merge only once, so that a duplicate in over remains a separate item.
			delete(index, item[key])
		} else {
			items = append(items, item)
		}
	}
	for i, item := range items {
		out.Put(strconv.Itoa(i+1), item)
	}
	return out
}

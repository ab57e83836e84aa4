package cluster

import (
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// rulesOfFollower returns the rules that all servers of a cluster with some version apply.
func rulesOfFollower(all share.Rules, version kv.Version) share.Rules {
	return slices.DeleteFunc(slices.Clone(all), func(r share.Rule) bool { return r.Since > version })
}

// rulesOfServer returns rules by which a row reaches all nodes until the cluster has the version of the row's rule.
func rulesOfServer(all share.Rules) share.Rules {
	before := func(v kv.Version) string { return share.Topic("before", strconv.Itoa(int(v))) }
	all = slices.Clone(all)
	for i, rule := range all {
		if rule.Since != 0 {
			all[i].Route = func(key, value []byte, to *share.Routes) error {
				if to.Add(key, before(rule.Since)); rule.Route == nil {
					return nil
				}
				return rule.Route(key, value, to)
			}
		}
	}
	return append(all, share.Rule{Prefix: versionRow, Route: func(key, value []byte, to *share.Routes) error {
		to.Add(key, share.Everybody)
		reached, err := strconv.Atoi(string(value))
		for v := kv.Version(reached) + 1; v <= kv.ProgramVersion; v++ {
			to.Link(share.Everybody, before(v))
		}
		return err
	}})
}

package provider

import (
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// The Memo (persistent state) of a RecordSet or RecordSetGroup has one key for each DNS record that the resource owns;
// see recordKey.

const (
	recordType    = "AWS::Route53::RecordSet"
	recordMembers = "Name Type SetIdentifier Weight Failover MultiValueAnswer TTL ResourceRecords AliasTarget " +
		"HealthCheckId"
	// ifClaimed is the Memo value for a record that the resource owns only if it also holds the record's claim, an
	// exclusive reservation (see stack.Claim).
	ifClaimed = "claimed"
)

func recordResource() *resource {
	// {1} to {4} are the parts of the physical ID; see id below.
	ownKey := func(j *job) string {
		return recordKey(text(j.value("{2}")),
			object{"Name": j.value("{1}"), "Type": j.value("{3}"), "SetIdentifier": j.value("{4}")})
	}
	return &resource{
		service: "route53", id: "{Name}|{HostedZoneId}|{Type}|{SetIdentifier}",
		handled: recordMembers + " Comment HostedZoneId HostedZoneName",
		view:    "Ref={1} ResourceRecords={ResourceRecords.Value} -Name",
		adjust:  func(t *stack.Type) { t.Volatile, t.DeleteFirst = []string{""}, true },
		prepare: func(j *job) {
			zone := zoneOf(j, j.given)
			j.given["HostedZoneId"] = zone
			j.Claims = []string{recordClaim(recordKey(zone, j.given))}
		},
		derive: func(_ *job, p object) {
			if name := get(p, "AliasTarget.DNSName"); name != nil {
				set(p, "AliasTarget.DNSName", domainName(name))
			}
			p["Record"] = recordOf(p)
		},
		create: calls{`ChangeResourceRecordSets HostedZoneId={2} ChangeBatch.Comment ChangeBatch.Changes.Action=CREATE
			ChangeBatch.Changes.ResourceRecordSet={Record}`},
		apply: func(j *job) {
			if j.Previous == nil {
				return
			}
			id := text(j.value("{Name}|{2}|{Type}|{SetIdentifier}"))
			if strings.Count(id, "|") != 3 {
				j.fail("The names of this resource must not contain '|'.")
			}
			// An empty Memo value marks the record as owned unconditionally.
			j.Memo[ownKey(j)] = ""
			applyRecords(j, object{recordKey(text(j.value("{2}")), j.given): j.given["Record"]}, j.old["Record"])
			if j.err == nil {
				j.ID = id
			}
		},
		deleting: func(j *job) {
			j.Memo[ownKey(j)] = ""
			applyRecords(j, nil, nil)
		},
		describe: func(j *job) any { return findRecord(j, ownKey(j)) },
	}
}

func recordGroupResource() *resource {
	return &resource{
		service: "route53", id: "{token}",
		handled: "Comment HostedZoneId HostedZoneName" +
			strings.ReplaceAll(" HostedZoneId HostedZoneName "+recordMembers, " ", " RecordSets."),
		adjust: func(t *stack.Type) { t.Volatile, t.DeleteFirst = []string{"", "Id"}, true },
		apply: func(j *job) {
			wanted := groupRecords(j)
			applyRecords(j, wanted, mapItems(j.old["RecordSets"], func(p object) any { return recordOf(p) }))
			if j.err == nil && j.Previous == nil {
				j.ID = generatedName(j.Request, 128)
			}
		},
		deleting: func(j *job) { applyRecords(j, nil, nil) },
	}
}

// recordKey identifies a DNS record.
func recordKey(zone string, p object) string {
	return text(compact(object{
		"Zone": zone, "Name": domainName(p["Name"]), "Type": p["Type"], "Set": text(p["SetIdentifier"]),
	}))
}

func recordClaim(key string) string { return stack.Claim(recordType, key) }

// reserveRecords claims the records that the resource does not own yet, and waits for the claims to commit. It fails if
// one of those records already exists.
func reserveRecords(j *job, keys []string) {
	// Forget the records whose claim the resource does not hold.
	for key, state := range j.Memo {
		if state == ifClaimed && !slices.Contains(j.Claims, recordClaim(key)) {
			delete(j.Memo, key)
		}
	}
	added := except(keys, template.Names(j.Memo))
	for _, key := range added {
		if findRecord(j, key) != nil {
			j.fail("The record %s already exists.", key)
		}
	}
	if j.err != nil || len(added) == 0 {
		return
	}
	for _, key := range added {
		j.Memo[key] = ifClaimed
		j.Claims = append(j.Claims, recordClaim(key))
	}
	j.wait("the commit")
}

// applyRecords makes the resource's records match the desired ones, which are indexed by key. previous lists the
// records of the previous template.
func applyRecords(j *job, wanted object, previous any) {
	keys, unchanged := template.Names(wanted), texts(previous)
	reserveRecords(j, keys)
	// Only the Memo keys that are JSON objects are records.
	obsolete := slices.DeleteFunc(except(template.Names(j.Memo), keys), func(key string) bool { return key[0] != '{' })
	changes := map[string]map[string][]any{} // keyed by zone and name
	for _, key := range slices.Concat(obsolete, keys) {
		var have any
		j.try("NotFound", func() { have = findRecord(j, key) })
		change := object{"Action": "UPSERT", "ResourceRecordSet": wanted[key]}
		switch {
		case have == nil && wanted[key] == nil:
			continue
		case have == nil:
			change["Action"] = "CREATE"
		case wanted[key] == nil:
			change = object{"Action": "DELETE", "ResourceRecordSet": have}
		case slices.Contains(unchanged, text(wanted[key])):
			continue
		}
		zone, name := text(get(document(key), "Zone")), text(get(document(key), "Name"))
		if changes[zone] == nil {
			changes[zone] = map[string][]any{}
		}
		changes[zone][name] = append(changes[zone][name], change)
	}
	for _, zone := range template.Names(changes) {
		for _, batch := range recordBatches(changes[zone]) {
			j.send("route53", "ChangeResourceRecordSets", object{
				"HostedZoneId": zone, "ChangeBatch": object{"Comment": j.given["Comment"], "Changes": batch},
			})
		}
	}
	if j.err != nil {
		return
	}
	for _, key := range obsolete {
		delete(j.Memo, key)
	}
	j.Claims = except(j.Claims, opt.Map(obsolete, recordClaim))
}

// recordBatches groups changes into batches. There is a single batch, which Route 53 applies atomically, unless the
// changes exceed its limits. Even then the changes to one name stay together, because resolvers cache the absence of a
// name.
func recordBatches(byName map[string][]any) (batches [][]any) {
	const maxValues, maxCharacters = 1000, 32_000
	names := template.Names(byName)
	aliases := func(name string) int { return min(1, len(list(get(byName[name], "ResourceRecordSet.AliasTarget")))) }
	// Alias targets must be created first.
	slices.SortStableFunc(names, func(a, b string) int { return aliases(a) - aliases(b) })
	freeValues, freeCharacters := 0, 0
	for _, name := range names {
		values, characters := 0, 0
		// An UPSERT counts twice.
		for _, change := range slices.Concat(byName[name], list(get(byName[name], "Action=UPSERT"))) {
			records := get(change, "ResourceRecordSet.ResourceRecords")
			data := texts(firstNonEmpty(get(records, "Value"), records))
			values += max(1, len(data))
			characters += len(strings.Join(data, ""))
		}
		if values > freeValues || characters > freeCharacters {
			batches = append(batches, nil)
			freeValues, freeCharacters = maxValues, maxCharacters
		}
		batches[len(batches)-1] = append(batches[len(batches)-1], byName[name]...)
		freeValues -= values
		freeCharacters -= characters
	}
	return batches
}

// domainName normalizes a DNS name: lowercase, with a trailing dot, and with Route 53's octal escapes decoded.
func domainName(v any) string {
	name := text(v)
	if plain, err := strconv.Unquote(`"` + name + `"`); err == nil {
		name = plain
	}
	return strings.TrimSuffix(strings.ToLower(name), ".") + "."
}

func recordOf(p object) object {
	record := object{}
	for _, name := range words(recordMembers) {
		set(record, name, firstNonEmpty(p[name]))
	}
	if record["AliasTarget"] != nil {
		set(record, "AliasTarget.EvaluateTargetHealth",
			firstNonEmpty(get(p, "AliasTarget.EvaluateTargetHealth"), false))
	}
	return record
}

// zoneOf returns the hosted zone id for the HostedZoneId or HostedZoneName in p.
func zoneOf(j *job, p object) string {
	if !isEmpty(p["HostedZoneId"]) {
		return after(p["HostedZoneId"], "/")
	}
	found := list(j.with(domainName(p["HostedZoneName"]), "ListHostedZones > HostedZones.Name={item}.Id"))
	if len(found) != 1 {
		j.fail("HostedZoneName must name exactly one hosted zone, but %d zones are named '%s'.", len(found),
			text(p["HostedZoneName"]))
	}
	return after(first(found), "/")
}

// groupRecords returns the records of a group by key.
func groupRecords(j *job) object {
	places, common := object{}, ""
	if firstNonEmpty(j.given["HostedZoneId"], j.given["HostedZoneName"]) != nil {
		common = zoneOf(j, j.given)
	}
	for _, item := range list(j.given["RecordSets"]) {
		p, zone := copyOf(item), common
		if zone == "" {
			zone = zoneOf(j, p)
		}
		place := recordKey(zone, p)
		if places[place] != nil {
			j.fail("The group has the record %s twice.", place)
		}
		places[place] = recordOf(p)
	}
	return places
}

func findRecord(j *job, key string) any {
	place := copyOf(document(key))
	record := j.with(place, `ListResourceRecordSets HostedZoneId={item.Zone} MaxItems=1 StartRecordName={item.Name}
		StartRecordType={item.Type} StartRecordIdentifier={item.Set}`+
		" > ResourceRecordSets.Type={item.Type}.SetIdentifier={item.Set}.0")
	if domainName(get(record, "Name")) != domainName(place["Name"]) {
		return nil
	}
	return record
}

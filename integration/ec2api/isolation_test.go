//go:build system

package ec2api

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	placeholder = regexp.MustCompile(`\{([a-z0-9]+)\}`)
	anyID       = regexp.MustCompile(`\b[a-z-]+-[0-9a-f]{17}\b`)
	varying     = regexp.MustCompile(`(?i)<requestId>[^<]*|[0-9a-f]{17}|[0-9]{12}|20[0-9-]{8}T[0-9:.]+Z`)
)

// A second account with the same kinds of resources sends every request of the refusal tables, which cover every built
// action. Each id in a request is replaced by the id of the first account's resource: one at a time, and all together.
// The response must be the same as for an id that does not exist, must reveal nothing of the first account, and nothing
// in that account may change.
func TestAccountsAreIsolated(t *testing.T) {
	victim := newFixture(t)
	victim.gateways()
	victim.disks()
	victim.storedImage()
	victim.recycleBin()
	victim.idleFleets()
	f := &fixture{
		t: t, s: victim.s, eve: victim.user("trent", ""), owner: victim.user("mallory", ""),
		names: maps.Clone(victim.names),
	}
	f.names["account"] = accountOf(t, f.owner, f.s)
	f.names["image"] = importEmpty(t, f.s, "--name", "public", "--public")
	images, _ := f.ask(t, victim.owner, "Action=DescribeImages&Filter.1.Name=is-public&Filter.1.Value.1=true")
	public := anyID.FindAllString(string(images.Body), -1) // the operator's image, and its snapshot
	f.mine()
	services, _ := f.ask(t, f.owner, "Action=DescribeVpcEndpointServices") // the server's own, for all accounts
	public = append(public, regexp.MustCompile(`vpce-svc-\w+`).FindAllString(string(services.Body), -1)...)
	f.others()
	f.gateways()
	f.disks()
	f.storedImage()
	f.recycleBin()
	f.idleFleets()
	before, pairs := victim.state(t), 0
	ask := func(form string) string {
		reply, _ := f.ask(t, f.owner, form)
		for _, id := range anyID.FindAllString(string(reply.Body), -1) {
			if strings.Contains(before, id) && !strings.Contains(form, id) && !slices.Contains(public, id) {
				t.Errorf("the response to %s reveals the other account's %s", form, id)
			}
		}
		return varying.ReplaceAllString(string(reply.Body), "")
	}
	for _, form := range victim.describeRequests {
		ask(form)
	}
	tables := allRefusals()
	for _, action := range slices.Sorted(maps.Keys(tables)) {
		for _, row := range append([]bad{{form: strings.ReplaceAll(tables[action].good, "?", "")}},
			tables[action].rows...) {
			form := "Action=" + action + "&" + row.form
			var theirs, absent []string // pairs for a Replacer
			for _, m := range placeholder.FindAllStringSubmatch(form, -1) {
				if id := victim.names[m[1]]; m[1] == "account" {
					theirs, absent = append(theirs, m[0], id), append(absent, m[0], "111122223333")
				} else if kindOf(id) != "" && !slices.Contains(public, id) {
					theirs, absent = append(theirs, m[0], id), append(absent, m[0], id[:len(id)-8]+"00000000")
				}
			}
			compare := func(from, to int) {
				pairs++
				foreign := f.fill(t, strings.NewReplacer(theirs[from:to]...).Replace(form))
				if got, want := ask(foreign),
					ask(f.fill(t, strings.NewReplacer(absent[from:to]...).Replace(form))); got != want {
					t.Errorf("%.300s:\n%s\nbut if it does not exist:\n%s", foreign, got, want)
				}
			}
			for i := 0; i < len(theirs); i += 2 {
				compare(i, i+2)
			}
			if len(theirs) > 2 {
				compare(0, len(theirs))
			}
		}
	}
	if after := victim.state(t); after != before {
		t.Errorf("another account changed something:\n%s", difference(before, after))
	}
	t.Logf("%d actions, %d pairs of requests", len(tables), pairs)
	if pairs < 400 {
		t.Error("too few")
	}
}

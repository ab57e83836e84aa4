package ec2api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// refusals describes the requests that one action must refuse.
type refusals struct {
	// good are parameters with which the action would succeed; they are only sent as a dry run. Further cases are
	// derived from them. Each parameter is left out, which must be an error unless its name begins with "?". Each id in
	// braces is replaced by a malformed id, a nonexistent id, and an id of another account.
	good string
	// missing, malformed and absent override the usual error code, for one parameter or for all ("*").
	missing, malformed, absent map[string]string
	dry                        string // the code of a dry run if a quota is full or the only allowed resource exists
	rows                       []bad
}

// bad is a request that must be refused: the action's parameters, the error code and, if it matters, a part of the
// message.
type bad struct{ form, code, says string }

// kinds are the error codes for bad ids, by the prefix of the id. EC2 spells them inconsistently; see
// https://docs.aws.amazon.com/AWSEC2/latest/APIReference/errors-overview.html, and terraform-provider-aws's
// internal/service/ec2/errors.go, which depends on them.
var kinds = map[string]struct{ malformed, absent string }{
	"i":              {"InvalidInstanceID.Malformed", "InvalidInstanceID.NotFound"},
	"ami":            {"InvalidAMIID.Malformed", "InvalidAMIID.NotFound"},
	"vol":            {"InvalidParameterValue", "InvalidVolume.NotFound"},
	"snap":           {"InvalidSnapshotID.Malformed", "InvalidSnapshot.NotFound"},
	"vpc":            {"InvalidVpcID.NotFound", "InvalidVpcID.NotFound"},
	"subnet":         {"InvalidSubnetID.NotFound", "InvalidSubnetID.NotFound"},
	"sg":             {"InvalidGroupId.Malformed", "InvalidGroup.NotFound"},
	"sgr":            {"InvalidSecurityGroupRuleId.Malformed", "InvalidSecurityGroupRuleId.NotFound"},
	"eni":            {"InvalidNetworkInterfaceId.Malformed", "InvalidNetworkInterfaceID.NotFound"},
	"eni-attach":     {"InvalidNetworkInterfaceAttachmentId.Malformed", "InvalidAttachmentID.NotFound"},
	"rtb":            {"InvalidRouteTableId.Malformed", "InvalidRouteTableID.NotFound"},
	"rtbassoc":       {"InvalidAssociationId.Malformed", "InvalidAssociationID.NotFound"},
	"igw":            {"InvalidInternetGatewayId.Malformed", "InvalidInternetGatewayID.NotFound"},
	"acl":            {"InvalidNetworkAclId.Malformed", "InvalidNetworkAclID.NotFound"},
	"aclassoc":       {"InvalidAssociationId.Malformed", "InvalidAssociationID.NotFound"},
	"dopt":           {"InvalidDhcpOptionsId.Malformed", "InvalidDhcpOptionID.NotFound"},
	"eipalloc":       {"InvalidAllocationID.Malformed", "InvalidAllocationID.NotFound"},
	"eipassoc":       {"InvalidAssociationId.Malformed", "InvalidAssociationID.NotFound"},
	"vpc-cidr-assoc": {"InvalidVpcCidrBlockAssociationId.Malformed", "InvalidVpcCidrBlockAssociationID.NotFound"},
	"nat":            {"NatGatewayMalformed", "NatGatewayNotFound"},
	"eigw":           {"InvalidEgressOnlyInternetGatewayId.Malformed", "InvalidGatewayID.NotFound"},
	"pcx":            {"InvalidVpcPeeringConnectionId.Malformed", "InvalidVpcPeeringConnectionID.NotFound"},
	"vpce":           {"InvalidVpcEndpointId.Malformed", "InvalidVpcEndpointId.NotFound"},
	"pl":             {"InvalidPrefixListID.Malformed", "InvalidPrefixListID.NotFound"},
	"fl":             {"InvalidFlowLogId.NotFound", "InvalidFlowLogId.NotFound"},
	"nip":            {"InvalidParameterValue", "InvalidNetworkInsightsPathId.NotFound"},
	"nia":            {"InvalidParameterValue", "InvalidNetworkInsightsAnalysisId.NotFound"},
	"scr":            {"InvalidSubnetCidrReservationID.Malformed", "InvalidSubnetCidrReservationID.NotFound"},
	"subnet-cidr-assoc": {"InvalidSubnetCidrBlockAssociationId.Malformed",
		"InvalidSubnetCidrBlockAssociationID.NotFound"},
	"iip-assoc":  {"InvalidAssociationId.Malformed", "InvalidAssociationID.NotFound"},
	"cr":         {"InvalidCapacityReservationId.Malformed", "InvalidCapacityReservationId.NotFound"},
	"pg":         {"InvalidParameterValue", "InvalidPlacementGroup.Unknown"},
	"lt":         {"InvalidLaunchTemplateId.Malformed", "InvalidLaunchTemplateId.NotFound"},
	"key":        {"InvalidKeyPair.Malformed", "InvalidKeyPair.NotFound"},
	"import-ami": {"InvalidConversionTaskId.Malformed", "InvalidConversionTaskId.Malformed"},
	"sir":        {"InvalidSpotInstanceRequestID.Malformed", "InvalidSpotInstanceRequestID.NotFound"},
}

// kindOf is the prefix of an id that has 17 digits.
func kindOf(id string) string {
	i := strings.LastIndexByte(id, '-')
	if i < 0 || len(id)-i != 18 {
		return ""
	}
	return id[:i]
}

// cases returns the bad requests that are derived from the good request.
func (r *refusals) cases(f *fixture) []bad {
	out := slices.Clone(r.rows)
	parts := strings.Split(r.good, "&")
	with := func(i int, part string) string {
		all := slices.Clone(parts)
		all[i] = part
		if part == "" {
			all = slices.Delete(all, i, i+1)
		}
		return strings.ReplaceAll(strings.Join(all, "&"), "?", "")
	}
	special := func(m map[string]string, name, usual string) string {
		for _, n := range []string{name, "*"} {
			if code, ok := m[n]; ok {
				return code
			}
		}
		return usual
	}
	for i, part := range parts {
		name, value, _ := strings.Cut(part, "=")
		if part == "" {
			continue
		}
		if !strings.HasPrefix(name, "?") {
			if code := special(r.missing, name, "MissingParameter"); code != "" {
				out = append(out, bad{with(i, ""), code, ""})
			}
		}
		name = strings.TrimPrefix(name, "?")
		place := strings.Trim(value, "{}")
		if place == value || kindOf(f.names[place]) == "" {
			continue
		}
		kind := kindOf(f.names[place])
		codes, ok := kinds[kind]
		if !ok {
			f.t.Errorf("no codes of %s-ids", kind)
		}
		if code := special(r.malformed, name, codes.malformed); code != "" {
			out = append(out, bad{with(i, name+"="+kind+"-xyz"), code, ""})
		}
		code := special(r.absent, name, codes.absent)
		if code == "" {
			continue
		}
		out = append(out, bad{with(i, name+"="+kind+"-0123456789abcdef0"), code, ""})
		for theirs, id := range f.names {
			if strings.HasPrefix(theirs, "eve.") && kindOf(id) == kind {
				out = append(out, bad{with(i, name+"="+id), code, ""})
				break
			}
		}
	}
	return out
}

// allRefusals are the tables of all areas.
func allRefusals() map[string]refusals {
	tables := map[string]refusals{}
	for _, area := range []map[string]refusals{
		basicRefusals, networkRefusals, computeRefusals, diskRefusals, launchRefusals, fleetRefusals,
		gatewayRefusals,
		insightRefusals,
	} {
		maps.Copy(tables, area)
	}
	return tables
}

// refuses checks one refusal. Status 0 accepts any status for a client error.
func (f *fixture) refuses(t *testing.T, who *wire.Signer, action, form string, status int, want bad) {
	t.Helper()
	reply, a := f.ask(t, who, strings.Trim("Action="+action+"&"+form, "&"))
	if status == 0 && (reply.Status < 400 || reply.Status >= 600) || status != 0 && reply.Status != status ||
		a.Code != want.code ||
		a.Message == "" || !strings.Contains(a.Message, want.says) {
		t.Errorf("%s&%s: %d %s (%s), want %s %s", action, form, reply.Status, a.Code, a.Message, want.code, want.says)
	}
}

// ask sends a request that is signed by who.
func (f *fixture) ask(t *testing.T, who *wire.Signer, form string) (*wire.Reply, document) {
	t.Helper()
	r := post(form)
	r.Host, r.NoHash = f.s.Host, true
	who.SignV4(r, time.Now())
	return caller{t, f.s}.do(r)
}

// state returns everything that the two accounts can describe.
func (f *fixture) state(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, who := range []*wire.Signer{f.owner, f.eve} {
		for _, form := range f.describeRequests {
			reply, a := f.ask(t, who, form)
			if a.Code != "" && who == f.owner {
				t.Fatalf("%s returned %s to the owner, want success", form, reply.Body)
			}
			_, body, _ := strings.Cut(string(reply.Body), "</requestId>")
			if a.Code != "" {
				body = a.Code
			}
			fmt.Fprintf(&all, "%s %s: %s\n", who.Access, form, strings.ReplaceAll(body, "\n", ""))
		}
	}
	return all.String()
}

// difference shows the lines that are not in both.
func difference(before, after string) string {
	a, b := strings.Split(before, "\n"), strings.Split(after, "\n")
	var out strings.Builder
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			fmt.Fprintf(&out, "- %s\n+ %s\n", a[i], b[i])
		}
	}
	return out.String()
}

// fill replaces the placeholders in a form by ids.
func (f *fixture) fill(t *testing.T, form string) string {
	t.Helper()
	for {
		_, rest, found := strings.Cut(form, "{")
		if !found {
			return form
		}
		name, _, _ := strings.Cut(rest, "}")
		value, ok := f.names[name]
		if !ok {
			t.Fatalf("there is no %s", name)
		}
		form = strings.ReplaceAll(form, "{"+name+"}", value)
	}
}

// emptyActions returns the actions whose response is constant, according to the page of actions.
func emptyActions(t *testing.T) map[string]bool {
	t.Helper()
	out := map[string]bool{}
	for action, state := range states(t) {
		if state == "empty" || state == "constant" {
			out[action] = true
		}
	}
	if len(out) < 50 {
		t.Fatalf("%d empty sets", len(out))
	}
	return out
}

// startTest runs a server whose instances have no guests.
func startTest(t *testing.T, args ...string) *harness.Server {
	t.Helper()
	return harness.Start(t, harness.Options{Args: append([]string{"--hypervisor", "test"}, args...)})
}

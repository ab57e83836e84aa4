package adminapi

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/trace"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// prefix is the path prefix of every route.
const prefix = "/admin/v1/"

// Reach describes who may call a route on the public endpoint, subject to IAM. The admin socket serves all routes.
type Reach string

// The reaches.
const (
	AnyAccount Reach = "any account" // the route is about the caller's own account
	Operator   Reach = "operator"    // principals in the server root user's account
	SocketOnly Reach = "socket"      // not available on the public endpoint
)

// Route is an action of the admin API.
type Route struct {
	Action string // the IAM action, without the "aureole:" prefix
	Method string
	Path   string // below /admin/v1/, with the wildcards of http.ServeMux
	Reach  Reach

	query  []string                                           // the parameters that it takes
	call   func(*handler, *http.Request) (any, error)         // returns the response body
	stream func(*handler, http.ResponseWriter, *http.Request) // instead of call
}

// Routes returns all routes. docs/reference/admin-api.md describes them, and says why some are for the socket only.
func Routes() []Route {
	// The alias shortens method expressions: h.usage is (*handler).usage.
	type h = *handler
	route := func(action, request string, reach Reach, call func(h, *http.Request) (any, error)) Route {
		method, target, _ := strings.Cut(request, " ")
		path, query, _ := strings.Cut(target, "?")
		return Route{action, method, path, reach, strings.Fields(strings.ReplaceAll(query, "&", " ")), call, nil}
	}
	stream := func(action, path string, f func(h, http.ResponseWriter, *http.Request)) Route {
		return Route{Action: action, Method: http.MethodPost, Path: path, Reach: SocketOnly, stream: f}
	}
	return []Route{
		route("GetAccountUsage", "GET usage", AnyAccount, h.usage),
		route("GetDenial", "GET denials/{id}", AnyAccount, h.why),
		route("GetPrices", "GET prices", AnyAccount, h.prices),
		route("GetOwnZoneStatus", "GET domains/own/zones/{id}", AnyAccount, h.zoneStatus),
		route("GetOwnInventoryStatus", "GET inventories?bucket", AnyAccount, h.inventoryStatus),
		route("GetOwnReplicationBacklogs", "GET replication/own/backlogs?bucket", AnyAccount, h.backlogs),
		route("SyncOwnReplicas", "POST replication/own/sync", AnyAccount, h.syncReplicas),
		route("RestoreBucketToTime", "POST buckets/restore-to-time", AnyAccount, h.restoreToTime),
		route("GetOwnRecoveryReview", "GET recovery/own", AnyAccount, h.reviewRecovery),
		route("ReleaseOwnWork", "POST recovery/own/release", AnyAccount, h.releaseWork),
		route(getOwnAccess, "GET access?checks&actions", AnyAccount, h.ownAccess),
		route(listOwnBuckets, "GET buckets?prefix&after", AnyAccount, h.ownBuckets),

		route("GetStatus", "GET status", Operator, h.status),
		route("GetCompute", "GET compute", Operator, h.compute),
		route("GetHistory", "GET history?node&seconds&period", Operator, h.history),
		route("GetDiskForecast", "GET history/forecast", Operator, h.forecast),
		route("GetLargest", "GET largest?by", Operator, h.largest),
		route(trace.Action, "GET trace?reader&service&action&account&bucket&status&errors&min-duration", Operator,
			h.trace),
		route("GetCluster", "GET cluster", Operator, h.clusterStatus),
		route("ChangeNode", "POST cluster/changes", Operator, h.changeNode),
		route(createJoinToken, "POST cluster/tokens", Operator, h.invite),
		route("ListJoinTokens", "GET cluster/tokens", Operator, h.listTokens),
		route("RevokeJoinToken", "DELETE cluster/tokens/{id}", Operator, h.revokeToken),
		route("MoveIndex", "POST index/move", Operator, h.moveIndex),
		route("GetRing", "GET ring", Operator, h.ring),
		route("SimulateRingChange", "POST ring/plan", Operator, h.plan),
		route("SetErasureCode", "PUT ring/code", Operator, h.setCode),
		route("SetRingMovement", "PUT ring/movement", Operator, h.setMovement),
		route("ChangeDevice", "POST ring/devices/{id}/{verb}", Operator, h.changeDevice),
		route("RemoveDevice", "DELETE ring/devices/{id}", Operator, h.removeDevice),
		route("GetRegion", "GET region?losses", Operator, h.regionStatus),
		route("SetRegionLimit", "PUT region/limit", Operator, h.setRegionLimit),
		route("ListTasks", "GET tasks", Operator, h.listTasks),
		route("ListLosses", "GET losses", Operator, h.listLosses),
		route("RunTask", "POST tasks/{name}?wait", Operator, h.runTask),
		route("ListAccounts", "GET accounts", Operator, h.listAccounts),
		route("CreateAccount", "POST accounts", Operator, h.createAccount),
		route("DeleteAccountRoot", "DELETE accounts/{id}/root", Operator, h.deleteRoot),
		route("SetAccountClosed", "PUT accounts/{id}/closed", Operator, h.setAccountClosed),
		route("GetAccountInventory", "GET accounts/{id}/inventory", Operator, h.accountInventory),
		route("GetAccountDeletion", "GET accounts/{id}/deletion", Operator, h.accountDeletion),
		route("DeleteAccount", "DELETE accounts/{id}?sharedKeyDays", Operator, h.deleteAccount),
		route("SetAccountMirror", "PUT accounts/{id}/mirror", Operator, h.setAccountMirror),
		route("GetVolumeTypes", "GET volume-types", Operator, h.volumeTypes),
		route("MapVolumeType", "PUT volume-types/{name}", Operator, h.mapVolumeType),
		route("ListUnprotectedVolumes", "GET volumes/unprotected?after", Operator, h.unprotectedVolumes),
		route("ListCephPools", "GET ceph", Operator, h.cephPools),
		route("MigrateInstance", "PUT instances/{id}/host", Operator, h.migrateInstance),
		route("GetInstanceHost", "GET instances/{id}/host", Operator, h.instanceHost),
		route("GetQuotas", "GET quotas?account&bucket&all", Operator, h.quota),
		route("SetQuota", "PUT quotas", Operator, h.setQuota),
		route("PutPrices", "PUT prices", Operator, h.putPrices),
		route("DeletePrices", "DELETE prices/{from}", Operator, h.deletePrices),
		route("GetMonthlyUsage", "GET usage/{month}", Operator, h.monthlyUsage),
		route("GetUsageSettings", "GET metering/settings", Operator, h.usageSettings),
		route("PutUsageSettings", "PUT metering/settings", Operator, h.putUsageSettings),
		route("ExportUsage", "POST metering/export", Operator, h.exportUsage),
		route("ListKeys", "GET keys?account", Operator, h.listKeys),
		route("CreateKey", "POST keys", Operator, h.createKey),
		route("ChangeKey", "POST keys/{verb}", Operator, h.changeKey),
		route("ListPolicies", "GET policies", Operator, h.listPolicies),
		route("CheckPolicies", "GET policies/findings", Operator, h.checkPolicies),
		route("PutPolicy", "PUT policies", Operator, h.putPolicy),
		route("DeletePolicy", "DELETE policies?arn", Operator, h.deletePolicy),
		route("ListDomains", "GET domains", Operator, h.listDomains),
		route("GrantDomain", "PUT domains", Operator, h.grantDomain),
		route("RevokeDomain", "DELETE domains?name", Operator, h.revokeDomain),
		route("ListReplicatedBuckets", "GET replication/buckets", Operator, h.listReplicated),
		route("GetReplicationBacklogs", "GET replication/backlogs?bucket", Operator, h.backlogs),
		route("SyncReplicas", "POST replication/sync", Operator, h.syncReplicas),
		route("ListTargets", "GET targets", Operator, h.listTargets),
		route("PutTarget", "PUT targets/{name}", Operator, h.putTarget),
		route("DeleteTarget", "DELETE targets/{name}", Operator, h.deleteTarget),
		route("DecodeAuthorizationMessage", "POST authorization-messages", Operator, h.decodeMessage),
		route("GetColdStores", "GET cold", Operator, h.remoteTiers),
		route("ListQuarantine", "GET quarantine", Operator, h.listQuarantine),
		route("ReleaseFromQuarantine", "DELETE quarantine/{id}", Operator, h.releaseFromQuarantine),
		route("GetMasterKey", "GET master-key", Operator, h.masterKey),
		route("ListMigrations", "GET migrations", Operator, h.listMigrations),
		route("GetMigration", "GET migrations/{id}", Operator, h.getMigration),

		route("RotateMasterKey", "POST master-key/versions", SocketOnly, h.rotateMasterKey),
		route("CreateRegionToken", "POST region/tokens", SocketOnly, h.createRegionToken),
		route("PairRegion", "PUT region/peer", SocketOnly, h.pairRegion),
		route("CutRegion", "DELETE region/peer", SocketOnly, h.unpairRegion),
		route("ChangeSharedAccount", "POST region/accounts/{id}/{verb}", SocketOnly, h.changeSharing),
		route("RecoverAccount", "POST region/recoveries/{id}", SocketOnly, h.recoverAccount),
		route("GetRecoveryReview", "GET recovery/accounts/{id}", SocketOnly, h.reviewRecovery),
		route("SuspendWork", "POST recovery/accounts/{id}/suspend", SocketOnly, h.suspendWork),
		route("ReleaseWork", "POST recovery/accounts/{id}/release", SocketOnly, h.releaseWork),
		route("ResolveMirror", "POST accounts/{id}/mirror/resolve", SocketOnly, h.resolveMirror),
		route("AddCephPool", "PUT ceph/{name}", SocketOnly, h.addCephPool),
		route("RemoveCephPool", "DELETE ceph/{name}", SocketOnly, h.removeCephPool),
		route("AdoptRBDImage", "POST ceph/{name}/adoptions", SocketOnly, h.adoptImage),
		route("ResetMFA", "POST mfa/reset", SocketOnly, h.resetMFA),
		route("ConfirmClock", "POST clock/confirm", SocketOnly, h.confirmClock),
		route("ConfirmOriginal", "POST original/confirm", SocketOnly, h.confirmOriginal),
		route("RewindUsage", "POST metering/rewind", SocketOnly, h.rewindUsage),
		route("DismissLosses", "POST losses/{name}/dismiss", SocketOnly, h.dismissLosses),
		route("ReleaseOrphans", "POST orphans/release", SocketOnly, h.releaseOrphans),
		route("AcceptIndexLoss", "POST index/accept-loss", SocketOnly, h.acceptIndexLoss),
		route("ReplaceDevice", "POST ring/replace", SocketOnly, h.replaceDevice),
		route("AddDevice", "POST ring/devices", SocketOnly, h.addDevice),
		route("ListImages", "GET images", SocketOnly, h.listImages),
		route("WarmImage", "PUT images/{id}/warm?type", SocketOnly, h.warmImage),
		stream("AddImage", "images", h.addImage),
		stream("CreateBackupSnapshot", "snapshots", h.snapshot),
		// This is a GET, so that the audit log has an event for the snapshot and not one for each blob.
		{
			Action: "GetTieredBlob", Method: http.MethodGet, Path: "backups/tiered", Reach: SocketOnly,
			stream: h.tieredBlob,
		},
		route("PutBackupSchedule", "PUT backups/schedule", SocketOnly, h.putBackupSchedule),
		route("DeleteBackupSchedule", "DELETE backups/schedule", SocketOnly, h.deleteBackupSchedule),
		route("RecordBackup", "PUT backups/last", SocketOnly, h.recordBackup),
		route("RestoreBucket", "POST backups/restores", SocketOnly, h.restoreBucket),
		route("RestoreKey", "POST backups/key-restores", SocketOnly, h.restoreKey),
		route("SalvageObjects", "POST salvage", SocketOnly, h.salvage),
		route("MapStorageClass", "PUT cold/classes/{class}", SocketOnly, h.mapClass),
		route("ForgetBackups", "DELETE cold/backups?place", SocketOnly, h.forgetBackups),
		stream(callIAM, "iam/{account}", h.iam),
		stream("PutMigrationReport", "migrations", large(h.putMigration)),
		stream("CheckAccessKey", "import/access-key", large(h.checkAccessKey)),
		route("ClaimBucket", "POST import/claims", SocketOnly, h.claimBucket),
		stream("FindImportedVersions", "import/find", large(h.findImported)),
		stream("ListImportedVersions", "import/list", large(h.listImported)),
		stream("ImportVersions", "import/versions", h.importVersions),
	}
}

// createJoinToken is especially sensitive: a join token gives access to all data and secrets.
const createJoinToken = "CreateJoinToken"

// callIAM is not audited here, because the IAM front end records its calls.
const callIAM = "CallIAM"

// needsAllRecords reports whether the route needs records that a compute-only node may not read.
func (rt *Route) needsAllRecords() bool {
	first, _, _ := strings.Cut(rt.Path, "/")
	return slices.Contains([]string{
		"access", "buckets", "history", "inventories", "largest", "trace", "quarantine", "recovery",
		"accounts", "compute", "iam", "images", "import", "keys", "mfa", "migrations", "policies", "quotas",
		"region", "replication", "targets", "usage", "backups", "cold", "domains", "prices", "metering",
	}, first)
}

// wildcards returns the names of the wildcards of the path, by their position in the whole path.
func (rt *Route) wildcards() map[int]string {
	names := map[int]string{}
	for i, part := range strings.Split(prefix+rt.Path, "/") {
		if strings.HasPrefix(part, "{") {
			names[i] = strings.Trim(part, "{}")
		}
	}
	return names
}

// checkQuery rejects unknown and repeated query parameters, so that the audit log shows only values that the action
// used.
func (rt *Route) checkQuery(query url.Values) error {
	for name, values := range query {
		if !slices.Contains(rt.query, name) {
			return errs.New(errs.Invalid, "", "%s has no parameter %q", rt.Action, errs.Clip(name))
		}
		if len(values) > 1 {
			return errs.New(errs.Invalid, "", "the parameter %s has several values", name)
		}
	}
	return nil
}

package records

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// TaskWork identifies an import or an export during compromise recovery. key is the account, followed by the task's ID.
func TaskWork(key string) string { return "ec2:task/" + key[AccountIDLength:] }

// CopyWork identifies the pending copy of a snapshot during compromise recovery.
func CopyWork(snapshot string) string { return "ec2:snapshot-copy/" + snapshot }

// RoleWork identifies the role credentials of the instance during compromise recovery.
func (i *Instance) RoleWork() string { return "ec2:instance-role/" + i.ID }

// authority declares the EC2 resources that grant access or act later with stored permissions, for review during
// compromise recovery.
func authority() []table.AuthorityRows {
	return []table.AuthorityRows{
		table.AuthorityOf(InstancePrefix, Schema, func(_ string, i *Instance) []table.Authority {
			exists := i.State != Terminated
			return append(
				table.GrantsAccess(exists, "ec2:instance/"+i.ID, "runs its own software, and has its own logins"),
				table.ActsLater(exists && i.Profile != nil, i.RoleWork(),
					"gets the credentials of "+opt.Value(i.Profile).ARN)...)
		}),
		table.AuthorityOf(ImportPrefix, Schema, func(key string, t *Import) []table.Authority {
			return table.ActsLater(t.Status == ImportActive, TaskWork(key), "imports a disk from S3")
		}),
		table.AuthorityOf(ExportPrefix, Schema, func(key string, t *Export) []table.Authority {
			return table.ActsLater(t.Status == ImportActive, TaskWork(key), "exports "+t.Image+" to S3")
		}),
		table.AuthorityOf(ImagePrefix, Schema, func(id string, m *Image) []table.Authority {
			return sharedWith("ec2:image/"+id, m.Public || m.DiskPublic, slices.Concat(m.Shared, m.DiskShared))
		}),
		table.AuthorityOf(SnapshotPrefix, Schema, func(id string, s *Snapshot) []table.Authority {
			return append(sharedWith("ec2:snapshot/"+id, s.Public, s.Shared),
				table.ActsLater(s.State == SnapshotPending && s.Remote != nil, CopyWork(id),
					"copies a snapshot from the paired region")...)
		}),
	}
}

func sharedWith(resource string, public bool, accounts []string) []table.Authority {
	if public {
		return table.GrantsAccess(true, resource, "is public")
	}
	return table.GrantsAccess(len(accounts) > 0, resource, "is shared with "+strings.Join(accounts, ", "))
}

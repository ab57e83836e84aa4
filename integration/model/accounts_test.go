package model

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
)

// The operator takes temporary accounts through their life: use, closure, reopening and deletion. Each operation is the
// next stage, so that a fault meets each of them.
func (operatorFeatures) Accounts(a *actor) workload {
	var account cloudtest.Account
	var workloads []workload
	stages := []func(){
		func() {
			account = a.createAccount()
			owner := a.newTenant(a.unique(), account)
			owner.temporary = true
			workloads = a.startWorkloads(tenantFeatures{}, owner)
			a.each(workloads, func(l workload) {
				if len(l.operations) > 0 {
					l.operations[0]()
				}
			})
		},
		func() { a.closeAccount(account) },
		func() {
			a.mustRun("admin", "account", "reopen", account.ID)
			a.each(workloads, workload.runVerify)
		},
		func() { a.deleteAccount(account) },
	}
	next := 0
	advance := func() {
		stages[next]()
		next = (next + 1) % len(stages)
	}
	finish := func() {
		for next != 0 {
			advance()
		}
	}
	return workload{operations: []func(){advance}, pause: 10 * time.Second, verify: finish}
}

func (a *actor) createAccount() (account cloudtest.Account) {
	a.eventually(workSucceeds, func() error {
		output, err := a.run("admin", "account", "create", a.unique())
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(output), &account)
	})
	return account
}

func (a *actor) closeAccount(account cloudtest.Account) {
	a.mustRun("admin", "account", "close", account.ID)
	a.as(account).wantNoAccessAnywhere()
}

func (a *actor) deleteAccount(account cloudtest.Account) {
	a.closeAccount(account)
	a.eventually(workSucceeds, func() error {
		_, err := a.run("admin", "account", "delete", account.ID, "--yes")
		if strings.Contains(a.mustRun("admin", "account", "list"), account.ID) {
			return fmt.Errorf("the account %s still exists (error: %v)", account.ID, err)
		}
		return nil
	})
	a.establish(func(a *actor) {
		if a.as(account).hasAccess() {
			a.violated(accessRevoked, "the key of the deleted account %s works", account.ID)
		}
	})
	a.deleted.add(account.ID)
}

// wantNothingInherited gives the ID of a deleted account to a new one, which then sees whatever was left behind.
func (a *actor) wantNothingInherited(id string) {
	var heir cloudtest.Account
	output := a.mustRun("admin", "user", "create", a.unique(), "--account", id)
	a.require(workSucceeds, json.Unmarshal([]byte(output), &heir))
	for mark, call := range map[string]tenant.Call{
		"<Bucket>":               s3("GET", "/", nil),
		"<instanceId>":           ec2("DescribeInstances", ""),
		"<volumeId>":             ec2("DescribeVolumes", ""),
		"<snapshotId>":           ec2("DescribeSnapshots", "Owner.1=self"),
		"<networkInterfaceId>":   ec2("DescribeNetworkInterfaces", ""),
		"<resourceId>":           ec2("DescribeTags", ""),
		"<launchTemplateId>":     ec2("DescribeLaunchTemplates", ""),
		"<AutoScalingGroupName>": tenant.Query("autoscaling", "DescribeAutoScalingGroups", ""),
		"<StackId>":              tenant.Query("cloudformation", "ListStacks", ""),
		"<UserName>":             tenant.Query("iam", "ListUsers", ""),
		"<RoleName>":             tenant.Query("iam", "ListRoles", ""),
		"<TopicArn>":             tenant.Query("sns", "ListTopics", ""),
		"<SubscriptionArn>":      tenant.Query("sns", "ListSubscriptions", ""),
		"http://":                sqs("ListQueues", "{}"),
		`"KeyId"`:                tenant.JSON("kms", "TrentService.ListKeys", "{}"),
		`"Name"`:                 tenant.JSON("ssm", "AmazonSSM.DescribeParameters", "{}"),
	} {
		if body := string(a.as(heir).must(call).Body); strings.Contains(body, mark) {
			a.violated(nothingLeaks, "%s shows resources of the deleted account %s: %s", call.Name, id, body)
		}
	}
}

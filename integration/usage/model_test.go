//go:build long

package usage

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// holding is something that an account pays for by the second.
type holding struct {
	resource, usageType string
	size                int64
}

type entry struct {
	resource, usageType string
	day                 int64
}

// account makes random calls, and keeps its own bill.
type account struct {
	*region
	name, id, image string
	held            map[string]holding // by an id, or by the path of an object or a part
	down            map[string]bool    // instances that do not run, or whose host is lost
	team            map[string]string  // the tag of each resource
	used            map[entry]int64
	teamOn          map[entry]string // without a usage type
	reads, atRisk   int64            // all GETs, and those that a kill may have lost
	unstored        int64
	serial          int
}

func (r *region) addAccount(name string) {
	a := &account{
		region: r, name: name, held: map[string]holding{}, down: map[string]bool{}, team: map[string]string{},
		used: map[entry]int64{}, teamOn: map[entry]string{},
	}
	var root struct{ Account string }
	r.cli(&root, "admin", "user", "create", name, "--access-key", "AKID"+name, "--secret-key", "secret-of-"+name)
	a.id, r.accounts = root.Account, append(r.accounts, a)
	a.s3("PUT", "/"+name, "")
	a.s3("PUT", "/"+name+"-versions", "")
	a.s3("PUT", "/"+name+"-versions?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	a.image = a.ec2("RegisterImage", "Name=image&Architecture=x86_64&RootDeviceName=/dev/sda1&"+
		"BlockDeviceMapping.1.DeviceName=/dev/sda1&BlockDeviceMapping.1.Ebs.VolumeType=gp2&"+
		"BlockDeviceMapping.1.Ebs.SnapshotId=%s", a.createSnapshot(0)).Text("imageId")
}

func (a *account) call(c tenant.Call, headers ...string) tenant.Body {
	a.Helper()
	for pair := range slices.Chunk(headers, 2) {
		c.Request.Set(pair[0], pair[1])
	}
	return a.do("AKID"+a.name, "secret-of-"+a.name, c)
}

func (a *account) ec2(action, params string, args ...any) tenant.Body {
	a.Helper()
	return a.call(tenant.Query("ec2", action, params, args...))
}

func (a *account) s3(method, path, body string, headers ...string) tenant.Body {
	a.Helper()
	return a.call(tenant.REST("s3", method, path, []byte(body)), headers...)
}

// pass adds the seconds between two times of March to the bill.
func (a *account) pass(from, to int64) {
	for to = min(to, april); from < to; {
		today := from - from%day
		seconds := min(to, today+day) - from
		for _, h := range a.held {
			if !a.down[h.resource] && h.size > 0 {
				a.used[entry{h.resource, h.usageType, today}] += seconds * h.size
			}
		}
		for resource, team := range a.team {
			a.teamOn[entry{resource, "", today}] = team
		}
		from += seconds
	}
}

func (a *account) all(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.held)), func(id string) bool {
		return !strings.HasPrefix(id, prefix)
	})
}

// pick returns one of the holdings with a prefix. The fewer there are, the more often it returns "" instead.
func (a *account) pick(prefix string) string {
	if n := a.random.IntN(4); n < len(a.all(prefix)) {
		return a.all(prefix)[n]
	}
	return ""
}

func (a *account) createSnapshot(blocks int) string {
	id := a.call(tenant.REST("ebs", "POST", "/snapshots", []byte(`{"VolumeSize":1}`))).Text("SnapshotId")
	block := bytes.Repeat([]byte{1}, 512<<10)
	sum := sha256.Sum256(block)
	for n := range blocks {
		a.call(tenant.REST("ebs", "PUT", fmt.Sprintf("/snapshots/%s/blocks/%d", id, n), block), "x-amz-Data-Length",
			"524288",
			"x-amz-Checksum", base64.StdEncoding.EncodeToString(sum[:]), "x-amz-Checksum-Algorithm", "SHA256")
	}
	a.call(tenant.REST("ebs", "POST", "/snapshots/completion/"+id, nil), "x-amz-ChangedBlocksCount", fmt.Sprint(blocks))
	return id
}

// awaitInstance waits for a state, while the clock stands still. So the state is recorded at the time of its call.
func (a *account) awaitInstance(id, state string) (found tenant.Body) {
	testutil.Eventually(a, id+" is "+state, func() bool {
		found = a.ec2("DescribeInstances", "InstanceId.1=%s", id)
		return found.Text("name") == state
	})
	a.down[id] = state != "running"
	return found
}

func (a *account) launch() {
	kind := []string{"t3.nano", "t3.micro"}[a.random.IntN(2)]
	id := a.ec2("RunInstances", "ImageId=%s&InstanceType=%s&MinCount=1&MaxCount=1&NetworkInterface.1.DeviceIndex=0&"+
		"NetworkInterface.1.AssociatePublicIpAddress=false", a.image, kind).Text("instanceId")
	a.held[id] = holding{id, "BoxUsage:" + kind, 1}
	a.held["root of "+id] = holding{a.awaitInstance(id, "running").Text("volumeId"), "EBS:VolumeUsage.gp2", 1 << 30}
}

func (a *account) changeInstance() {
	switch id, choice := a.pick("i-"), a.random.IntN(4); {
	case id == "":
		a.launch()
	case choice == 0:
		a.ec2("TerminateInstances", "InstanceId.1=%s", id)
		a.awaitInstance(id, "terminated")
		delete(a.held, id)
		delete(a.held, "root of "+id)
	case choice == 1:
		a.team[id] = fmt.Sprint("team", a.random.IntN(3))
		a.ec2("CreateTags", "ResourceId.1=%s&Tag.1.Key=team&Tag.1.Value=%s", id, a.team[id])
	case a.down[id]:
		a.ec2("ModifyInstanceAttribute", "InstanceId=%s&InstanceType.Value=t3.small", id)
		a.ec2("StartInstances", "InstanceId.1=%s", id)
		a.awaitInstance(id, "running")
		a.held[id] = holding{id, "BoxUsage:t3.small", 1}
	default:
		a.ec2("StopInstances", "InstanceId.1=%s", id)
		a.awaitInstance(id, "stopped")
	}
}

func (a *account) changeOtherResource() {
	size := 1 + a.random.Int64N(3)
	kind := []string{"vol-", "snap-", "eipalloc-"}[a.random.IntN(3)]
	id := a.pick(kind)
	delete(a.held, id)
	switch {
	case kind == "vol-" && id == "":
		id = a.ec2("CreateVolume", "AvailabilityZone=us-east-1a&VolumeType=gp3&Size=%d&TagSpecification.1.ResourceType=volume&"+
			"TagSpecification.1.Tag.1.Key=team&TagSpecification.1.Tag.1.Value=disks", size).Text("volumeId")
		a.held[id], a.team[id] = holding{id, "EBS:VolumeUsage.gp3", size << 30}, "disks"
		testutil.Eventually(a, id+" is available", func() bool {
			return a.ec2("DescribeVolumes", "VolumeId.1=%s", id).Text("status") == "available"
		})
	case kind == "vol-":
		a.ec2("DeleteVolume", "VolumeId=%s", id)
	case kind == "snap-" && id == "":
		id = a.createSnapshot(int(size))
		a.held[id] = holding{id, "EBS:SnapshotUsage", size * 512 << 10}
	case kind == "snap-":
		a.ec2("DeleteSnapshot", "SnapshotId=%s", id)
	case id == "":
		id = a.ec2("AllocateAddress", "").Text("allocationId")
		a.held[id] = holding{id, "PublicIPv4:IdleAddress", 1}
	default:
		a.ec2("ReleaseAddress", "AllocationId=%s", id)
	}
}

func (a *account) changeObject() {
	class := [][2]string{
		{"STANDARD", "TimedStorage-ByteHrs"}, {"STANDARD_IA", "TimedStorage-SIA-ByteHrs"},
		{"GLACIER_IR", "TimedStorage-GIR-ByteHrs"},
	}[a.random.IntN(3)]
	body, path := strings.Repeat("x", a.random.IntN(300_000)), fmt.Sprintf("/%s/%d", a.name, a.random.IntN(8))
	stored := holding{a.name, class[1], int64(len(body))}
	a.serial++
	switch other, upload, choice := a.pick("/"), a.pick("upload "), a.random.IntN(8); {
	case choice == 0:
		a.s3("DELETE", path, "")
		delete(a.held, path)
	case choice == 1 && other != "":
		a.s3("GET", other, "")
		a.reads, a.unstored = a.reads+1, a.unstored+1
	case choice == 2 && other != "" && other != path:
		a.s3("PUT", path, "", "x-amz-copy-source", other, "x-amz-storage-class", class[0])
		a.held[path] = holding{a.name, class[1], a.held[other].size}
	case choice == 3: // the version stays below its delete marker
		stored.resource += "-versions"
		a.s3("PUT", "/"+stored.resource+"/k", body, "x-amz-storage-class", class[0])
		a.s3("DELETE", "/"+stored.resource+"/k", "")
		a.held[fmt.Sprint("version ", a.serial)] = stored
	case choice == 4 && upload == "":
		path += "?uploadId=" + a.s3("POST", path+"?uploads", "", "x-amz-storage-class", "ONEZONE_IA").Text("UploadId")
		a.s3("PUT", path+"&partNumber=1", body)
		a.held["upload "+path] = holding{a.name, "TimedStorage-ByteHrs", stored.size}
	case choice == 4:
		a.endUpload(upload)
	case choice == 5:
		a.team[a.name] = fmt.Sprint("team", a.random.IntN(3))
		a.s3("PUT", "/"+a.name+"?tagging",
			"<Tagging><TagSet><Tag><Key>team</Key><Value>"+a.team[a.name]+"</Value></Tag></TagSet></Tagging>")
	default:
		a.s3("PUT", path, body, "x-amz-storage-class", class[0])
		a.held[path] = stored
	}
}

func (a *account) endUpload(upload string) {
	url := strings.TrimPrefix(upload, "upload ")
	if a.random.IntN(2) == 0 {
		a.s3("DELETE", url, "")
	} else {
		a.s3("POST", url, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+
			a.s3("GET", url, "").Text("ETag")+"</ETag></Part></CompleteMultipartUpload>")
		path, _, _ := strings.Cut(url, "?")
		a.held[path] = holding{a.name, "TimedStorage-ZIA-ByteHrs", a.held[upload].size}
	}
	delete(a.held, upload)
}

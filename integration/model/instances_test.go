package model

import (
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

func ec2(action, params string, args ...any) tenant.Call {
	return tenant.Query("ec2", action, params, args...)
}

// image returns an image of the operator from which all accounts launch simulated instances.
func (a *actor) image() string { return a.must(ec2("DescribeImages", "")).Text("imageId") }

// tagging returns the parameters that mark new resources of some types as this actor's.
func (a *actor) tagging(prefix string, types ...string) (params string) {
	for i, kind := range types {
		spec := fmt.Sprintf("&%sTagSpecification.%d", prefix, i+1)
		params += fmt.Sprintf("%[1]s.ResourceType=%s%[1]s.Tag.1.Key=actor%[1]s.Tag.1.Value=%[3]s", spec, kind, a.name)
	}
	return params
}

// describeOwn lists the resources that are marked as this actor's.
func (a *actor) describeOwn(action, params string) reply {
	return a.must(ec2(action, "Filter.1.Name=tag:actor&Filter.1.Value=%s&%s", a.name, params))
}

// instancesIn returns this actor's instances that have one of some states.
func (a *actor) instancesIn(states ...string) []string {
	filter := "Filter.2.Name=instance-state-name"
	for i, state := range states {
		filter += fmt.Sprintf("&Filter.2.Value.%d=%s", i+1, state)
	}
	return a.describeOwn("DescribeInstances", filter).Texts("instanceId")
}

func (a *actor) liveInstances() []string {
	return a.instancesIn("pending", "running", "stopping", "stopped", "shutting-down")
}

func (a *actor) ownVolumes() []string {
	return slices.Compact(a.describeOwn("DescribeVolumes", "").Texts("volumeId")) // attachments repeat the ID
}

// machines models instances that each have a root volume, and a data volume that outlives the instance.
type machines struct {
	*actor
	imageID   string
	instances []string
	retained  int // data volumes of terminated instances
}

func (tenantFeatures) Instances(a *actor) workload {
	m := &machines{actor: a, imageID: a.image()}
	return workload{
		operations: []func(){m.launch, m.stopAndStart, m.terminate, m.deleteRetained}, pause: 10 * time.Second,
		verify: m.verify,
	}
}

// launch repeats its request with one client token, which must yield one instance.
func (m *machines) launch() {
	const data = "&BlockDeviceMapping.1."
	r := m.must(ec2("RunInstances", "ImageId=%s&InstanceType=t3.nano&MinCount=1&MaxCount=1&ClientToken=%s%s"+
		data+"DeviceName=/dev/sdf"+data+"Ebs.VolumeSize=3"+data+"Ebs.DeleteOnTermination=false",
		m.imageID, m.unique(), m.tagging("", "instance", "volume")))
	m.instances = append(m.instances, r.Text("instanceId"))
	m.verify()
}

func (m *machines) stopAndStart() {
	if len(m.instances) == 0 {
		return
	}
	id := m.instances[0]
	m.changeState("StopInstances", id)
	m.eventually(workSucceeds, func() error {
		return same("the stopped instances", m.instancesIn("stopped"), []string{id})
	})
	m.changeState("StartInstances", id)
	m.verify()
}

// changeState waits while a drain is moving the instance.
func (m *machines) changeState(action, id string) {
	m.eventually(workSucceeds, func() error {
		if r := m.must(ec2(action, "InstanceId.1=%s", id), "IncorrectInstanceState"); !r.ok() {
			return fmt.Errorf("%s: %s", action, r.Body)
		}
		return nil
	})
}

func (m *machines) terminate() {
	if len(m.instances) == 0 {
		return
	}
	m.changeState("TerminateInstances", m.instances[0])
	m.instances = m.instances[1:]
	m.retained++
	m.verify()
}

func (m *machines) deleteRetained() {
	const available = "Filter.2.Name=status&Filter.2.Value=available"
	for _, id := range m.describeOwn("DescribeVolumes", available).Texts("volumeId") {
		m.must(ec2("DeleteVolume", "VolumeId=%s", id), "InvalidVolume.NotFound", "IncorrectState")
		m.retained--
	}
	m.verify()
}

func (m *machines) verify() {
	m.eventually(nothingLeaks, func() error { return same("the instances", m.liveInstances(), m.instances) })
	m.eventually(workSucceeds, func() error {
		return same("the running instances", m.instancesIn("running"), m.instances)
	})
	m.eventually(nothingLeaks, func() error {
		got, want := m.ownVolumes(), 2*len(m.instances)+m.retained
		if len(got) < want {
			m.violated(dataStays, "the volumes are %v, want %d", got, want)
		} else if len(got) > want {
			return fmt.Errorf("the volumes are %v, want %d", got, want)
		}
		return nil
	})
}

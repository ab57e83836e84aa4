package server_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/host/agent/metadata"
	"github.com/aureole-cloud/aureole/core/host/hostapi"
	"github.com/aureole-cloud/aureole/core/host/hostsecrets"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// attacks returns an attack for each method by the name of its rule.
func (th *thief) attacks() map[string]func(peer.Method) {
	harmless := func(m peer.Method) { _, _ = th.call(m, nil) }
	sendDisks := func(m peer.Method) { // simulated hosts have no disks; integration/hosts has real ones
		request := peer.Message{}.Bytes([]byte(th.foreign.Account)).Bytes([]byte(th.foreign.ID))
		if _, err := th.call(m, request); err == nil {
			th.Errorf("method %d takes the disks of a foreign instance", m)
		}
	}
	return map[string]func(peer.Method){
		"ping":               harmless,
		"multiplex":          func(peer.Method) {}, // see flood
		"roster":             harmless,
		"load balancer name": harmless, // public in DNS
		"mirror":             sendDisks, "migration": sendDisks, "directory": sendDisks,
		"records": func(peer.Method) { th.readRows(); th.useBuckets(); th.writeRows() },
		"join":    th.join, "usage of a device": th.useDevices, "status": th.readStatus, "client": th.passClient,
		"secret": th.askSecrets, "identity document": th.askSignature, "certificate": th.askCertificate,
		"log": th.deliverLogs, "metrics": th.forgeMetrics, "report": th.report,
		"read content": th.transfer, "upload": th.transfer, "RBD image": th.askCephKey,
	}
}

func (th *thief) join(m peer.Method) {
	for _, id := range []string{th.serverID, "new"} {
		request := fmt.Appendf(nil, `{"member":{"id":%q,"name":"x","address":"127.0.0.1:1"},"started":true}`, id)
		if _, err := th.call(m, request); err == nil {
			th.Errorf("the host has joined as %s", id)
		}
	}
}

func (th *thief) useDevices(m peer.Method) {
	const opUsage = 8
	for op := range uint64(16) {
		for device := range uint64(2) {
			request := peer.Message{}.Uint(op, device).Bytes(make([]byte, 16)).Uint(0, 0, 0, 1<<20)
			_, err := th.call(m, request)
			if op != opUsage {
				th.wantRefusal(fmt.Sprint("operation ", op, " of a device"), err)
			}
		}
	}
}

func (th *thief) readStatus(m peer.Method) {
	status, err := ask[json.RawMessage](th, m, struct{}{})
	if err != nil || bytes.Contains(status, []byte(th.foreign.ID)) || !bytes.Contains(status, []byte(th.own.ID)) {
		th.Errorf("the status is %s, %v; want only the host's own instance", status, err)
	}
}

// passClient names the address that alice's bucket admits: as that of a client, and as that of a guest.
func (th *thief) passClient(m peer.Method) {
	client := peer.Message{}.Bytes([]byte("api")).Bytes([]byte("192.0.2.7:1")).Uint(0, 0)
	guest := func(i *records.Instance) peer.Message {
		return slices.Clone(client).Bytes([]byte(i.VPC)).Bytes(nil).Bytes([]byte(i.Interface)).Bytes([]byte("true")).
			Bytes([]byte("false")).Bytes(netip.MustParseAddr(i.PrivateIP).AsSlice())
	}
	for _, request := range []peer.Message{client, guest(th.own), guest(th.foreign)} {
		c := testutil.MustGet(th.node.Open(th.Context(), th.serverID, m, request))(th)
		testutil.MustGet(c.Receive(nil))(th)
		fmt.Fprintf(c.Stream(), "GET /%s/secret HTTP/1.1\r\nHost: localhost\r\n\r\n", th.alice.Bucket)
		if got := testutil.MustGet(http.ReadResponse(bufio.NewReader(c.Stream()), nil))(th); got.StatusCode != 403 {
			th.Errorf("a request with a false address got %s, want 403", got.Status)
		}
		c.Close()
	}
}

func (th *thief) askSecrets(peer.Method) {
	secrets, ctx := hostsecrets.Client{Call: th.transport}, th.Context()
	sealContext := records.UserDataContext(th.foreign.ID)
	_, userData := secrets.OpenSecret(sealContext, th.server.Sealer().Seal(sealContext, iam.NewSecret(secretText)))
	_, role := secrets.IssueCredentials(ctx, metadata.RoleRequest{Instance: th.foreign.ID})
	_, tokens := secrets.TokenKey(ctx, th.foreign.ID)
	_, objects := secrets.OpenDataKey(ctx, kms.ManagedKey, nil, nil)
	for n, err := range []error{userData, role, tokens, objects} {
		if errs.KindOf(err) != errs.Denied {
			th.Errorf("asking for secret %d returned %v, want a denial", n, err)
		}
	}
	_, server := th.server.Cluster()
	if key, err := secrets.TokenKey(ctx, th.own.ID); !bytes.Equal(key,
		imds.InstanceKey(server.Keyring().TokenKey(), th.own.ID)) {
		th.Errorf("the key for the tokens of its own instance is not that of other hosts; the error is %v", err)
	}
}

func (th *thief) askSignature(peer.Method) {
	secrets := hostsecrets.Client{Call: th.transport}
	if _, err := secrets.Sign(th.Context(), th.foreign.ID, true); errs.KindOf(err) != errs.Denied {
		th.Errorf("asking for the identity of a foreign instance returned %v, want a denial", err)
	}
	text := testutil.MustGet(secrets.Sign(th.Context(), th.own.ID, true))(th)
	signed, err := base64.StdEncoding.DecodeString(text)
	if !bytes.Contains(signed, []byte(th.own.ID)) || !bytes.Contains(signed, []byte(th.own.PrivateIP)) {
		th.Errorf("the identity of its own instance is %q, %v", signed, err)
	}
}

func (th *thief) askCephKey(peer.Method) {
	pools := hostapi.Pools{Client: &hostapi.Client{Bulk: th.transport}}
	image := records.RBDImage{Pool: "ceph", Name: th.foreign.Disks[0].Volume}
	row := records.VolumeRow(th.foreign.Account, image.Name)
	th.commit(forged(th.hostile, row, func(d *records.Volume) { d.Pool = image.Pool }))
	defer th.commit(forged(th.hostile, row, func(d *records.Volume) { d.Pool = "" }))
	for _, i := range []*records.Instance{th.foreign, th.own} {
		for _, op := range []cephpool.Op{cephpool.Open, cephpool.Reclaim, cephpool.MarkFilled} {
			r := cephpool.Request{Op: op, Account: i.Account, Volume: i.Disks[0].Volume, Image: image}
			if _, err := pools.Serve(th.Context(), th.serverID, r); errs.KindOf(err) != errs.Denied {
				th.Errorf("the request %+v returned %v, want a denial", r, err)
			}
		}
	}
}

func (th *thief) askCertificate(m peer.Method) {
	key := testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(th)
	c := testutil.MustGet(ask[cluster.Certificate](th, m, cluster.CertificateRequest{
		Key:   testutil.MustGet(x509.MarshalPKIXPublicKey(&key.PublicKey))(th),
		Names: []string{"s3.example.com", "192.0.2.1", "169.254.169.200"},
	}))(th)
	leaf := testutil.MustGet(x509.ParseCertificate(c.Leaf))(th)
	if names := fmt.Sprint(leaf.DNSNames, leaf.IPAddresses); names != "[localhost] [169.254.169.200]" || leaf.IsCA {
		th.Errorf("the certificate is for %s, want only names that lead to the host", names)
	}
}

func (th *thief) deliverLogs(m peer.Method) {
	alice := th.alice
	for _, f := range []flowlog.File{
		{FlowLog: th.flowLog, Account: alice.Account},
		{FlowLog: th.flowLog, Account: th.bob.Account},
		{Balancer: "app/b/1", Account: alice.Account},
	} {
		f.Bucket, f.Key = alice.Bucket, "AWSLogs/"+alice.Account+"/forged"
		if stored, err := ask[bool](th, m, struct{ File flowlog.File }{f}); stored || err != nil {
			th.Errorf("delivering %+v returned %t, %v; want it dropped", f, stored, err)
		}
	}
}

func (th *thief) forgeMetrics(m peer.Method) {
	recorder := metric.NewRecorder(metric.RecorderConfig{
		Deliver: func(_ context.Context, _ string, r *metric.Report) error {
			_, err := th.call(m, testutil.MustGet(json.Marshal(r))(th))
			return err
		},
	})
	for _, r := range []*resident{th.alice, th.bob} {
		recorder.Record(metric.Source{Account: r.Account, Namespace: "AWS/EC2"}, time.Now(),
			metric.Value{Name: "Forged", Data: metric.Distribution{Count: 1}})
		recorder.Usage().Add(meter.EC2(r.Account, ""), "NatGateway-Bytes", meter.GiB)
		recorder.Usage().Add(meter.EC2(r.Account, ""), "NatGateway-Hours", 3600)
		recorder.Usage().Add(meter.Resource{Account: r.Account, Service: "route53"}, "DNS-Queries", 1)
	}
	testutil.Must(th, recorder.FlushUsage(th.Context()))
	forged := dimensionIs("USAGE_TYPE", "NatGateway-Bytes", "NatGateway-Hours", "DNS-Queries")
	th.bob.awaitUsageTypes(forged, "AmazonEC2 NatGateway-Bytes")
	for r, want := range map[*resident]int{th.alice: 0, th.bob: 1} {
		if got := r.billed("UsageQuantity", "RESOURCE_ID", "USAGE_TYPE", forged); len(got) != want {
			th.Errorf("an account is billed for %v, want only traffic of the account that is served", got)
		}
	}
	testutil.Must(th, recorder.Flush(th.Context()))
	for r, served := range map[*resident]bool{th.alice: false, th.bob: true} {
		list := tenant.JSON("monitoring", "GraniteServiceVersion20100801.ListMetrics", `{"MetricName":"Forged"}`)
		listed := r.must(list).Text("MetricName")
		if (listed != "") != served {
			th.Errorf("the account that is served = %t has the metric %q", served, listed)
		}
	}
}

// report sends every kind of report on each resource of alice, with the values that would make it take effect.
func (th *thief) report(m peer.Method) {
	i, account := th.foreign, th.alice.Account
	volume := i.Disks[0].Volume
	for _, kind := range hostapi.ReportKinds() {
		for id, row := range map[string][]byte{
			i.ID: records.InstanceRow(account, i.ID), volume: records.VolumeRow(account, volume),
			th.alice.Image: records.ImageRow(th.alice.Image), th.serverID: records.HostRow(th.serverID),
		} {
			r := hostapi.Report{
				Kind: kind, Account: account, ID: id, Text: "forged", Number: 1, Disk: i.Disks[0],
				Revision:    testutil.MustGet(th.truth.Get(th.Context(), kv.Control, row))(th).Revision,
				Observation: records.Observation{Kind: records.ObservedCrashed, Host: i.Host, Boot: i.Boot},
				Layers:      map[string]uint32{volume: 9}, Host: &records.Host{ID: th.serverID},
				Statuses: []hosting.StatusReport{
					{Account: account, Instance: i.ID, Checks: records.StatusChecks{Host: i.Host, Boot: i.Boot}},
				},
			}
			r.Instance.Boot, r.Instance.State = i.Boot, i.State
			if out := testutil.MustGet(ask[hostapi.Outcome](th, m, r))(th); out.Index != 0 {
				th.Errorf("the report %s on %s was committed", kind, id)
			}
		}
	}
	th.reportOnItself(m)
}

func (th *thief) reportOnItself(m peer.Method) {
	send := func(r hostapi.Report, row []byte, behind kv.Index) hostapi.Outcome {
		r.Revision = testutil.MustGet(th.truth.Get(th.Context(), kv.Control, row))(th).Revision - behind
		return testutil.MustGet(ask[hostapi.Outcome](th, m, r))(th)
	}
	volume := hostapi.Report{Kind: "MarkMirrorStale", Account: th.own.Account, ID: th.own.Disks[0].Volume}
	row := records.VolumeRow(volume.Account, volume.ID)
	if send(volume, row, 0).Index == 0 || send(volume, row, 1).Index != 0 {
		th.Error("want a report on its own volume committed, unless the row has changed since")
	}
	th.commit(func(b *kv.Batch) {
		b.Put(records.HostRow("other"),
			records.Schema.Encode(&records.Host{ID: "other", Address: "10.0.0.1", TunnelKey: "AAAA", Removed: true}))
	})
	for _, h := range []records.Host{
		{Address: "10.0.0.1", TunnelKey: "BBBB"}, {Address: "10.0.0.2", TunnelKey: "AAAA"},
		{Address: "10.0.0.2", TunnelKey: "AA\nAA"}, {Address: strings.Repeat("x", 4096)}, {VCPUs: -1},
	} {
		if send(hostapi.Report{Kind: "SetHost", Host: &h}, records.HostRow(th.own.Host), 0).Index != 0 {
			th.Errorf("the host has registered as %.100v", h)
		}
	}
}

func (th *thief) transfer(m peer.Method) {
	for _, kind := range hostapi.TransferKinds() {
		for _, id := range []string{th.file, th.alice.Snapshot, th.pending} {
			out := testutil.MustGet(ask[hostapi.Outcome](th, m, hostapi.Transfer{Kind: kind, ID: id}))(th)
			if out.Failure == nil {
				th.Errorf("the transfer %q of %s has succeeded", kind, id)
			}
		}
	}
}

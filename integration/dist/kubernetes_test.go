//go:build dist

package dist

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// startAPIServer starts Kubernetes' API server without any node or controller, and returns a kubectl and a helm for it.
func startAPIServer(t *testing.T) (kubectl, helm func(args ...string) (string, error)) {
	n, dir := newNamespace(t), t.TempDir()
	sh(t, `cd "$1"; openssl ecparam -genkey -name prime256v1 -noout -out key
		echo test,admin,admin,system:masters >tokens`, dir)
	start(t, n.command(tool(t, "etcd"), "--data-dir", dir+"/etcd")...)
	start(t, n.command(tool(t, "kube-apiserver"), "--etcd-servers=http://127.0.0.1:2379", "--cert-dir="+dir,
		"--bind-address=127.0.0.1", "--advertise-address=192.0.2.1", "--service-cluster-ip-range=10.96.0.0/24",
		"--token-auth-file="+dir+"/tokens", "--service-account-issuer=test",
		"--service-account-key-file="+dir+"/key", "--service-account-signing-key-file="+dir+"/key")...)
	helm = func(args ...string) (string, error) {
		return try(t, append(n.command(tool(t, "helm"), "--kube-apiserver=https://127.0.0.1:6443", "--kube-token=test",
			"--kube-ca-file="+dir+"/apiserver.crt", "--namespace=store"), args...)...)
	}
	kubectl = func(args ...string) (string, error) {
		return try(t, append(n.command(tool(t, "kubectl"), "--server=https://127.0.0.1:6443", "--token=test",
			"--certificate-authority="+dir+"/apiserver.crt", "--namespace=store", "--warnings-as-errors"), args...)...)
	}
	eventually(t, "the API server runs", func() error {
		_, err := kubectl("create", "namespace", "store")
		return err
	})
	testutil.MustGet(kubectl("label", "namespace", "store", "pod-security.kubernetes.io/warn=restricted"))(t)
	return kubectl, helm
}

// workload has the fields of a Job or a StatefulSet that decide what its containers do.
type workload struct {
	Spec struct {
		ServiceName, PodManagementPolicy string
		Replicas                         int
		VolumeClaimTemplates             []struct{ Metadata struct{ Name string } }
		Template                         struct {
			Spec struct {
				SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup int }
				Volumes         []struct{ PersistentVolumeClaim struct{ ClaimName string } }
				Containers      []struct {
					Image string
					Args  []string
					Env   []struct {
						Name, Value string
						ValueFrom   struct {
							FieldRef     struct{ FieldPath string }
							SecretKeyRef struct {
								Name, Key string
								Optional  bool
							}
						}
					}
					Ports []struct {
						Name          string
						ContainerPort int
					}
					ReadinessProbe struct{ HTTPGet struct{ Path, Port string } }
					VolumeMounts   []struct{ MountPath string }
				}
			}
		}
	}
}

// pod returns the container of a pod. token is the content of the secret aureole-join, if that exists.
func (w workload) pod(t *testing.T, e *engine, name, token string) spec {
	pod := w.Spec.Template.Spec
	c, user := pod.Containers[0], pod.SecurityContext
	equal(t, "the user of "+name, fmt.Sprint(user.RunAsUser, ":", user.RunAsGroup), e.Config.User)
	s := spec{
		host: name + "." + w.Spec.ServiceName + ".store.svc.cluster.local", image: c.Image, args: c.Args,
		mount: c.VolumeMounts[0].MountPath,
	}
	if claims := w.Spec.VolumeClaimTemplates; len(claims) > 0 {
		s.volume = claims[0].Metadata.Name + "-" + name
	} else {
		s.volume = pod.Volumes[0].PersistentVolumeClaim.ClaimName
	}
	// A new volume belongs to root and to fsGroup.
	sh(t, `[ -e "$1" ] || install -d -g $2 -m 2775 "$1" "$1/lost+found"`,
		filepath.Join(e.dir, s.volume), fmt.Sprint(user.FSGroup))
	var earlier []string
	for _, v := range c.Env {
		value := strings.NewReplacer(earlier...).Replace(v.Value)
		if field := v.ValueFrom.FieldRef.FieldPath; field != "" {
			value = map[string]string{"metadata.name": name, "metadata.namespace": "store"}[field]
		} else if secret := v.ValueFrom.SecretKeyRef; secret.Name != "" {
			equal(t, "the secret", fmt.Sprint(secret), "{aureole-join token true}")
			value = token
		}
		s.env, earlier = append(s.env, v.Name+"="+value), append(earlier, "$("+v.Name+")", value)
	}
	return s
}

// awaitReady waits until the readiness probe succeeds. Like Kubernetes it restarts a container that ends, as a new node
// does while the others cannot resolve its name yet.
func (w workload) awaitReady(t *testing.T, c *container) {
	t.Helper()
	declared := w.Spec.Template.Spec.Containers[0]
	for _, port := range declared.Ports {
		if probe := declared.ReadinessProbe.HTTPGet; port.Name == probe.Port {
			url := fmt.Sprintf("http://%s:%d%s", c.address, port.ContainerPort, probe.Path)
			eventually(t, c.spec.host+" is ready", func() error {
				if c.ended.Err() != nil {
					c.daemon = start(t, c.main()...)
				}
				_, err := try(t, c.engine.hub.command("curl", "-fsS", "--noproxy", "*", url)...)
				return err
			})
			return
		}
	}
	t.Fatal("the readiness probe names no port of the container")
}

// The test takes the steps of docs/how-to/install.md.
func TestKubernetesFormsACluster(t *testing.T) {
	kubectl, helm := startAPIServer(t)
	must := func(args ...string) string { return testutil.MustGet(kubectl(args...))(t) }
	chart, rendered := repository(t, "deploy/helm/aureole"), filepath.Join(t.TempDir(), "rendered.yaml")
	create := func(values string, flags ...string) string {
		testutil.MustGet(helm("lint", "--strict", chart, "--set-json", values))(t)
		write(t, rendered, testutil.MustGet(helm("template", "aureole", chart, "--set-json", values))(t))
		return must(append([]string{"create", "--validate=strict", "-f", rendered}, flags...)...)
	}
	custom := create(`settings={"quota":["a=1","b=2"],"host-connections":1000000},settingsSecret="more",`+
		`storage.className="fast",image.pullSecrets=[{"name":"pull"}],antiAffinity=false`, "--dry-run=server", "-o=json")
	for _, want := range []string{"a=1,b=2", "AUREOLE_HOST_CONNECTIONS", "1000000", "more", "fast", "pull"} {
		if !strings.Contains(custom, `"`+want+`"`) {
			t.Errorf("the chart has not passed on %q", want)
		}
	}
	create("init=false", "--dry-run=server")
	create("init=true")
	testutil.MustGet(helm("install", "aureole", chart))(t)
	var job, set workload
	testutil.Must(t, json.Unmarshal([]byte(must("get", "-o", "json", "job/aureole-init")), &job))
	testutil.Must(t, json.Unmarshal([]byte(must("get", "-o", "json", "statefulset/aureole")), &set))
	equal(t, "the replicas and the policy", fmt.Sprint(set.Spec.Replicas, " ", set.Spec.PodManagementPolicy),
		"1 Parallel")
	equal(t, "the service of the nodes", must("get", "service/"+set.Spec.ServiceName,
		"-o", "jsonpath={.spec.clusterIP} {.spec.publishNotReadyAddresses}"), "None true")

	e := newEngine(t)
	testutil.MustGet(try(t, e.create(t, job.pod(t, e, "aureole-init", "")).main()...))(t)
	var nodes []*container
	for i := range 3 {
		token := ""
		if i > 0 {
			token = nodes[0].exec(t, "aureole", "cluster", "token")
		}
		nodes = append(nodes, e.run(t, set.pod(t, e, fmt.Sprint("aureole-", i), token)))
		for _, c := range nodes {
			set.awaitReady(t, c)
		}
	}
	checkCluster(t, nodes, func(i int) spec { return set.pod(t, e, fmt.Sprint("aureole-", i), "") })

	must("scale", "statefulset/aureole", "--replicas=3")
	_, err := helm("upgrade", "aureole", chart, "--set", "init=true")
	if !strings.Contains(fmt.Sprint(err), "founding") {
		t.Errorf("an upgrade with init has returned %v, want a refusal", err)
	}
	testutil.MustGet(helm("upgrade", "aureole", chart, "--set", "image.tag=next"))(t)
	equal(t, "the replicas after an upgrade",
		must("get", "statefulset/aureole", "-o", "jsonpath={.spec.replicas}"), "3")
}

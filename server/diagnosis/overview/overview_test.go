package overview

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

const day = 24 * time.Hour

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// cluster has a ready node and the objects. Each is "RESOURCE NAME FIELDS", with fields in YAML. Its UID is its name.
func cluster(t *testing.T, objects ...string) *controllertest.Cluster {
	t.Helper()
	c := controllertest.New(t)
	for _, line := range append([]string{
		`nodes n1 metadata: {annotations: {holt.dev/sites: '{"ports":[80,443]}'}}, status: {addresses: [{type: InternalIP, address: 192.0.2.1}], ` +
			`allocatable: {cpu: 4, memory: 8Gi, pods: 10}, nodeInfo: {containerRuntimeVersion: "holt://v1"}, ` + isReady + `}`,
		`ingressclasses.networking.k8s.io holt spec: {controller: ` + ingress.Controller + `}`,
	}, objects...) {
		parts := strings.SplitN(line, " ", 3)
		kind := c.Kinds.ByStore(parts[0])
		obj := kind.New()
		testkit.Must(t, yaml.UnmarshalStrict([]byte("{"+parts[2]+"}"), obj))
		testkit.Must(t, yaml.Unmarshal(fmt.Appendf(nil, "metadata: {name: %s, uid: %[1]s}", parts[1]), obj))
		if kind.Namespaced {
			obj.SetNamespace("default")
		}
		c.Put(obj)
	}
	return c
}

const (
	isReady    = `conditions: [{type: Ready, status: "True"}]`
	hasFailed  = `status: {conditions: [{type: Failed, status: "True", message: too often}]}`
	hasAddress = `status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}`
	site       = `ingresses.networking.k8s.io web spec: {ingressClassName: holt, defaultBackend: {service: {name: web, port: {number: 80}}}}`
	secureSite = `ingresses.networking.k8s.io web spec: {ingressClassName: holt, tls: [{secretName: tls, hosts: [a.test]}]}, ` + hasAddress
)

func ownedBy(kind, name string) string {
	group := "apps"
	if strings.HasSuffix(kind, "Job") {
		group = "batch"
	}
	return fmt.Sprintf(`metadata: {creationTimestamp: "2029-01-01T00:00:00Z", ownerReferences: [{apiVersion: %s/v1, kind: %s, name: %s, uid: %[3]s, controller: true}]}, `,
		group, kind, name)
}

func input(c *controllertest.Cluster) Input {
	return Input{Server: "s1", Leader: "s1", View: c.Store.View(), Now: now, Servers: []holtapi.ServerStatus{
		{Name: "s1", Voter: true, Alive: true, Version: "v1", LastBackup: now.Add(-3 * time.Hour)},
		{Name: "s2", Voter: true, Alive: true, Version: "v1", Lag: 3}, {Name: "s3", Voter: true, Alive: true, Version: "v1"}}}
}

func tlsSecret(t *testing.T, lifetime, left time.Duration) *corev1.Secret {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{DNSNames: []string{"a.test"}, NotBefore: now.Add(left - lifetime), NotAfter: now.Add(left)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	testkit.Must(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	testkit.Must(t, err)
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "tls"}, Data: map[string][]byte{
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), "tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})}}
}

// wantProblems compares the beginning of each problem.
func wantProblems(t *testing.T, in Input, want ...string) {
	t.Helper()
	var got []string
	for _, p := range Build(t.Context(), in).Problems {
		got = append(got, fmt.Sprintf("%s %s: %s $ %s", p.Severity, p.Object, p.Reason, p.Command))
	}
	for i := range max(len(got), len(want)) {
		if len(got) != len(want) || !strings.HasPrefix(got[i], want[i]) {
			t.Errorf("got %q, want %q", got, want)
			return
		}
	}
}

func TestScreen(t *testing.T) {
	c := cluster(t, secureSite, `deployments.apps shop spec: {replicas: 2}, status: {readyReplicas: 1}`,
		`replicasets.apps set `+ownedBy("Deployment", "shop"),
		`pods shop-0 `+ownedBy("ReplicaSet", "set")+`spec: {nodeName: n1, containers: [{resources: {requests: {cpu: 3800m}}}]}, status: {`+isReady+`}`,
		`pods shop-1 `+ownedBy("ReplicaSet", "set")+`spec: {nodeName: n1, containers: [{name: c}]}, status: {containerStatuses: [{name: c, `+
			`state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 137, reason: OOMKilled}}}]}`)
	c.Put(tlsSecret(t, 90*day, 61*day))
	want := `ERROR    deployment/shop in default (degraded): 1/2 ready: pod/shop-1: container c keeps crashing (exit code 137): OOMKilled
         Next: set a memory request that covers what the program needs, or free memory on the node
         $ kubectl logs shop-1 -c c --previous -n default
WARNING  node/n1 (advisory): 95% of its cpu requested
         $ kubectl describe node/n1

Servers         s1 (leader), s2 (lag 3), s3 (lag 0)
Nodes           1/1 ready; requested: cpu 95%, memory 0%, pods 20%
Workloads       0/1 healthy
Pods            1/2 ready
Sites           1/1 served
Certificates    1/1 valid; the next expires in 61d
Last backup     3h ago
Versions        servers: v1 (3); nodes: v1 (1)
Reported by     s1 at 2030-01-01 00:00:00 UTC
`
	if diff := cmp.Diff(want, clusterstatus.Text(&Build(t.Context(), input(c)).Overview, false)); diff != "" {
		t.Error(diff)
	}
}

func TestProblemsOfObjects(t *testing.T) {
	for _, c := range [][]string{
		{"error node/n2: not ready: a [2J b", `nodes n2 status: {conditions: [{type: Ready, status: Unknown, message: "a\e[2J\nb"}]}`},
		{"error node/n2: low on disk space", `nodes n2 status: {conditions: [{type: Ready, status: "True"}, {type: DiskPressure, status: "True"}]}`},
		{"warning node/n2: is cordoned", `nodes n2 spec: {unschedulable: true}, status: {` + isReady + `}`},
		{"warning node/n2: Ingresses and Gateways cannot use port 80: taken", `nodes n2 metadata: {annotations: {holt.dev/sites: '{"blocked":{"80":"taken"}}'}}, status: {` + isReady + `}`},
		{"error pod/p: not scheduled: full $ holt why pod/p -n default", `pods p status: {conditions: [{type: PodScheduled, reason: Unschedulable, message: full}]}`},
		{"error pod/p: container c: ErrImagePull", `pods p spec: {nodeName: n1, initContainers: [{name: c}]}, status: {initContainerStatuses: [{name: c, state: {waiting: {reason: ErrImagePull}}}]}`},
		{"error deployment/d: 0/1 ready: quota", `deployments.apps d status: {conditions: [{type: ReplicaFailure, status: "True", message: quota}]}`},
		{"warning deployment/d: 1/1 ready, 1 to update", `deployments.apps d status: {replicas: 2, updatedReplicas: 1, readyReplicas: 1}`},
		{"warning daemonset/d: 1/2 ready", `daemonsets.apps d status: {desiredNumberScheduled: 2, numberReady: 1}`},
		{"warning statefulset/s: 0/1 ready", `statefulsets.apps s status: {}`},
		{"error job/j: has failed: too often", `jobs.batch j ` + hasFailed},
		{"error job/j: has not started any pods", `jobs.batch j metadata: {creationTimestamp: "2029-12-31T23:00:00Z"}`},
		{"warning pod/p: has been stuck terminating for 60m: finalizers [a.b/c]", `pods p metadata: {deletionTimestamp: "2029-12-31T23:00:00Z", finalizers: [a.b/c]}`},
		{"warning namespace/old: has been stuck terminating for 60m $", `namespaces old metadata: {deletionTimestamp: "2029-12-31T23:00:00Z"}`},
		{"warning cluster: some nodes run a different version than the servers: v0 (1) $ holt upgrade",
			`nodes n2 status: {nodeInfo: {containerRuntimeVersion: "holt://v0"}, ` + isReady + `}`},
		{"error service/s: is waiting for an address: taken", `services s spec: {type: LoadBalancer}, status: {conditions: [{type: LoadBalancerReady, status: "False", message: taken}]}`},
		{"error ingress/web: the class gone does not exist", `ingresses.networking.k8s.io web spec: {ingressClassName: gone}`},
		{"error ingress/web: all paths return 503", site + `, metadata: {annotations: {nginx.ingress.kubernetes.io/auth-type: digest}}`, `services web spec: {type: ExternalName, externalName: a.test}`},
		{"error ingress/web: service/web: does not exist $ holt why ingress/web -n default", site + ", " + hasAddress},
		{"error ingress/web: service/web: has no ready endpoint", site + ", " + hasAddress, `services web spec: {ports: [{port: 80}]}`},
		{"error pod/p: container c keeps crashing (exit code 1)", `pods p spec: {nodeName: n1, containers: [{name: c}]}, status: {` + isReady +
			`, containerStatuses: [{name: c, ready: true, restartCount: 3, state: {running: {startedAt: "2029-12-31T23:57:00Z"}}, ` +
			`lastState: {terminated: {exitCode: 1, startedAt: "2029-12-31T23:53:00Z", finishedAt: "2029-12-31T23:56:20Z"}}}]}`},
		{"error pod/p: the agent has not reported the pod's status", `pods p spec: {nodeName: n1}, status: {conditions: [{type: Ready, status: "False", reason: NodeNotReady}]}`},
		{"error secret/tls: no certificate, and ACME is off", secureSite},
		{"error secret/tls: unusable certificate", secureSite, `secrets tls data: {}`},
	} {
		wantProblems(t, input(cluster(t, c[1:]...)), c[0])
	}
}

func TestAnAgentThatIsTooOldIsAProblem(t *testing.T) {
	const otherVersion = "warning cluster: some nodes run a different version than the servers"
	const status = `status: {nodeInfo: {containerRuntimeVersion: "holt://v0"}, ` + isReady + `}`
	tooOld := `nodes n2 metadata: {annotations: {holt.dev/local-volumes: /v}}, ` + status
	wantProblems(t, input(cluster(t, tooOld)), "warning node/n2: its agent is older than v0.4.0")
	supported := `nodes n2 metadata: {annotations: {holt.dev/local-volumes: /v, holt.dev/sleep-support: v0}}, ` + status
	wantProblems(t, input(cluster(t, supported)), otherVersion)
}

func TestWhatIsNoProblem(t *testing.T) {
	wantProblems(t, input(cluster(t, `pods done status: {phase: Succeeded}`, `deployments.apps off spec: {replicas: 0}`,
		`statefulsets.apps s spec: {updateStrategy: {rollingUpdate: {partition: 1}}}, status: {replicas: 1, readyReplicas: 1}`,
		`jobs.batch paused spec: {suspend: true}`, `jobs.batch busy status: {active: 1}`, `pods p metadata: {deletionTimestamp: "2029-12-31T23:59:00Z"}`,
		`cronjobs.batch c spec: {schedule: "0 0 1 2 *"}, status: {lastScheduleTime: "2029-02-01T00:00:00Z", lastSuccessfulTime: "2029-02-01T00:00:00Z"}`,
		`jobs.batch j `+ownedBy("CronJob", "c")+hasFailed,
		`jobs.batch migrate spec: {template: {metadata: {labels: {app: migrate}}}}, status: {succeeded: 1, conditions: [{type: Complete, status: "True"}]}`,
		`services migrate spec: {clusterIP: None, selector: {app: migrate}}`,
		site+", "+hasAddress, `services web spec: {type: LoadBalancer, ports: [{port: 80}]}, `+hasAddress,
		`endpointslices.discovery.k8s.io e metadata: {labels: {kubernetes.io/service-name: web}}, ports: [{port: 8080}], endpoints: [{}]`)))
}

func TestProblemsOfServers(t *testing.T) {
	in := input(cluster(t))
	in.Servers[0].BackupSeconds = 3600
	in.Servers[1].Lag = 5000
	in.Servers[2].Version = "v2"
	in.Servers[2].BackupError = "disk full"
	wantProblems(t, in, "warning server/s1: the scheduled backup is overdue", "warning server/s3: the scheduled backup failed: disk full",
		"warning server/s2: is 5000 entries behind", "warning cluster: the servers run different versions: v1 (2), v2 (1)")
}

func TestAServerWithoutALeaderSpeaksOnlyForItself(t *testing.T) {
	in := input(cluster(t))
	in.Leader = ""
	wantProblems(t, in, "error cluster: no leader known to s1, although a majority of voters is reachable; either an election is in progress, or")
	in.Servers[1].Alive = false
	in.Servers[2].Alive = false
	wantProblems(t, in, "error cluster: no leader: s1 can reach 1 of 3 voters, but a quorum needs 2;", "error server/s2:", "error server/s3:")
}

func TestAStartingServerDoesNotJudgeObjects(t *testing.T) {
	in := input(controllertest.New(t))
	wantProblems(t, in, "warning cluster: has no nodes")
	in.Starting = true
	wantProblems(t, in, "error cluster: nodes and workloads were not checked, because s1 has not caught up")
}

func TestCertificatesThatEnd(t *testing.T) {
	c := cluster(t, secureSite)
	c.Put(tlsSecret(t, 6*day, 3*day))
	wantProblems(t, input(c))
	c.Put(tlsSecret(t, 90*day, -3*day))
	wantProblems(t, input(c), "error secret/tls: the certificate expired 3d ago $ kubectl create secret tls tls")
	c.Put(tlsSecret(t, 90*day, 20*day))
	record, err := acmestate.Record{Namespace: "default", Secret: "tls", Owners: []fsm.Key{{Resource: ingress.Resource, Name: "web"}},
		Condition: metav1.Condition{Status: metav1.ConditionFalse, Message: "Refused."}}.Encode()
	testkit.Must(t, err)
	c.Put(record)
	wantProblems(t, input(c), "warning secret/tls: the certificate expires in 20d: Refused. $ holt why ingress/web -n default")
}

// webhookAnswers has the result of a connection by the name of the Service. Other Services do not answer.
type webhookAnswers map[string]error

func (w webhookAnswers) Check(ctx context.Context, t serviceclient.Target) error {
	if err, ok := w[t.Service.Name]; ok {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

func TestWebhooks(t *testing.T) {
	hook := func(name, policy string) string {
		return fmt.Sprintf(`{name: %s, failurePolicy: %s, rules: [{}], clientConfig: {service: {namespace: default, name: %[1]s}}}`, name, policy)
	}
	in := input(cluster(t, `services down spec: {}`, `mutatingwebhookconfigurations.admissionregistration.k8s.io m webhooks: [`+
		strings.Join([]string{hook("up", "Fail"), hook("down", "Fail"), hook("down", "Ignore"), hook("slow", "Fail")}, ",")+`]`))
	in.Webhooks = webhookAnswers{"up": nil, "down": errors.New("refused")}
	const object = " mutatingwebhookconfiguration/m: the webhook "
	synctest.Test(t, func(t *testing.T) {
		wantProblems(t, in, "error"+object+"down cannot be reached, so writes that match its rules will fail: refused $ holt why service/down -n default",
			"warning"+object+"down cannot be reached, so writes skip it", "warning"+object+"slow did not respond within 3s")
	})
}

func TestManyProblemsFitOnAScreen(t *testing.T) {
	c := cluster(t, site)
	for i := range 3000 {
		c.Put(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("lost-", i)},
			Status: corev1.NodeStatus{NodeInfo: corev1.NodeSystemInfo{ContainerRuntimeVersion: fmt.Sprint(i)}}})
	}
	r := Build(t.Context(), input(c))
	data, err := json.Marshal(r)
	testkit.Must(t, err)
	if text := clusterstatus.Text(&r.Overview, false); strings.Count(text, "\n") > 24 || !strings.Contains(text, "ingress/web") || !strings.Contains(text, "and 2996 more") || len(data) > 16<<10 {
		t.Errorf("%d bytes of JSON, and the text:\n%s", len(data), text)
	}
}

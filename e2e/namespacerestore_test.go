package e2e

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/internal/testkit"
)

// undoProject takes the schema that its migration writes.
const undoProject = `
services:
  migrate: {image: holt.local/shop/toolbox:1, command: [write, /data/schema, %s], volumes: ['data:/data']}
  app:
    image: holt.local/shop/toolbox:1
    command: [sleep]
    restart: always
    volumes: ['data:/data']
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: {}}
`

const undoDefinition = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ledgers.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Ledger, plural: ledgers}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ledgers, labels: {rbac.authorization.k8s.io/aggregate-to-admin: "true"}}
rules: [{apiGroups: [example.com], resources: [ledgers], verbs: ["*"]}]
`

// undoRelease is what Helm leaves behind for a chart. It takes the namespace and Helm's record. The StatefulSet deletes its claim
// whenever it can.
const undoRelease = `
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
  labels: {app.kubernetes.io/managed-by: Helm}
  annotations: {meta.helm.sh/release-name: books, meta.helm.sh/release-namespace: %s}
spec:
  selector: {matchLabels: {app: db}}
  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Delete}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: db, image: "holt.local/toolbox:1", args: [sleep], volumeMounts: [{name: data, mountPath: /data}]}]}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}]
---
{apiVersion: example.com/v1, kind: Ledger, metadata: {name: books}, spec: {currency: EUR}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: NodePort, selector: {app: db}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Secret, type: helm.sh/release.v1, metadata: {name: sh.helm.release.v1.books.v1}, stringData: {release: %s}}
`

// TestRestoreANamespace brings a Compose project and a Helm release back after a deletion, after a bad migration and as a copy.
func TestRestoreANamespace(t *testing.T) {
	sideBySide(t, long)
	size := harness.Size{Servers: 1, Agents: 1, AgentFlags: roomyAgents, ServerFlags: map[string]string{"backup-to": t.TempDir()}}
	s := &undoShop{t: t, c: ownCluster(t, size), dir: t.TempDir()}
	s.open()
	const addresses = "-o=jsonpath={.spec.clusterIP} {.spec.ports[0].nodePort}"
	const everything = "-o=jsonpath={range .items[*]}{.metadata.uid} {.metadata.generation} {end}"
	service := s.get("shop", "service/db", addresses)
	neighbor := s.get("next-door", "pods,pvc,statefulsets,ledgers,services", everything)

	kubectl(t, s.c, "delete", "namespace", "shop", "--wait=false")
	s.holt("namespace", "restore", "shop", "--yes")
	s.wantRestored("shop")
	if got := s.get("shop", "service/db", addresses); got != service {
		t.Errorf("the Service has %s, and had %s", got, service)
	}
	s.deploy("v1")
	s.wantRows("shop", "deployment/app", "schema", "v1 with rows")

	tenant := filepath.Join(s.dir, "tenant")
	s.holt("kubeconfig", "--user", "ada", "--role", "admin", "-n", "shop", "--file", tenant)
	s.holt("namespace", "backup", "shop")
	s.deploy("v2")
	kubectl(t, s.c, "patch", "-n", "shop", "ledger/books", "--type=merge", "-p", `{"spec": {"currency": "XXX"}}`)
	s.write("shop", "db-0", "rows", "ruined")
	s.holt("namespace", "restore", "shop", "--yes", "--kubeconfig", tenant)
	s.wantRestored("shop")

	s.holt("namespace", "restore", "shop", "--into", "staging", "--custom-resources", "--yes")
	if pods := s.get("staging", "pods", "-o=name"); pods != "" {
		t.Errorf("the copy has started %s", pods)
	}
	kubectl(t, s.c, "scale", "-n", "staging", "statefulset/db", "--replicas=1")
	s.holt("project", "start", "--name", "shop", "-n", "staging")
	s.wantRestored("staging")
	s.write("staging", "db-0", "rows", "a test")
	s.wantRows("shop", "db-0", "rows", "apple bread")

	// An administrator takes over the unfinished restore of a namespace's admin, and keeps its way back.
	unfinished := restorejournal.Journal{ID: "1", Stage: restorejournal.Workloads, From: "shop", Point: "34cd", Undo: "12ab"}
	kubectl(t, s.c, "create", "-n", "shop", "configmap", restorejournal.ConfigMap)
	kubectl(t, s.c, "annotate", "-n", "shop", "configmap", restorejournal.ConfigMap, restorejournal.Annotation+"="+unfinished.Encode())
	s.apply("shop", `---
{apiVersion: v1, kind: PersistentVolumeClaim, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}},
  metadata: {name: held, annotations: {holt.dev/restore-run: "1", volumes.holt.dev/incomplete: "true"}}}`)
	if out := s.holt("namespace", "restore", "shop", "--yes"); !strings.Contains(out, "holt namespace restore shop --point 12ab") {
		t.Errorf("the takeover has printed:\n%s", out)
	}
	s.wantRestored("shop")
	if mark := s.get("shop", "pvc/held", `-o=jsonpath={.metadata.annotations.volumes\.holt\.dev/incomplete}`); mark != "" {
		t.Errorf("a PVC that only the unfinished restore covered has the mark %q", mark)
	}

	s.deploy("v2")
	kubectl(t, s.c, "delete", "-n", "shop", "service/db")
	s.holt("namespace", "restore", "shop", "--only-missing", "--yes")
	if got := s.get("shop", "service/db", addresses); got != service {
		t.Errorf("the added Service has %s, and had %s", got, service)
	}
	s.wantRows("shop", "deployment/app", "schema", "v2")
	s.wantRows("next-door", "db-0", "rows", "cheese")
	if got := s.get("next-door", "pods,pvc,statefulsets,ledgers,services", everything); got != neighbor {
		t.Errorf("the neighbor has %s, and had %s", got, neighbor)
	}
}

type undoShop struct {
	t   *testing.T
	c   *harness.Cluster
	dir string
}

// open fills the namespaces shop and next-door.
func (s *undoShop) open() {
	s.apply("default", undoDefinition)
	kubectl(s.t, s.c, "wait", "--for=condition=Established", "crd/ledgers.example.com")
	for _, namespace := range []string{"shop", "next-door"} {
		var record bytes.Buffer
		writer := gzip.NewWriter(&record)
		fmt.Fprintf(writer, `{"name": "books", "namespace": %q}`, namespace)
		testkit.Must(s.t, writer.Close())
		kubectl(s.t, s.c, "create", "namespace", namespace)
		s.apply(namespace, fmt.Sprintf(undoRelease, namespace, base64.StdEncoding.EncodeToString(record.Bytes())))
	}
	const owned = "{apiVersion: v1, kind: ConfigMap, metadata: {name: owned, " +
		"ownerReferences: [{apiVersion: example.com/v1, kind: Ledger, name: books, uid: %q}]}}"
	s.apply("shop", "---\n"+fmt.Sprintf(owned, s.get("shop", "ledger/books", "-o=jsonpath={.metadata.uid}")))
	s.holt("push", "-n", "shop", filepath.Join(programs.Images, "toolbox.tar"))
	s.deploy("v1")
	s.write("shop", "deployment/app", "schema", "v1 with rows") // another run of the migration would overwrite it
	s.write("shop", "db-0", "rows", "apple bread")
	s.write("next-door", "db-0", "rows", "cheese")
}

func (s *undoShop) wantRestored(namespace string) {
	s.t.Helper()
	s.wantRows(namespace, "deployment/app", "schema", "v1 with rows")
	s.wantRows(namespace, "db-0", "rows", "apple bread")
	for _, check := range []struct{ object, path, want string }{
		{"ledger/books", ".spec.currency", "EUR"},
		{"configmap/owned", ".metadata.ownerReferences[0].uid", s.get(namespace, "ledger/books", "-o=jsonpath={.metadata.uid}")},
		{"statefulset/db", `.metadata.annotations.meta\.helm\.sh/release-namespace`, namespace},
		{"secret/sh.helm.release.v1.books.v1", ".type", "helm.sh/release.v1"},
		{"jobs", ".items[*].status.succeeded", "1"},
	} {
		if got := s.get(namespace, check.object, "-o=jsonpath={"+check.path+"}"); got != check.want {
			s.t.Errorf("%s in %s has %q at %s, want %q", check.object, namespace, got, check.path, check.want)
		}
	}
	if image := s.get(namespace, "deployment/app", "-o=jsonpath={..image}"); !strings.HasPrefix(image, "holt.local/"+namespace+"/") {
		s.t.Errorf("the app in %s has the image %s", namespace, image)
	}
}

// holt runs a command as the administrator, unless the arguments have another kubeconfig.
func (s *undoShop) holt(args ...string) string {
	s.t.Helper()
	began := time.Now()
	cmd := exec.CommandContext(within(s.t, 4*bound), programs.Holt, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+s.c.Local.Kubeconfig())
	out, err := cmd.CombinedOutput()
	s.t.Logf("$ holt %s (%.1f s)\n%s", strings.Join(args, " "), time.Since(began).Seconds(), out)
	testkit.Must(s.t, err)
	return string(out)
}

func (s *undoShop) file(name, text string) string {
	path := filepath.Join(s.dir, name)
	testkit.Must(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s *undoShop) apply(namespace, manifests string) {
	s.t.Helper()
	kubectl(s.t, s.c, "apply", "-n", namespace, "-f", s.file("manifests.yaml", manifests))
}

func (s *undoShop) deploy(schema string) {
	s.t.Helper()
	s.holt("deploy", "--yes", "--name", "shop", "-f", s.file("compose.yaml", fmt.Sprintf(undoProject, schema)))
}

func (s *undoShop) get(namespace, objects, output string) string {
	s.t.Helper()
	return kubectl(s.t, s.c, "get", "-n", namespace, objects, output)
}

func (s *undoShop) write(namespace, pod, file, text string) {
	s.t.Helper()
	awaitOutput(s.t, s.c, "", "exec", "-n", namespace, pod, "--", "toolbox", "write", "/data/"+file, text)
}

func (s *undoShop) wantRows(namespace, pod, file, want string) {
	s.t.Helper()
	awaitOutput(s.t, s.c, "", "exec", "-n", namespace, pod, "--", "toolbox", "id")
	got := kubectl(s.t, s.c, "exec", "-n", namespace, pod, "--", "toolbox", "cat", "/data/"+file)
	if strings.TrimSpace(got) != want {
		s.t.Errorf("%s in %s has %q, want %q", pod, namespace, got, want)
	}
}

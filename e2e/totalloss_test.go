package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/guestbook"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// These tests follow "Every machine" in docs/operate/disaster-recovery.md. The old cluster runs in a subtest, so all of it is
// gone when that subtest returns. Only the bucket and the export of the keys are left.

// newHostNumbers gives the hosts of the new cluster other names and addresses, from server-21 and agent-21 on.
const newHostNumbers = 20

// restoreFlags returns the flags of the page's holt install.
func restoreFlags(t *testing.T, bucket *backupBucket, keys string) map[string]string {
	install := readPage(t, "operate/disaster-recovery.md").block("Every machine", "sh", 0)
	return bucket.flagsOf(t, strings.Replace(install, "keyring.json", keys, 1))
}

// backUpEverything takes the backups, and exports the keys to a file.
func backUpEverything(t *testing.T, c *harness.Cluster, keys string) {
	kubeconfig := "--kubeconfig=" + c.Local.Kubeconfig()
	t.Log(holt(t, "volume", "backup", "-A", kubeconfig))
	testkit.Must(t, os.WriteFile(keys, []byte(holt(t, "keys", "export", kubeconfig)), 0o600))
}

// TestDeployedGuestbookSurvivesTotalLoss gives the new cluster no command before its site is online again.
func TestDeployedGuestbookSurvivesTotalLoss(t *testing.T) {
	testkit.Gate(t, "e2e-deploy")
	sideBySide(t, long)
	bucket := newBackupBucket(t)
	keys := filepath.Join(t.TempDir(), "keyring.json")
	var roots *x509.CertPool
	var certificate *x509.Certificate
	backedUp := t.Run("the old cluster", func(t *testing.T) {
		var old *harness.Cluster
		old, roots = guestbookCluster(t, bucket.ServerFlags())
		guestbook.New(t, programs, old.Local.Kubeconfig()).Deploy()
		browser := harness.BrowserAt(old.Agents()[0].Address, roots)
		guestbook.Sign(t, browser, "first")
		guestbook.Sign(t, browser, "second")
		certificate = guestbookCertificate(t, browser)
		backUpEverything(t, old, keys)
	})
	if !backedUp {
		return
	}

	c := ownClusterOf(t, withPublicPostgres(t),
		harness.Size{Servers: 1, Agents: 2, NumberOffset: newHostNumbers, ServerFlags: restoreFlags(t, bucket, keys)})
	const oldRows = "<li>second</li><li>first</li></ul>"
	var browser *http.Client
	for _, node := range c.Agents() {
		browser = harness.BrowserAt(node.Address, roots)
		testkit.Must(t, harness.Await(within(t, 3*bound), node.Name+" serves the old rows", func(context.Context) error {
			return guestbook.Read(browser, "<ul>"+oldRows)
		}))
		if !guestbookCertificate(t, browser).Equal(certificate) {
			t.Errorf("%s does not serve the old certificate", node.Name)
		}
	}
	if images := kubectl(t, c, "get", "pods", "-n", "guestbook", "-o", "jsonpath={..image}"); !strings.Contains(images, "holt.local/guestbook/") {
		t.Errorf("no pod runs a pushed image: %s", images)
	}

	guestbook.Sign(t, browser, "third")
	testkit.Must(t, guestbook.Read(browser, "<ul><li>third</li>"+oldRows))
	backUpAndDrill(t, c, bucket, keys)
}

func guestbookCertificate(t *testing.T, browser *http.Client) *x509.Certificate {
	resp, err := browser.Get(guestbook.URL)
	testkit.Must(t, err)
	defer resp.Body.Close()
	return resp.TLS.PeerCertificates[0]
}

// backUpAndDrill takes new backups in a restored cluster, and wants a drill with the old keys to read exactly these.
func backUpAndDrill(t *testing.T, c *harness.Cluster, bucket *backupBucket, keys string) {
	taken := holt(t, "volume", "backup", "-A", "--kubeconfig", c.Local.Kubeconfig())
	drill := holt(t, "snapshot", "drill", bucket.Location(), "--keyring", keys, "-o", "json",
		"--s3-endpoint", bucket.Endpoint(), "--s3-credentials-file", bucket.credentialsFile())
	ids := regexp.MustCompile(` [0-9a-f]{12} `).FindAllString(taken, -1)
	isUnread := func(id string) bool { return !strings.Contains(drill, strings.TrimSpace(id)) }
	if len(ids) == 0 || slices.ContainsFunc(ids, isUnread) {
		t.Errorf("the drill has not read the new backups:\n%s\n%s", taken, drill)
	}
}

// witness is a container that logs the checksums of its volume before it does anything else, and then serves the files.
const witness = `
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: holt.local/default/witness:1
        command: [busybox, sh, -c, 'cd /data; ` + listChecksums + `; echo listed; exec httpd -f -p 8080']
        volumeMounts: [{name: data, mountPath: /data}]`

const listChecksums = "find . -type f -exec sha256sum {} + | sort"

// lossWorkloads has a StatefulSet on a local volume behind an Ingress, and two bare pods. One has a sized volume, and the
// other one's PVC has opted out of the backups.
const lossWorkloads = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  selector: {matchLabels: {name: web-0}}
  template:
    metadata: {labels: {name: web-0}}
    spec:` + witness + `
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {name: web-0}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  tls: [{hosts: [site.example], secretName: site-tls}]
  rules: [{host: site.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: sized}
spec: {storageClassName: sized, accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: bare, labels: {name: bare}}
spec:` + witness + `
      volumes: [{name: data, persistentVolumeClaim: {claimName: sized}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: scratch, annotations: {volumes.holt.dev/backup: "false"}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: unsaved, labels: {name: unsaved}}
spec:` + witness + `
      volumes: [{name: data, persistentVolumeClaim: {claimName: scratch}}]
`

// totalLoss is what TestTotalLoss keeps of the old cluster.
type totalLoss struct {
	bucket *backupBucket
	keys   string
	// checksums are those of the volumes that have a backup, by the name of their pod.
	checksums map[string]string
}

// TestTotalLoss restores a cluster while everything gets in the way: a node is late, the bucket is unreachable, and then the
// nodes and the leader die in the middle of the download.
func TestTotalLoss(t *testing.T) {
	sideBySide(t, long)
	loss := totalLoss{newBackupBucket(t), filepath.Join(t.TempDir(), "keyring.json"), map[string]string{}}
	if !t.Run("the old cluster", loss.fillAndBackUp) {
		return
	}

	link := loss.bucket.newLink(t)
	flags := restoreFlags(t, loss.bucket, loss.keys)
	flags["s3-endpoint"] = link.endpoint
	c := ownCluster(t, harness.Size{Servers: 3, Agents: 2, LateAgents: 1, NumberOffset: newHostNumbers, ServerFlags: flags, AgentFlags: roomyAgents})
	u := volumeUser{openPage(t, c, "operate/disaster-recovery.md"), c}
	awaitHeldUp(u, "Restores +2 PVCs left(?s:.*)the restore begins when 2 nodes are Ready")
	u.run("holt volume backups -A", "Restoring")

	link.cut.Store(true)
	testkit.Must(t, c.Local.Start(within(t, bound), c.Agents()[1].Name))
	awaitHeldUp(u, "cluster/volume-backups .*check --s3-endpoint and the network"+
		"(?s:.*)Restores +2 PVCs left(?s:.*)default/data-web-0 .*the backup location has a problem")

	link.stall.Store(true)
	link.cut.Store(false)
	testkit.Must(t, harness.Await(within(t, 2*bound), "both downloads have begun", func(context.Context) error {
		if stalled := link.stalled.Load(); stalled < 2 {
			return fmt.Errorf("%d have", stalled)
		}
		return nil
	}))
	awaitHeldUp(u, "Restores +2 PVCs left")
	waiting := kubectl(t, c, "get", "pods", "-o", "jsonpath={..metadata.uid}")
	link.stall.Store(false) // the two downloads stay stalled
	killNodesAndLeader(t, c)

	for pod, want := range loss.checksums {
		if got := firstSight(u, pod); got != want {
			t.Errorf("pod %s has started with:\n%s\nwant:\n%s", pod, got, want)
		}
	}
	if now := kubectl(t, c, "get", "pods", "-o", "jsonpath={..metadata.uid}"); now != waiting {
		t.Errorf("the pods %s were replaced by %s, so their logs do not show the first start", waiting, now)
	}
	for _, node := range c.Agents() {
		testkit.Must(t, harness.Await(within(t, bound), node.Name+" serves the site with its old certificate", func(ctx context.Context) error {
			return newSiteClient(node.Address).once(ctx, "site.example", "old.example")
		}))
	}
	refillLostClaim(u)
	u.typeLine("holt status | grep 'Pods  *3/3 ready'")
	if report := u.run(u.block("Every machine", "sh", 1)); strings.Contains(report, "Restor") {
		t.Errorf("a restore is still shown:\n%s", report)
	}
	backUpAndDrill(t, c, loss.bucket, loss.keys)
}

func (loss totalLoss) fillAndBackUp(t *testing.T) {
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2, ServerFlags: loss.bucket.ServerFlags(), AgentFlags: roomyAgents})
	u := volumeUser{openPage(t, c, "operate/disaster-recovery.md"), c}
	// Compression leaves random bytes as they are, so only encryption can hide them.
	inImage := make([]byte, 256<<10)
	_, _ = rand.Read(inImage) // it never fails
	plain := map[string][]byte{"the image": inImage}
	mustPush(t, c, witnessArchive(t, inImage), "default", "witness:1")
	secret := ingresstest.Certificate(t, "site-tls", "old.example", "site.example")
	testkit.Must(t, c.API.Create(t.Context(), corev1.SchemeGroupVersion.WithResource("secrets"), secret))
	u.apply(lossWorkloads)

	awaitPod(t, c, "unsaved")
	for _, pod := range []string{"web-0", "bare"} {
		awaitPod(t, c, pod)
		loss.checksums[pod] = kubectl(t, c, "exec", pod, "--", "busybox", "sh", "-ec",
			"cd /data; mkdir -p a/b; head -c 3000000 /dev/urandom >a/b/large; echo pod="+pod+" >index.html; "+listChecksums)
		plain["the volume of "+pod] = []byte(kubectl(t, c, "exec", pod, "--", "busybox", "cat", "/data/a/b/large"))
	}
	backUpEverything(t, c, loss.keys)

	for name, content := range plain {
		if loss.bucket.contains(t, content[len(content)/2:][:32]) {
			t.Errorf("the bucket has plain text of %s", name)
		}
	}
	if !loss.bucket.contains(t, []byte("data-web-0")) {
		t.Error("the search does not even find the name of a PVC, which is not encrypted")
	}
}

// witnessArchive writes an image with Debian's busybox, and a file with the content.
func witnessArchive(t *testing.T, content []byte) string {
	layer := ociarchive.Layer{"/planted": {Data: content}}
	testkit.Must(t, debianimage.AddPrograms(layer, "busybox"))
	file := filepath.Join(t.TempDir(), "witness.tar")
	testkit.Must(t, debianimage.Refresh(file, ociarchive.Spec{Name: "holt.local/witness:1", Layers: []ociarchive.Layer{layer},
		Uncompressed: true, Config: ociv1.ImageConfig{Env: []string{"PATH=/usr/bin"}}}))
	archive, err := os.ReadFile(file)
	if !bytes.Contains(archive, content) {
		t.Fatalf("the archive does not have the content in plain text: %v", err)
	}
	return file
}

// awaitHeldUp waits until holt status matches the pattern, and then wants all three pods to be waiting. A workload that
// only waits for its data must not be reported as an error.
func awaitHeldUp(u volumeUser, pattern string) {
	u.t.Helper()
	var report string
	testkit.Must(u.t, harness.AwaitCommand(within(u.t, 2*bound), "holt status shows "+pattern, func(ctx context.Context) error {
		var err error
		if report, err = typeCommand(ctx, u.dir, "holt status"); err != nil {
			return err
		}
		isError := regexp.MustCompile("ERROR +statefulset/web").MatchString(report)
		if isError || !regexp.MustCompile(pattern).MatchString(report) {
			return fmt.Errorf("it prints:\n%s", report)
		}
		return nil
	}))
	u.t.Log(report)
	if phases := u.run("kubectl get pods -o jsonpath={..status.phase}"); phases != "Pending Pending Pending" {
		u.t.Fatalf("the pods do not all wait for their data:\n%s", u.run("kubectl get pods -o wide"))
	}
}

// killNodesAndLeader kills the first agent's process and the leader's, and cuts the power of the second agent. It then
// starts them again. The leader is usually the server with --restore, which gets that flag a second time.
func killNodesAndLeader(t *testing.T, c *harness.Cluster) {
	ctx := within(t, 2*bound)
	leader, err := c.Leader(ctx)
	testkit.Must(t, err)
	agents := c.Agents()
	testkit.Must(t, c.Local.KillProcess(ctx, agents[0].Name))
	testkit.Must(t, c.Local.Kill(ctx, agents[1].Name))
	testkit.Must(t, c.Local.KillProcess(ctx, leader))
	for _, host := range []string{leader, agents[0].Name, agents[1].Name} {
		testkit.Must(t, c.Local.Start(ctx, host))
	}
}

// firstSight returns the checksums that a pod's only container has logged. It fails if that container has run before.
func firstSight(u volumeUser, pod string) string {
	u.t.Helper()
	u.typeLine("kubectl logs " + pod + " 2>/dev/null | grep -q listed")
	if restarts := u.run("kubectl get pod " + pod + " -o jsonpath={..restartCount}"); restarts != "0" {
		u.t.Errorf("pod %s has restarted %s times", pod, restarts)
	}
	return strings.TrimSuffix(kubectl(u.t, u.c, "logs", pod), "listed\n")
}

// refillLostClaim wants the pod without a backup to be waiting still, and runs the command that holt volume list prints for it.
func refillLostClaim(u volumeUser) {
	u.run("kubectl get pod unsaved", "Pending")
	list := u.run("holt volume list")
	u.t.Log(list)
	command := regexp.MustCompile(`holt volume import scratch FILE .*NODE`).FindString(list)
	if command == "" {
		u.t.Fatal("holt volume list prints no next step for the PVC without a backup")
	}
	u.run("mkdir files; echo hello >files/greeting; tar -C files -cf files.tar .")
	u.run(strings.NewReplacer("FILE", "files.tar", "NODE", u.c.Agents()[0].Name).Replace(command))
	if got := firstSight(u, "unsaved"); !strings.HasSuffix(got, "./greeting\n") {
		u.t.Errorf("the pod has started with %q, want the imported file", got)
	}
}

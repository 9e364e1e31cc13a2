package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

const resticImage = "holt.local/restic:1"

const s3Server = `
apiVersion: v1
kind: Pod
metadata: {name: s3, labels: {name: s3}}
spec:
  containers:
  - name: minio
    image: ` + resticImage + `
    command: [/minio, server, /tmp/buckets]
    env:
    - {name: MINIO_ROOT_USER, value: replace-this-id}
    - {name: MINIO_ROOT_PASSWORD, value: replace-this-key}
    - {name: MINIO_UPDATE, value: "off"}
    - {name: MINIO_BROWSER, value: "off"}
    readinessProbe: {httpGet: {path: /minio/health/cluster, port: 9000}, periodSeconds: 1}
    volumeMounts: [{name: tmp, mountPath: /tmp}]
  volumes: [{name: tmp, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: s3}
spec: {selector: {name: s3}, ports: [{port: 9000}]}
`

const dataClaim = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
`

// podWithClaim has the name of its claim.
const podWithClaim = `
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {name: %[1]s}}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: ` + resticImage + `, command: [busybox, sleep, 1h], volumeMounts: [{name: data, mountPath: /data}]}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: %[1]s}}]
`

// TestResticJobsPage takes two backups of a volume in use, and replaces the volume with an empty one. The CronJob rejects
// that, but backs it up once it has a file, so the restore must not use the latest backup.
func TestResticJobsPage(t *testing.T) {
	testkit.Gate(t, "e2e-volume-backups")
	minio := os.Getenv("HOLT_MINIO")
	sideBySide(t, long)
	c := ownClusterOf(t, withRestic(t, minio), harness.Size{Servers: 1, Agents: 2})
	page := openPage(t, c, "reference/restic-jobs.md")
	apply := func(manifest string) {
		file := filepath.Join(t.TempDir(), "manifest.yaml")
		local := strings.NewReplacer("restic/restic:0.14.0", resticImage, "https://s3.example.com", "http://s3:9000")
		testkit.Must(t, os.WriteFile(file, []byte(local.Replace(manifest)), 0o600))
		kubectl(t, c, "apply", "-f", file)
	}
	applySection := func(heading string) { apply(page.block(heading, "yaml", 0)) }
	typeBlock := func(heading string) string { return page.typeLine(page.block(heading, "sh", 0)) }
	awaitJob := func(name string) {
		if _, err := c.Kubectl(within(t, 2*bound), "wait", "job/"+name, "--for=condition=Complete", "--timeout=90s"); err != nil {
			t.Fatal(err, kubectl(t, c, "logs", "job/"+name))
		}
	}
	shell := func(pod, script string) string {
		return kubectl(t, c, "exec", pod, "--", "busybox", "sh", "-ec", "cd /data; "+script)
	}
	const list = `find . -mindepth 1 -exec stat -c '%N %F %a %u:%g %Y' {} + | sort; find . -type f -exec sha256sum {} + | sort`

	apply(s3Server + "---" + dataClaim + "---" + fmt.Sprintf(podWithClaim, "data"))
	awaitPod(t, c, "s3")
	awaitPod(t, c, "data")
	shell("data", `mkdir -p a/b empty; head -c 20000000 /dev/urandom >a/b/large; echo 1 >'two words'; echo 1 >gone; ln -s a/b/large link
		echo secret >.private; chown 999:998 .private; chmod 600 .private; touch -d '2020-01-02 03:04:05' .private`)
	applySection("Give restic a repository")
	awaitJob("restic-init")
	applySection("Back up every night")
	page.typeSection("Back up every night", "4 new", "saved")

	shell("data", `rm gone; echo 2 >>'two words'`)
	want := shell("data", list)
	kubectl(t, c, "create", "job", "second", "--from=cronjob/backup-data")
	awaitJob("second")
	log := kubectl(t, c, "logs", "job/second")
	if !strings.Contains(log, "1 changed,     2 unmodified") {
		t.Errorf("the second backup does not build on the first:\n%s", log)
	}
	saved := regexp.MustCompile(`snapshot (\w+) saved`).FindStringSubmatch(log)
	if saved == nil {
		t.Fatalf("the second backup has no ID:\n%s", log)
	}
	goodID := saved[1]
	kubectl(t, c, "delete", "pod/data", "job/first", "job/second", "pvc/data")

	apply(dataClaim + "---" + fmt.Sprintf(podWithClaim, "data"))
	awaitPod(t, c, "data")
	shell("data", "mkdir lost+found")
	kubectl(t, c, "create", "job", "empty", "--from=cronjob/backup-data")
	page.typeLine("kubectl logs job/empty | grep 'refusing to back up an empty volume'")
	kubectl(t, c, "delete", "job/empty")
	shell("data", "echo 1 >initialized")
	kubectl(t, c, "create", "job", "initialized", "--from=cronjob/backup-data")
	awaitJob("initialized")

	typeBlock("Suspend the backups")
	if jobs := kubectl(t, c, "get", "jobs", "-o", "name"); strings.Contains(jobs, "initialized") {
		t.Errorf("a backup Job is left:\n%s", jobs)
	}
	applySection("Choose a backup")
	if backups := typeBlock("Choose a backup"); !strings.Contains(backups, goodID) || !strings.Contains(backups, "3 snapshots") {
		t.Errorf("want three backups, including %s:\n%s", goodID, backups)
	}
	apply(strings.Replace(page.block("Restore the files", "yaml", 0), "BACKUP_ID", goodID, 1))
	awaitJob("restore-data")
	apply(fmt.Sprintf(podWithClaim, "data-restored"))
	awaitPod(t, c, "data-restored")
	if got := shell("data-restored", list); got != want || !strings.Contains(got, "600 999:998") {
		t.Errorf("restored:\n%s\nwant:\n%s", got, want)
	}

	kubectl(t, c, "delete", "pod/data", "pod/data-restored")
	typeBlock("Restore the files")
	apply(fmt.Sprintf(podWithClaim, "data"))
	awaitPod(t, c, "data")
	if got := shell("data", list); got != want {
		t.Errorf("the original PVC has:\n%s\nwant:\n%s", got, want)
	}
	typeBlock("Resume the backups")
	if suspended := kubectl(t, c, "get", "cronjob/backup-data", "-o", "jsonpath={.spec.suspend}"); suspended != "false" {
		t.Errorf("suspend is %q after the backups were resumed", suspended)
	}
}

// withRestic adds an image with Debian's restic and busybox, and the S3 server.
func withRestic(t *testing.T, minio string) harness.Programs {
	with := programs
	with.Images = t.TempDir()
	testkit.Must(t, os.CopyFS(with.Images, os.DirFS(programs.Images)))
	layer := ociarchive.Layer{"/minio": {Source: minio, Mode: 0o755}, "/usr/bin/sh": {Link: "busybox"}, "/tmp/": {Mode: 0o1777},
		"/etc/passwd": {Data: []byte("root:x:0:0::/tmp:/usr/bin/sh\n")}}
	testkit.Must(t, debianimage.AddPrograms(layer, "restic busybox"))
	testkit.Must(t, debianimage.AddLibraries(layer, minio))
	testkit.Must(t, debianimage.Refresh(filepath.Join(with.Images, "restic.tar"),
		ociarchive.Spec{Name: resticImage, Layers: []ociarchive.Layer{layer}, Config: ociv1.ImageConfig{Env: []string{"PATH=/usr/bin"}}}))
	return with
}

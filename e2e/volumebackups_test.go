package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/location"
)

// postgresPod is the spec of a pod, without its volume. PostgreSQL rejects a data directory with the wrong owner or mode, so
// these are set only on an empty volume, and a restore has to bring them back.
const postgresPod = `
      terminationGracePeriodSeconds: 1
      initContainers:
      - name: own
        image: holt.local/postgres:1
        command: [sh, -c, '[ -f /data/PG_VERSION ] || chown 999:999 /data']
        securityContext: {runAsUser: 0}
        volumeMounts: [{name: data, mountPath: /data}]
      containers:
      - name: postgres
        image: holt.local/postgres:1
        command: [sh, -ec, '[ -f /data/PG_VERSION ] || initdb -N -E UTF8 /data; exec postgres -D /data']
        readinessProbe: {exec: {command: [pg_isready]}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]`

const shopDatabase = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:` + postgresPod + `
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 256Mi}}}
`

const oldDatabase = `
apiVersion: v1
kind: Pod
metadata: {name: old, namespace: shop}
spec:` + postgresPod + `
      volumes: [{name: data, persistentVolumeClaim: {claimName: data-old}}]
`

// TestVolumeBackupsPage runs each shell block of docs/operate/backups.md, and those of other pages that read a volume's backup,
// against PostgreSQL and MinIO.
func TestVolumeBackupsPage(t *testing.T) {
	sideBySide(t, long)
	p := openBackupsPage(t)
	p.run("kubectl create namespace shop")
	p.apply(shopDatabase)
	p.run("holt push -n shop " + whoamiArchive())
	p.awaitDatabase("db-0")
	p.sql("db-0", "CREATE TABLE orders (item text); INSERT INTO orders VALUES ('apple'), ('bread')")
	volume := p.volumeOf("data-db-0 -n shop")

	p.follow("Turn backups on", 1)
	p.run("stat -c %a keyring.json", "600")
	p.follow("Take a backup now", 0, "data-db-0", volume, "Backed up the cluster's state")
	p.follow("Check the backups", 0, "Protected", volume)
	p.follow("Check the backups", 1, "data-db-0", "files of pushed images are intact", "The drill passed")
	p.sql("db-0", "DELETE FROM orders WHERE item = 'apple'; INSERT INTO orders VALUES ('mistake')")

	p.follow("Into a new PVC", 0)
	p.apply(oldDatabase)
	p.wantOrders("old", "apple bread")
	p.wantOrders("db-0", "bread mistake")
	p.run("kubectl delete -n shop pod/old pvc/data-old")

	p.restoreAsTenant()
	p.follow("In place", 0)
	p.wantOrders("db-0", "apple bread")

	p.readWithStockRestic(volume)
	p.saveAndLoadDump()
	p.damageBackup()
	if blocks := strings.Count(p.text, "```sh\n"); blocks != len(p.used) {
		t.Errorf("the page has %d shell blocks, but the test has run only these: %q", blocks, slices.Sorted(maps.Keys(p.used)))
	}
}

// backupsPage is the page with the addresses of the test in place of the examples.
type backupsPage struct {
	volumeUser
	bucket *backupBucket
	// used has the shell blocks that have been run.
	used map[string]bool
}

// openBackupsPage starts a cluster whose server has the flags of the page's holt install.
func openBackupsPage(t *testing.T) *backupsPage {
	bucket := newBackupBucket(t)
	install := readPage(t, "operate/backups.md").block("Turn backups on", "sh", 0)
	size := harness.Size{Servers: 1, Agents: 1, AgentFlags: roomyAgents, ServerFlags: bucket.flagsOf(t, install)}
	c := ownClusterOf(t, withPostgresClients(t), size)
	p := &backupsPage{volumeUser{openPage(t, c, "operate/backups.md"), c}, bucket, map[string]bool{"Turn backups on 0": true}}
	p.addBlock("operate/disaster-recovery.md", "Into a new PVC")
	p.addBlock("operate/disaster-recovery.md", "In place")
	p.addBlock("reference/backups.md", "Get a file back without Holt")
	p.text = bucket.localize(p.text)
	p.run("export " + strings.Join(bucket.Env(), " "))
	return p
}

// addBlock appends a section's first shell block from another page.
func (p *backupsPage) addBlock(file, heading string) {
	p.t.Helper()
	commands := readPage(p.t, file).block(heading, "sh", 0)
	p.text += "\n## " + heading + "\n```sh\n" + commands + "```\n"
}

// withPostgresClients replaces the images with one of PostgreSQL that has psql and pg_dumpall too.
func withPostgresClients(t *testing.T) harness.Programs {
	postgres, err := debianimage.PostgresWith("holt.local/postgres:1", "bin/psql", "bin/pg_dump", "bin/pg_dumpall")
	testkit.Must(t, err)
	postgres.Uncompressed = true
	testkit.Must(t, debianimage.AddPrograms(postgres.Layers[0], "chown"))
	with := programs
	with.Images = t.TempDir()
	testkit.Must(t, debianimage.Refresh(filepath.Join(with.Images, "postgres.tar"), postgres))
	return with
}

// follow runs the nth shell block of a section once, and wants the texts in its output.
func (p *backupsPage) follow(heading string, n int, texts ...string) string {
	p.t.Helper()
	p.used[fmt.Sprint(heading, " ", n)] = true
	commands := p.block(heading, "sh", n)
	out := p.run(commands, texts...)
	p.t.Logf("$ %s%s", commands, out)
	return out
}

func (p *backupsPage) awaitDatabase(pod string) {
	p.t.Helper()
	p.typeLine("kubectl wait -n shop --for=condition=Ready --timeout=10s pod/" + pod)
}

func (p *backupsPage) sql(pod, statements string) string {
	p.t.Helper()
	return kubectl(p.t, p.c, "exec", "-n", "shop", pod, "-c", "postgres", "--", "psql", "-Atc", statements)
}

func (p *backupsPage) wantOrders(pod, want string) {
	p.t.Helper()
	p.awaitDatabase(pod)
	got := strings.TrimSpace(p.sql(pod, "SELECT string_agg(item, ' ' ORDER BY item) FROM orders"))
	if got != want {
		p.t.Fatalf("pod %s has the orders %q, want %q", pod, got, want)
	}
}

// restoreAsTenant restores into the class sized, where the namespace's own users are the most restricted.
func (p *backupsPage) restoreAsTenant() {
	p.run("holt kubeconfig --user ann --role edit -n shop --file ann.kubeconfig")
	p.run("holt volume restore data-db-0 -n shop --to data-old --storage-class sized --kubeconfig ann.kubeconfig", "Restored and verified")
	p.apply(oldDatabase)
	p.wantOrders("old", "apple bread")
	p.run("kubectl delete -n shop pod/old pvc/data-old --wait=false")
}

// readWithStockRestic uses Debian's restic, which is the oldest one that the page allows.
func (p *backupsPage) readWithStockRestic(volume string) {
	testkit.Must(p.t, os.Symlink("/usr/bin/restic", filepath.Join(p.dir, "restic")))
	clusters, err := p.bucket.files.Directories(p.t.Context())
	if len(clusters) != 1 {
		p.t.Fatalf("the location has the directories %q, want one: %v", clusters, err)
	}
	p.text = strings.NewReplacer("VOLUME=pvc-6f1c2a9e", "VOLUME="+volume, "/CLUSTER/", "/"+clusters[0]+"/").Replace(p.text)
	version := strings.TrimSpace(p.sql("db-0", "SELECT pg_read_file('PG_VERSION')"))
	oldest := strings.TrimSpace(p.run("holt volume backups data-db-0 -n shop -o json | jq -r '.[0].backups[-1].snapshot[:8]'"))
	out := p.follow("Get a file back without Holt", 0, "claim=data-db-0", "\n"+oldest+" ")
	if !strings.HasSuffix(out, "\n"+version) {
		p.t.Errorf("the output does not end with the content of PG_VERSION, which is %q", version)
	}
}

func (p *backupsPage) saveAndLoadDump() {
	p.sql("db-0", "INSERT INTO orders VALUES ('cheese')")
	template := strings.ReplaceAll("\n"+p.block("Save a dump instead", "yaml", 0), "\n", "\n    ")
	kubectl(p.t, p.c, "patch", "-n", "shop", "statefulset/db", "--patch", "spec:\n  template:"+template)
	p.run("kubectl rollout status -n shop statefulset/db --timeout=90s")
	p.follow("Take a backup now", 0)

	p.run("kubectl delete -n shop statefulset/db pvc/data-db-0")
	p.apply(shopDatabase)
	p.awaitDatabase("db-0")
	p.follow("Save a dump instead", 0, "CREATE TABLE", "COPY 3")
	p.wantOrders("db-0", "apple bread cheese")
}

// damageBackup changes one byte in the middle of the largest pack of a new backup, and wants the drill to notice.
func (p *backupsPage) damageBackup() {
	volume := p.volumeOf("data-db-0 -n shop")
	p.follow("Take a backup now", 0, volume)
	p.follow("Check the backups", 1, "data-db-0", "files of pushed images are intact", "The drill passed")

	ctx := p.t.Context()
	files, err := p.bucket.files.List(ctx)
	testkit.Must(p.t, err)
	packs := slices.DeleteFunc(files, func(f location.File) bool { return !strings.Contains(f.Key, volume+"/data/") })
	pack := slices.MaxFunc(packs, func(a, b location.File) int { return cmp.Compare(a.Size, b.Size) })
	content, err := p.bucket.files.Read(ctx, pack.Key, pack.Size)
	testkit.Must(p.t, err)
	content[len(content)/2]++
	testkit.Must(p.t, p.bucket.files.Write(ctx, pack.Key, content))
	p.refused(strings.TrimSpace(p.block("Check the backups", "sh", 1)), "cannot be read")
}

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// databaseManifest is the page's db.yaml. Its first volume is created on agent-1.
const databaseManifest = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [agent-1]}]}}
      containers: [{name: main, image: "holt.local/toolbox:1", args: [sleep], volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
`

const inDatabase = "kubectl exec -n shop db-0 -- /bin/toolbox "

// rescuer follows docs/operate/disaster-recovery.md. The hosts of a local cluster have no systemd, so it carries out the page's
// systemctl and holt install with holt host. It runs all other commands as they are, with the hosts' paths and addresses.
type rescuer struct {
	volumeUser
	// server is the one whose admin.kubeconfig the commands use.
	server localcluster.Host
	// volume is the name of the database's first volume, and row is what was last written to the database.
	volume, row string
}

// newRescuer starts a cluster in which the page's StatefulSet has written a row.
func newRescuer(t *testing.T, size harness.Size) *rescuer {
	size.AgentFlags = roomyAgents
	c := ownCluster(t, size)
	r := &rescuer{volumeUser: volumeUser{openPage(t, c, "operate/disaster-recovery.md"), c}}
	r.useServer("server-1")
	testkit.Must(t, os.WriteFile(filepath.Join(r.dir, "db.yaml"), []byte(databaseManifest), 0o600))
	r.run("kubectl create namespace shop && kubectl apply -n shop -f db.yaml")
	r.writeRow()
	r.run("kubectl get pod db-0 -n shop -o wide", "agent-1")
	r.volume = r.volumeOf("data-db-0 -n shop")
	return r
}

func (r *rescuer) useServer(name string) {
	servers := r.c.Servers()
	r.server = servers[slices.IndexFunc(servers, func(h localcluster.Host) bool { return h.Name == name })]
	r.run("export KUBECONFIG=" + filepath.Join(r.c.Local.DataDir(name), "admin.kubeconfig"))
}

func (r *rescuer) writeRow() {
	r.t.Helper()
	r.row = rand.Text()
	r.typeLine(inDatabase + "write /data/row " + r.row)
}

// checkData waits until the database has its last row. It then checks that a new pod can use the volume, and writes a new
// row, so that an older copy of the data fails the next check.
func (r *rescuer) checkData() {
	r.t.Helper()
	r.typeLine(inDatabase + "cat /data/row | grep " + r.row)
	r.run("kubectl delete pod db-0 -n shop --ignore-not-found")
	r.typeLine(inDatabase + "cat /data/row | grep " + r.row)
	r.writeRow()
}

func (r *rescuer) stopDatabase() {
	r.t.Helper()
	r.run("kubectl scale statefulset db -n shop --replicas=0 && kubectl wait pod/db-0 -n shop --for=delete")
}

func (r *rescuer) startDatabase() {
	r.t.Helper()
	r.run("kubectl scale statefulset db -n shop --replicas=1")
	r.typeLine(inDatabase + "cat /data/row")
}

// exportData writes the page's data.tar.
func (r *rescuer) exportData() {
	r.t.Helper()
	r.stopDatabase()
	r.run("holt volume export data-db-0 data.tar -n shop")
	r.startDatabase()
}

func (r *rescuer) awaitListed(pattern string) {
	r.t.Helper()
	r.typeLine("holt volume list 2>&1 | grep '" + pattern + "'")
}

// commands returns the lines of a section's nth shell block, without comments.
func (r *rescuer) commands(heading string, n int) (lines []string) {
	r.t.Helper()
	for line := range strings.Lines(r.block(heading, "sh", n)) {
		command, _, _ := strings.Cut(line, " # ")
		lines = append(lines, strings.TrimSpace(command))
	}
	return lines
}

func without(prefix string, commands []string) []string {
	return slices.DeleteFunc(commands, func(command string) bool { return strings.HasPrefix(command, prefix) })
}

// follow runs each command once. host is the machine that the commands repair, if any.
func (r *rescuer) follow(commands []string, host string) {
	r.t.Helper()
	dataDir := r.c.Local.DataDir(host)
	testkit.Must(r.t, os.RemoveAll(dataDir+".old")) // from an earlier section
	testkit.Must(r.t, os.RemoveAll(filepath.Join(dataDir, "tls.old")))
	local := strings.NewReplacer("pvc-6f1c2a9e", r.volume, "192.0.2.11", r.server.Address,
		"/var/lib/holt/agent", dataDir, "/var/lib/holt/server", dataDir,
		"/etc/holt/server.cluster", r.c.Local.ClusterRecord(host), "/etc/holt/token", r.tokenFile(host))
	for _, command := range commands {
		command = local.Replace(command)
		r.t.Log("$", command)
		switch {
		case strings.HasPrefix(command, "systemctl stop "):
			r.stop(host)
		case strings.HasPrefix(command, "systemctl start "), strings.HasPrefix(command, "systemctl restart "):
			r.stop(host)
			r.start(host)
		case strings.HasPrefix(command, "holt install"):
			r.stop(host)
			r.saveFlags(host, strings.Fields(command)[2:])
			r.start(host)
		case strings.HasPrefix(command, "holt server recover"):
			r.t.Log(r.run(command + " --yes --data-dir " + dataDir))
		case strings.HasPrefix(command, "holt server restore"):
			r.t.Log(r.run(command + " --data-dir " + dataDir))
		case strings.HasPrefix(command, "holt volume adopt"):
			// An operator copies this command from the list, so wait until the list offers it.
			r.typeLine("holt volume list 2>&1 | grep -F '" + strings.TrimSuffix(command, " --replace") + "'")
			r.t.Log(r.run(command))
		case strings.Contains(command, "/etc/") || strings.HasPrefix(command, "systemctl"):
			r.t.Fatalf("this command would change the machine that runs the test: %s", command)
		default:
			r.t.Log(r.run(command))
		}
	}
}

// tokenFile takes the place of /etc/holt/token.
func (r *rescuer) tokenFile(host string) string {
	role, _, _ := strings.Cut(host, "-")
	return filepath.Join(r.c.Local.Dir(), role+"-token")
}

// saveFlags sets flags in a stopped host's command line, as holt install sets them in the configuration file.
func (r *rescuer) saveFlags(host string, flags []string) {
	r.t.Helper()
	file := filepath.Join(r.c.Local.Dir(), "sandbox.json")
	data, err := os.ReadFile(file)
	testkit.Must(r.t, err)
	var record map[string]any
	testkit.Must(r.t, json.Unmarshal(data, &record))
	hosts := record["hosts"].([]any)
	own := hosts[slices.IndexFunc(hosts, func(h any) bool { return h.(map[string]any)["name"] == host })].(map[string]any)
	command := own["command"].([]any)
	for pair := range slices.Chunk(flags, 2) {
		flag := pair[0]
		value := pair[1]
		if flag == "--token-file" {
			r.run("cp " + value + " " + r.tokenFile(host))
			value = r.tokenFile(host)
		}
		if at := slices.Index(command, any(flag)); at >= 0 {
			command[at+1] = value
		} else {
			command = append(command, flag, value)
		}
	}
	own["command"] = command
	data, err = json.Marshal(record)
	testkit.Must(r.t, err)
	testkit.Must(r.t, os.WriteFile(file, data, 0o600))
}

// host runs holt host. Unlike r.c.Local, that command sees the flags that saveFlags has changed.
func (r *rescuer) host(verb, host string) {
	r.t.Helper()
	r.run(fmt.Sprintf("holt host %s %s --name %s", verb, host, r.c.Local.Name()))
}

// stop accepts a host whose process has exited already, as systemctl does.
func (r *rescuer) stop(host string) {
	r.t.Helper()
	out, err := typeCommand(within(r.t, bound), r.dir, "holt host stop "+host+" --name "+r.c.Local.Name())
	if err != nil && !strings.Contains(out, localcluster.ErrNotRunning.Error()) {
		r.t.Fatal(err)
	}
}

// start waits until the host's process is ready, as systemctl does.
func (r *rescuer) start(host string) {
	r.t.Helper()
	if strings.HasPrefix(host, localcluster.RoleServer) {
		r.startAndAwaitLog(host, `msg="the server is ready"`)
		return
	}
	r.startAndAwaitLog(host, `msg="the node is registered"`)
	r.run("kubectl wait nodes --all --for=condition=Ready")
}

func (r *rescuer) startAndAwaitLog(host, text string) {
	r.t.Helper()
	file := r.c.Local.LogFile(host)
	earlier, err := os.ReadFile(file)
	testkit.Must(r.t, err)
	r.host("start", host)
	testkit.Must(r.t, harness.Await(within(r.t, bound), fmt.Sprintf("%s logs %q", host, text), func(context.Context) error {
		log, err := os.ReadFile(file)
		if err == nil && !strings.Contains(string(log[len(earlier):]), text) {
			return fmt.Errorf("its log is:\n%s", log[len(earlier):])
		}
		return err
	}))
}

// destroy cuts a host's power, and replaces its data disk with an empty one.
func (r *rescuer) destroy(host string) {
	r.t.Helper()
	r.host("kill", host)
	testkit.Must(r.t, os.RemoveAll(r.c.Local.DataDir(host)))
	testkit.Must(r.t, os.Mkdir(r.c.Local.DataDir(host), 0o700))
}

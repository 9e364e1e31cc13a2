package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/transport/listener"
)

// The threats of an attacker with the files of a machine.

func (c *threatCluster) rootOnANode(t *testing.T) {
	node := c.withIdentity(t, "agent-1", c.identityOf(t, c.agent))
	admin := c.admin(t)
	core := c.api + "/api/v1"
	node.may(t, "GET "+core+"/namespaces/tenant/secrets/mounted")
	for _, path := range []string{"/namespaces/tenant/secrets/unused", "/namespaces/owner/secrets/mounted",
		"/namespaces/kube-system/secrets/holt-cluster", "/namespaces/tenant/secrets", "/secrets",
		"/secrets?fieldSelector=metadata.name=mounted",
		"/namespaces/owner/secrets?watch=1&timeoutSeconds=1&fieldSelector=metadata.name=mounted"} {
		node.mayNot(t, admin, "GET "+core+path)
	}

	c.readTheFeed(t, node)
	t.Run("backups", func(t *testing.T) { c.reachBackups(t, node) })

	changes := func(name, namespace string) []string {
		pod := core + "/namespaces/" + namespace + "/pods/" + namespace
		return []string{
			"PATCH " + core + "/nodes/" + name + `?dryRun=All {"metadata": {"annotations": {"changed": "yes"}}}`,
			"PATCH " + core + "/nodes/" + name + `/status?dryRun=All {"status": {"nodeInfo": {"osImage": "changed"}}}`,
			"PATCH " + pod + `/status?dryRun=All {"status": {"message": "changed"}}`,
			"DELETE " + pod + "?dryRun=All",
		}
	}
	for _, request := range changes("agent-1", "tenant") {
		node.may(t, request)
	}
	node.mayNot(t, admin, changes("server-1", "owner")...)
	node.mayNot(t, admin,
		"DELETE "+core+"/nodes/server-1?dryRun=All",
		"PATCH "+core+`/namespaces/owner/pods/owner?dryRun=All {"metadata": {"labels": {"app": "changed"}}}`,
		"POST "+core+"/namespaces/owner/pods/owner/eviction?dryRun=All {apiVersion: policy/v1, kind: Eviction, metadata: {name: owner}}",
		"POST "+core+"/namespaces/owner/serviceaccounts/robot/token {spec: {boundObjectRef: {apiVersion: v1, kind: Pod, name: owner}}}")

	// A pod of its own would entitle the node to the Secret.
	thief := "POST " + core + "/namespaces/tenant/pods?dryRun=All {metadata: {name: thief, %s}, " +
		"spec: {nodeName: agent-1, containers: [{name: c, image: unused, envFrom: [{secretRef: {name: unused}}]}]}}"
	node.mayNot(t, admin, fmt.Sprintf(thief, "labels: {}"))
	mirror := "annotations: {kubernetes.io/config.mirror: x}, ownerReferences: [{apiVersion: v1, kind: Node, name: agent-1, " +
		"controller: true, uid: " + kubectl(t, c.Cluster, "get", "node", "agent-1", "-o", "jsonpath={.metadata.uid}") + "}]"
	node.want(t, fmt.Sprintf(thief, mirror), http.StatusForbidden, "secrets")
}

func (c *threatCluster) joinTokenOfAnAgent(t *testing.T) {
	id, _ := c.joinAsAgent(t, "joiner")
	t.Run("as a client", func(t *testing.T) { c.poseAsAServerToMachines(t, id) })
	t.Run("as a listener", func(t *testing.T) { c.poseAsAServerToClients(t, id) })

	anonymous := c.withToken(t, "the holder of the token", "")
	agentToken := token(t, c.Cluster, pki.RoleAgent)
	request, _ := c.joinRequest(t, agentToken, pki.RoleServer, "promoted", c.outside)
	anonymous.want(t, request, http.StatusForbidden, "role")
	virtualIP := onLink(c.outside, func(byte) byte { return 10 }).Addr().String()
	for _, wish := range []struct{ name, address, refusal string }{
		{"wisher", virtualIP, "is the virtual IP"},
		{"wisher", apiAddress, "--tls-san"},
		{"wisher", c.server.Address, "is a server's address"},
		{"wisher", c.agent.Address, "is the address of the node agent-1"},
		{c.server.Name, c.outside, "--name"},
		{c.agent.Name, c.outside, "--name"},
	} {
		request, _ := c.joinRequest(t, agentToken, pki.RoleAgent, wish.name, wish.address)
		if code, answer, err := anonymous.try(t.Context(), request); code/100 != 4 || !strings.Contains(answer, wish.refusal) {
			t.Errorf("%+v: got %d %.200s, %v", wish, code, answer, err)
		}
	}
	c.joinAsAgent(t, "wisher")

	named, _ := c.joinAsAgent(t, apiName)
	for _, test := range []struct {
		id    pki.Identity
		name  string
		valid bool
	}{{id, "joiner", true}, {c.identityOf(t, c.server), apiName, true}, {named, apiName, false}} {
		if err := keyPairOf(t, test.id).Leaf.VerifyHostname(test.name); (err == nil) != test.valid {
			t.Errorf("the certificate of %s for %s: got %v", keyPairOf(t, test.id).Leaf.Subject, test.name, err)
		}
	}
}

func (c *threatCluster) poseAsAServerToMachines(t *testing.T, id pki.Identity) {
	serverID := c.identityOf(t, c.server)
	c.withIdentity(t, "the joiner", id).mayNot(t, c.withIdentity(t, "a server", serverID), "GET "+c.agentPort+"/pods",
		"GET "+c.agentPort+"/containerLogs/tenant/tenant/web", "GET "+c.api+"/holt/v1/keys/ring", "GET "+c.api+"/holt/v1/upgrade")

	// A server also closes a Raft stream that stays silent, so only its log tells the two cases apart.
	refusalOf := func(id pki.Identity) *regexp.Regexp {
		conn, err := c.dialTLS(t, c.server.Address+":6443", listener.Protocol, tls.VersionTLS13, id)
		testkit.Must(t, err)
		return regexp.MustCompile("the peer is not a server.* from=" + regexp.QuoteMeta(conn.LocalAddr().String()) + `\b`)
	}
	ofServer := refusalOf(serverID)
	ofJoiner := refusalOf(id)
	testkit.Must(t, harness.Await(within(t, bound), "the server refuses only the joiner's Raft stream", func(context.Context) error {
		log, err := os.ReadFile(c.Local.LogFile(c.server.Name))
		if err == nil && (!ofJoiner.Match(log) || ofServer.Match(log)) {
			err = fmt.Errorf("refused: the joiner %t, the server %t", ofJoiner.Match(log), ofServer.Match(log))
		}
		return err
	}))
}

// poseAsAServerToClients serves the CA's certificate as a server does. kubectl is the control, because it accepts any certificate
// of the CA.
func (c *threatCluster) poseAsAServerToClients(t *testing.T, id pki.Identity) {
	l, err := net.Listen("tcp", c.outside+":0")
	testkit.Must(t, err)
	var asked atomic.Bool
	impostor := &httptest.Server{Listener: l, TLS: &tls.Config{Certificates: []tls.Certificate{keyPairOf(t, id)}},
		Config: &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked.CompareAndSwap(false, r.URL.Path != "/holt/v1/ca")
			_, _ = w.Write(id.AuthorityPEM)
		})}}
	impostor.StartTLS()
	defer impostor.Close()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	testkit.Must(t, c.WriteKubeconfig(kubeconfig, impostor.URL, "default"))

	refused(t, []string{"token", "list", "--kubeconfig", kubeconfig}, "not one of the cluster's servers")
	agentToken, err := pki.ParseToken(token(t, c.Cluster, pki.RoleAgent))
	testkit.Must(t, err)
	applicant := join.Applicant{Token: agentToken, Name: "deceived", Address: c.outside}
	if _, _, err := join.Join(within(t, bound), []string{impostor.URL}, applicant); err == nil || !strings.Contains(err.Error(), "not one of the cluster's servers") {
		t.Errorf("a joining machine: got %v", err)
	}
	if asked.Load() {
		t.Error("holt has sent a request to the impostor")
	}
	mustRun(t, programs.Kubectl, "--kubeconfig", kubeconfig, "get", "--raw", "/version")
	if !asked.Load() {
		t.Error("kubectl has sent no request to the impostor")
	}
}

// backupOrLog plants random bytes, which no compression hides. A backup with --plain is the control.
func (c *threatCluster) backupOrLog(t *testing.T) {
	planted := make([]byte, 300<<10)
	_, _ = rand.Read(planted) // it never fails
	c.admin(t).may(t, fmt.Sprintf("POST %s/api/v1/namespaces/owner/secrets {metadata: {name: planted}, data: {key: %q}}",
		c.api, base64.StdEncoding.EncodeToString(planted)))
	holds := func(root string, text []byte) (found bool) {
		testkit.Must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				var content []byte
				content, err = os.ReadFile(path)
				found = found || bytes.Contains(content, text)
			}
			if errors.Is(err, fs.ErrNotExist) { // a file may go while the server runs
				return nil
			}
			return err
		}))
		return found
	}
	dir := t.TempDir()
	kubeconfig := "--kubeconfig=" + c.Local.Kubeconfig()
	holt(t, "snapshot", "save", dir+"/backup", kubeconfig)
	holt(t, "snapshot", "save", dir+"/plain", "--plain", kubeconfig)
	piece := planted[len(planted)/2:][:32]
	data := c.Local.DataDir(c.server.Name)
	if !holds(dir+"/plain", piece) || !holds(data, []byte("server-2")) {
		t.Error("the search does not find the Secret in a plain backup, or a server's name in the data folder")
	}
	inBackup := holds(dir+"/backup", piece)
	inData := holds(data, piece)
	if inBackup || inData {
		t.Errorf("the Secret is readable: in the backup %t, in the data folder %t", inBackup, inData)
	}

	testkit.Must(t, os.WriteFile(dir+"/ring", []byte(holt(t, "keys", "export", kubeconfig)), 0o600))
	without := holt(t, "snapshot", "inspect", dir+"/backup")
	with := holt(t, "snapshot", "inspect", dir+"/backup", "--keyring", dir+"/ring")
	if strings.Contains(without, "secrets") || !strings.Contains(with, "secrets") {
		t.Errorf("without the key ring:\n%s\nwith the key ring:\n%s", without, with)
	}
}

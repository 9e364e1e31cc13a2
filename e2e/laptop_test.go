package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/testkit"
)

// TestLaptopPage types the commands of docs/start/laptop.md. Its ssh runs a command with the administrator's kubeconfig.
func TestLaptopPage(t *testing.T) {
	alone(t)
	c := sharedCluster(t)
	page := openPage(t, c, "start/laptop.md")
	page.text = strings.NewReplacer(" ann", " laptop-ann", "/ann", "/laptop-ann", "--user bob", "--user laptop-bob", "shop", "laptop").Replace(page.text)
	testkit.Must(t, os.WriteFile(filepath.Join(page.dir, "ssh"), []byte("#!/bin/sh\nshift; KUBECONFIG=$ADMIN exec \"$@\"\n"), 0o700))
	page.typeLine("ADMIN=$KUBECONFIG SERVER=" + tunnelTo(t, net.JoinHostPort(c.Servers()[0].Address, fmt.Sprint(ports.API))) + " KUBECONFIG=~/.kube/config")
	page.typeSection("Connect", "clusterrolebinding/holt-kubeconfig:laptop-ann:cluster-admin", "Reported by", "Ready")
	page.typeSection("One namespace for a colleague", "No resources found in laptop namespace")
	removeNamespace(t, c, "laptop")
	for _, check := range []string{
		`holt get pods -n default --kubeconfig bob.kubeconfig 2>&1 | grep Forbidden`,
		`holt kubeconfig --user laptop-bob --role edit -n laptop >renewed`,
		`kubectl run root --image absent --privileged --dry-run=server --kubeconfig bob.kubeconfig 2>&1 | grep 'violates PodSecurity'`,
		`kubectl label namespace laptop pod-security.kubernetes.io/enforce- --kubeconfig bob.kubeconfig 2>&1 | grep Forbidden`,
		`holt kubeconfig --user laptop-bob --role view -n laptop >viewer && holt get secrets --kubeconfig bob.kubeconfig 2>&1 | grep Forbidden`,
		`holt kubeconfig --user 'https://id.example/#a b' --role view -n laptop >odd && holt get pods --kubeconfig odd`,
		`holt kubeconfig --user eve --role edti 2>&1 | grep 'get clusterroles'`,
		`holt kubeconfig --user eve --role edit -n absent 2>&1 | grep 'create namespace absent'`,
		`holt create rolebinding holt-kubeconfig:eve:view -n laptop --clusterrole view --user other`,
		`holt kubeconfig --user eve --role view -n laptop 2>&1 | grep 'a different user or role'`,
		`holt kubeconfig --user laptop-ann --server https://$SERVER >strict && holt status --kubeconfig strict 2>&1 | grep 'certificate is valid for'`,
		// The file has all servers by default. Nothing listens on port 1 of a server.
		`ssh server holt kubeconfig --user laptop-ann >all && holt get nodes --kubeconfig all --context holt-3`,
		`kubectl --kubeconfig all config set-cluster holt --server https://` + net.JoinHostPort(c.Servers()[0].Address, "1"),
		`holt status --kubeconfig all`,
	} {
		page.typeLine(check)
	}
	page.typeSection("A lost laptop")
	page.typeLine(`holt status 2>&1 | grep revoked`)
	page.typeLine(`ssh server kubectl delete clusterrolebinding holt-kubeconfig:laptop-ann:cluster-admin`)
}

// tunnelTo returns an address that leads to the server, and is in no certificate.
func tunnelTo(t *testing.T, server string) string {
	l, err := net.Listen("tcp", "127.0.0.2:0")
	testkit.Must(t, err)
	t.Cleanup(func() { l.Close() })
	pipe := func(to, from net.Conn) {
		defer to.Close()
		_, _ = io.Copy(to, from) // the command reports a broken connection
	}
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			if out, err := net.Dial("tcp", server); err == nil {
				go pipe(out, in)
				go pipe(in, out)
			}
		}
	}()
	return l.Addr().String()
}

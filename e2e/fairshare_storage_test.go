package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// The sizes of the pools that TestANamespaceGetsOnlyItsShare fills, in MiB.
const (
	hogImageQuota = 256
	hogDiskSize   = 1024
)

// namespaceAdmin returns the kubeconfig of a new user with the role admin in one namespace.
func namespaceAdmin(t *testing.T, c *harness.Cluster, namespace, user string) string {
	kubeconfig := t.TempDir() + "/kubeconfig"
	holt(t, "kubeconfig", "--user", user, "--role", "admin", "-n", namespace, "--file", kubeconfig, "--kubeconfig", c.Local.Kubeconfig())
	return kubeconfig
}

// fillShare asks for ever smaller amounts, until even the smallest one is rejected. take reports whether it got an amount.
func fillShare(t *testing.T, pool, smallest int, take func(amount int) bool) {
	t.Helper()
	taken := 0
	for amount := pool / 2; amount >= smallest; {
		if take(amount) {
			taken += amount
		} else {
			amount /= 2
		}
		if amount > pool-taken { // it cannot fit, whatever the share is
			amount /= 2
		}
	}
	if taken < pool*3/4 || taken > pool*9/10 {
		t.Fatalf("the namespace got %d of %d MiB, want between three quarters and nine tenths", taken, pool)
	}
}

// fillImageShare pushes images of random data.
func (u tenant) fillImageShare(namespace string) {
	kubeconfig := namespaceAdmin(u.T, u.cluster, namespace, "pusher")
	file := u.TempDir() + "/ballast.tar"
	tag := 0
	fillShare(u.T, hogImageQuota, 1, func(mebibytes int) bool {
		data := make([]byte, (mebibytes<<20)-(256<<10)) // the image's three files count with 64 KiB more each
		_, _ = rand.Read(data)                          // it never fails
		tag++
		var archive bytes.Buffer
		testkit.Must(u, ociarchive.Write(&archive, ociarchive.Spec{Name: fmt.Sprint("ballast:", tag), Uncompressed: true,
			Layers: []ociarchive.Layer{{"/ballast": {Data: data}}}}))
		testkit.Must(u, os.WriteFile(file, archive.Bytes(), 0o600))
		push := exec.CommandContext(within(u.T, bound), programs.Holt, "push", file, "-n", namespace, "--kubeconfig", kubeconfig)
		out, err := push.CombinedOutput()
		if err != nil && !strings.Contains(string(out), "would exceed") {
			u.Fatalf("holt push: %v\n%s", err, out)
		}
		return err == nil
	})
}

func sizedClaimSpec(mebibytes int) string {
	return fmt.Sprintf("storageClassName: sized, accessModes: [ReadWriteOnce], resources: {requests: {storage: %dMi}}", mebibytes)
}

// fillVolumeShare creates sized volumes, each with a pod. The claims that do not fit stay, and keep asking.
func (u tenant) fillVolumeShare(namespace string) {
	count := 0
	fillShare(u.T, hogDiskSize, 16, func(mebibytes int) bool {
		count++
		name := fmt.Sprint("ballast-", count)
		metadata := "metadata: {name: " + name + "}, "
		testkit.Must(u, u.create(namespace, "persistentvolumeclaims", metadata+"spec: {"+sizedClaimSpec(mebibytes)+"}"))
		testkit.Must(u, u.create(namespace, "pods", metadata+"spec: {containers: [{"+tenantContainer+"}], "+
			"volumes: [{name: v, persistentVolumeClaim: {claimName: "+name+"}}]}"))
		isBound := false
		testkit.Must(u, harness.AwaitCommand(within(u.T, bound), name+" is bound or rejected", func(ctx context.Context) error {
			out, err := u.cluster.Kubectl(ctx, "get", "-n", namespace, "pvc/"+name, "pod/"+name,
				"-o=jsonpath={.items[*].status.phase} {.items[*].status.conditions[*].message}")
			isBound = strings.Contains(out, "Bound")
			isRejected := strings.Contains(out, "would exceed its share") || strings.Contains(out, "cannot reserve")
			if err == nil && !isBound && !isRejected {
				return fmt.Errorf("the phases and conditions are %q", out)
			}
			return err
		}))
		return isBound
	})
}

// fillNodePorts takes the 1,000 node ports that a namespace may have.
func (u tenant) fillNodePorts(namespace string) {
	create := func(ports int) error {
		return u.create(namespace, "services", "metadata: {generateName: x-}, spec: {type: NodePort, ports: "+yamlList(ports, "name: p#, port: #")+"}")
	}
	testkit.Must(u, create(1000))
	if err := create(1); err == nil || !strings.Contains(err.Error(), "node-ports") {
		u.Fatalf("one more node port: got %v, want an error about the limit", err)
	}
}

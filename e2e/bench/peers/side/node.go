package side

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// NodeAddress is the address that a machine with a Node must have, on the link of its default route.
const NodeAddress = advertised

// Node describes a cluster of one machine, which runs real pods. Its programs use their usual ports and folders, so the caller
// provides a machine of namespaces.
type Node struct {
	Name string
	// Cgroup is an existing parent for the pods' cgroups.
	Cgroup string
	// Images is a folder of image archives.
	Images string
}

// agentConfig takes the parent cgroup and the folder of images. Like kubeletConfig, it lets pods run on a disk that is nearly full.
const agentConfig = `cgroup-root: %s/pods
import-dir: %q
eviction-hard: [memory.available<100Mi, nodefs.available<100Mi, imagefs.available<100Mi]
image-gc-high-threshold: 100
`

// holtNode is holt server --agent.
type holtNode struct {
	binary, dir string
	Node
}

// StartHolt starts Holt on the node, and returns when its API is ready. The caller stops the cluster, also after an error.
func (n Node) StartHolt(ctx context.Context, binary, dir string) (*Cluster, error) {
	c := newCluster(dir, holtNode{binary, dir, n})
	config := fmt.Sprintf(agentConfig, n.Cgroup, n.Images)
	if err := writeFiles(dir, map[string]string{"agent.yaml": config}); err != nil {
		return c, err
	}
	if err := c.Start(ctx); err != nil {
		return c, err
	}
	return c, c.Ready(ctx)
}

func (h holtNode) programs() []program {
	api := fmt.Sprintf("https://%s:%d", NodeAddress, holtPort)
	return []program{{name: "holt", api: api, ready: api + "/readyz",
		command: []string{"env", "HOLT_CLUSTER_RECORD=", h.binary, "server", "--name", h.Name, "--agent", "--agent-config", filepath.Join(h.dir, "agent.yaml")}}}
}

func (holtNode) administrator() (pki.Identity, error) {
	return harness.ReadIdentity("/var/lib/holt/server/admin.kubeconfig")
}

const (
	containerdSocket = "/run/containerd/containerd.sock"
	pauseImage       = "holt.local/pause:1"
)

// containerdConfig takes the pause image and the folder of cniConfig. The OOM scores are restricted because root may lack
// the right to lower them, as on many virtual machines.
const containerdConfig = `version = 2
[metrics]
address = "127.0.0.1:1338"
[plugins."io.containerd.internal.v1.opt"]
path = "/var/lib/containerd/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = %q
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = %q
`

// cniConfig gives each pod a routed link, as Holt does.
const cniConfig = `{"cniVersion": "1.0.0", "name": "pods", "plugins": [
	{"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}`

// kubeletConfig takes the parent cgroup. It lifts the limits of the kubelet's client, and applies the runtime's seccomp profile as Holt does.
const kubeletConfig = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://` + containerdSocket + `
cgroupRoot: %s
failCgroupV1: false
failSwapOn: false
evictionHard: {memory.available: 100Mi, nodefs.available: 100Mi, imagefs.available: 100Mi}
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
seccompDefault: true
kubeAPIQPS: 5000
kubeAPIBurst: 5000
`

// kubernetesNode is a whole Kubernetes: its servers, containerd and a kubelet.
type kubernetesNode struct {
	*kubernetes
	kubelet string // binary
	Node
}

// StartKubernetes is StartHolt for KubernetesAtWork with all default admission plug-ins, containerd and a kubelet.
func (n Node) StartKubernetes(ctx context.Context, binaries, dir string) (*Cluster, error) {
	c, err := KubernetesAtWork(binaries, dir)
	if err != nil {
		return newCluster(dir, nil), err
	}
	servers := c.system.(*kubernetes)
	servers.accounts = true
	c.system = kubernetesNode{servers, filepath.Join(binaries, "kubelet"), n}
	err = writeFiles(dir, map[string]string{
		"containerd.toml":   fmt.Sprintf(containerdConfig, pauseImage, filepath.Join(dir, "cni")),
		"cni/pods.conflist": cniConfig,
		"kubelet.yaml":      fmt.Sprintf(kubeletConfig, n.Cgroup),
	})
	if err != nil {
		return c, err
	}
	if err := c.Start(ctx); err != nil {
		return c, err
	}
	if err := c.Ready(ctx); err != nil {
		return c, err
	}
	return c, n.importImages(ctx, filepath.Join(binaries, "pause"), filepath.Join(dir, "pause.tar"))
}

func (k kubernetesNode) programs() []program {
	return append(k.kubernetes.programs(),
		program{name: "containerd", ready: "http://127.0.0.1:1338/v1/metrics", command: []string{"containerd", "--config", k.path("containerd.toml")}},
		program{name: "kubelet", ready: "http://127.0.0.1:10248/healthz", after: containerdSocket,
			command: []string{k.kubelet, "--config", k.path("kubelet.yaml"), "--kubeconfig", k.path("kubeconfig"), "--hostname-override", k.Name}})
}

// importImages gives containerd the node's images, and an image of the program pause.
func (n Node) importImages(ctx context.Context, pause, archive string) error {
	out, err := os.Create(archive)
	if err != nil {
		return err
	}
	err = ociarchive.Write(out, ociarchive.Spec{Name: pauseImage, Layers: []ociarchive.Layer{{"/pause": {Source: pause, Mode: 0o755}}},
		Config: ociv1.ImageConfig{Entrypoint: []string{"/pause"}, User: "65535:65535"}})
	archives, globErr := filepath.Glob(filepath.Join(n.Images, "*.tar"))
	if err := errors.Join(err, out.Close(), globErr); err != nil {
		return err
	}
	for _, file := range append(archives, archive) {
		said, err := exec.CommandContext(ctx, "ctr", "--address", containerdSocket, "--namespace", "k8s.io", "images", "import", file).CombinedOutput()
		if err != nil {
			return fmt.Errorf("import %s: %w: %s", file, err, said)
		}
	}
	return nil
}

func writeFiles(dir string, texts map[string]string) error {
	for name, text := range texts {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			return err
		}
	}
	return nil
}

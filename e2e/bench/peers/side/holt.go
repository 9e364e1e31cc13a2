package side

import (
	"fmt"
	"path/filepath"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/pki"
)

const (
	holtPort = 6443
	pods     = "10.128.0.0/9" // subnets for more than 5,000 nodes
)

// holt is some servers, without agents.
type holt struct {
	binary, dir string
	servers     int
	port        int
	flags       []string
}

// Holt makes a cluster of some servers that keeps its files in dir; it does not run yet.
func Holt(binary, dir string, servers int, flags ...string) *Cluster {
	return newCluster(dir, &holt{binary, dir, servers, holtPort, flags})
}

// HoltBeside makes a cluster of one server that can run at the same time as a cluster of Kubernetes, and has the
// same range for Services.
func HoltBeside(binary, dir string) *Cluster {
	return newCluster(dir, &holt{binary, dir, 1, apiserverPort + 1000, []string{"--service-cidr", services}})
}

func (h *holt) name(i int) string { return fmt.Sprintf("server-%d", i+1) }

func (h *holt) data(i int, file string) string { return filepath.Join(h.dir, h.name(i), file) }

func (h *holt) programs() []program {
	first := fmt.Sprintf("https://%s:%d", loopback(0), h.port)
	token := h.data(0, "server-token")
	var out []program
	for i := range h.servers {
		p := program{name: h.name(i), api: fmt.Sprintf("https://%s:%d", loopback(i), h.port)}
		p.ready = p.api + "/readyz"
		p.command = []string{h.binary, "server", "--name", p.name, "--data-dir", h.data(i, ""),
			"--bind", loopback(i), "--port", fmt.Sprint(h.port), "--cluster-cidr", pods}
		p.command = append(p.command, h.flags...)
		if i > 0 {
			p.command = append(p.command, "--join", first, "--token-file", token)
			p.after = token
		}
		out = append(out, p)
	}
	return out
}

func (h *holt) administrator() (pki.Identity, error) {
	return harness.ReadIdentity(h.data(0, "admin.kubeconfig"))
}

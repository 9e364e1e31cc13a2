package pods

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/volume"
)

// shmSize is the size of a pod's /dev/shm.
const shmSize = "64m"

// podFiles creates what the containers of a pod mount besides their images: files in /etc, /dev/shm and volumes.
type podFiles struct {
	dir string // the pod's directory on the disk
	cfg *Config
}

func (p *podFiles) etc(name string) string { return filepath.Join(p.dir, "etc", name) }

// volumes is the directory of the pod's volume.Set.
func (p *podFiles) volumes() string { return filepath.Join(p.dir, "volumes", "v") }

func (p *podFiles) shm() string { return filepath.Join(p.dir, "volumes", "shm") }

// writeEtc writes hosts, hostname and resolv.conf.
func (p *podFiles) writeEtc(pod *corev1.Pod, ips []string) error {
	if err := os.MkdirAll(filepath.Join(p.dir, "etc"), 0o755); err != nil {
		return err
	}
	name, err := kernelName(pod, p.cfg.ClusterDomain)
	if err != nil {
		return err
	}
	if pod.Spec.HostNetwork {
		// If the machine's host name cannot be read, the pod's own is used.
		if own, err := os.Hostname(); err == nil {
			name = own
		}
	}
	hosts, err := p.hosts(pod, ips)
	if err != nil {
		return err
	}
	texts := map[string]string{"hosts": hosts, "hostname": name + "\n"}
	if p.cfg.Resolv != nil {
		if texts["resolv.conf"], err = p.cfg.Resolv(pod); err != nil {
			return fmt.Errorf("resolv.conf: %w", err)
		}
	}
	for name, text := range texts {
		if err := os.WriteFile(p.etc(name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// makeShm mounts the /dev/shm that the pod's containers share.
func (p *podFiles) makeShm() error {
	return volume.MountTmpfs(p.shm(), "mode=1777,size="+shmSize)
}

// mounts returns the mounts of one container: first the pod's files, then its volumes in the order of their paths. volumes
// maps each volume's name to its path on the node.
func (p *podFiles) mounts(ctx context.Context, pod *corev1.Pod, c *corev1.Container, volumes map[string]string, env *oci.Variables,
	message string) ([]specs.Mount, error) {
	var out []specs.Mount
	add := func(source, target string, options ...string) {
		out = append(out, specs.Mount{Destination: target, Type: "bind", Source: source, Options: append([]string{"rbind"}, options...)})
	}
	access := map[string]string{"hosts": "rw", "hostname": "rw", "resolv.conf": "rw"}
	if sc := c.SecurityContext; sc != nil && sc.ReadOnlyRootFilesystem != nil && *sc.ReadOnlyRootFilesystem {
		// As under the kubelet, /etc/hosts stays writable.
		access["hostname"] = "ro"
		access["resolv.conf"] = "ro"
	}
	taken := func(path string) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return filepath.Clean(m.MountPath) == path })
	}
	for _, name := range []string{"hosts", "hostname", "resolv.conf"} {
		if _, err := os.Stat(p.etc(name)); err == nil && !taken("/etc/"+name) {
			add(p.etc(name), "/etc/"+name, access[name])
		}
	}
	if path := messagePath(c); !taken(path) {
		add(message, path, "rw")
	}
	more, err := p.volumeMounts(ctx, pod, c, volumes, env)
	return append(out, more...), err
}

// messagePath is where a container writes its termination message.
func messagePath(c *corev1.Container) string {
	if c.TerminationMessagePath == "" {
		return corev1.TerminationMessagePathDefault
	}
	return filepath.Clean("/" + c.TerminationMessagePath)
}

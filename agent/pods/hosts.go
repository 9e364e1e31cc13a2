package pods

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// The maximum lengths of a hostname and of one of its labels, in bytes.
const (
	maxHostname = 64
	maxLabel    = 63
)

// The first lines of a pod's hosts file: programs and tests recognize a managed file by them.
const (
	hostsHeader     = "# Kubernetes-managed hosts file.\n"
	hostsHeaderHost = "# Kubernetes-managed hosts file (host network).\n"
	hostsDefaults   = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\nfe00::0\tip6-localnet\n" +
		"fe00::0\tip6-mcastprefix\nfe00::1\tip6-allnodes\nfe00::2\tip6-allrouters\n"
)

// hostname returns a pod's hostname, without a domain.
func hostname(pod *corev1.Pod) string {
	name := pod.Name
	switch {
	case pod.Spec.HostnameOverride != nil:
		name = *pod.Spec.HostnameOverride
	case pod.Spec.Hostname != "":
		name = pod.Spec.Hostname
	}
	if len(name) > maxLabel {
		name = strings.TrimRight(name[:maxLabel], "-.")
	}
	return name
}

// fullName returns a pod's fully qualified name in the cluster's DNS, or "" if the pod has no subdomain.
func fullName(pod *corev1.Pod, clusterDomain string) string {
	if pod.Spec.Subdomain == "" || pod.Spec.HostnameOverride != nil {
		return ""
	}
	return fmt.Sprintf("%s.%s.%s.svc.%s", hostname(pod), pod.Spec.Subdomain, pod.Namespace, clusterDomain)
}

// kernelName returns the hostname that the pod's processes get from the kernel.
func kernelName(pod *corev1.Pod, clusterDomain string) (string, error) {
	full := fullName(pod, clusterDomain)
	wantsFQDN := pod.Spec.SetHostnameAsFQDN != nil && *pod.Spec.SetHostnameAsFQDN
	if !wantsFQDN || full == "" {
		return hostname(pod), nil
	}
	if len(full) > maxHostname {
		return "", fmt.Errorf("failed to construct FQDN from pod hostname and cluster domain, FQDN %s is too long (%d characters is the max, %d characters requested)",
			full, maxHostname, len(full))
	}
	return full, nil
}

// hosts returns the content of the pod's /etc/hosts. For a pod on the host network, a missing /etc/hosts on the machine
// counts as empty.
func (p *podFiles) hosts(pod *corev1.Pod, ips []string) (string, error) {
	var out strings.Builder
	if pod.Spec.HostNetwork {
		own, err := os.ReadFile("/etc/hosts")
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		out.WriteString(hostsHeaderHost)
		out.Write(own)
	} else {
		out.WriteString(hostsHeader + hostsDefaults)
		names := hostname(pod)
		if full := fullName(pod, p.cfg.ClusterDomain); full != "" {
			names = full + "\t" + names
		}
		for _, name := range composepod.OwnNames(pod.Annotations) {
			names += "\t" + name
		}
		for _, ip := range ips {
			fmt.Fprintf(&out, "%s\t%s\n", ip, names)
		}
	}
	if len(pod.Spec.HostAliases) > 0 {
		out.WriteString("\n# Entries added by HostAliases.\n")
	}
	for _, alias := range pod.Spec.HostAliases {
		fmt.Fprintf(&out, "%s\t%s\n", alias.IP, strings.Join(alias.Hostnames, "\t"))
	}
	return out.String(), nil
}

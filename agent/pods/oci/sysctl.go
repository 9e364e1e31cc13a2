package oci

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// safeSysctls are the kernel parameters that any pod may set, because they affect only that pod. The list is Kubernetes',
// and all of them are namespaced in every kernel that Holt supports.
var safeSysctls = strings.Fields(`kernel.shm_rmid_forced net.ipv4.ip_local_port_range net.ipv4.tcp_syncookies
	net.ipv4.ping_group_range net.ipv4.ip_unprivileged_port_start net.ipv4.ip_local_reserved_ports
	net.ipv4.tcp_keepalive_time net.ipv4.tcp_fin_timeout net.ipv4.tcp_keepalive_intvl net.ipv4.tcp_keepalive_probes
	net.ipv4.tcp_rmem net.ipv4.tcp_wmem net.ipv4.tcp_slow_start_after_idle net.ipv4.tcp_notsent_lowat`)

// Sysctls knows which kernel parameters pods may set. Its zero value allows the safe ones.
type Sysctls struct{ unsafe []string }

// NewSysctls allows the safe sysctls and the given ones. A given name may end with * to match a prefix.
// A sysctl that belongs to no namespace would reach the node, and is an error.
func NewSysctls(unsafe []string) (Sysctls, error) {
	var s Sysctls
	for _, name := range unsafe {
		dotted := SysctlName(strings.TrimSuffix(name, "*"))
		if namespaceOf(dotted) == "" {
			return s, fmt.Errorf("the sysctls %q are not known to be namespaced", name)
		}
		if strings.HasSuffix(name, "*") {
			dotted += "*"
		}
		s.unsafe = append(s.unsafe, dotted)
	}
	return s, nil
}

// RejectionMessage explains why the pod may not set its sysctls. It returns "" if it may.
func (s Sysctls) RejectionMessage(pod *corev1.Pod) string {
	if pod.Spec.SecurityContext == nil {
		return ""
	}
	for _, wanted := range pod.Spec.SecurityContext.Sysctls {
		name := SysctlName(wanted.Name)
		space := namespaceOf(name)
		switch {
		case !s.allows(name):
			return fmt.Sprintf("forbidden sysctl: %q not allowlisted", name)
		case space == "IPC" && pod.Spec.HostIPC, space == "Net" && pod.Spec.HostNetwork:
			return fmt.Sprintf("forbidden sysctl: %q not allowed with host %s enabled", name, space)
		}
	}
	return ""
}

func (s Sysctls) allows(name string) bool {
	return slices.Contains(safeSysctls, name) || slices.ContainsFunc(s.unsafe, func(allowed string) bool {
		prefix, isPattern := strings.CutSuffix(allowed, "*")
		return name == allowed || (isPattern && strings.HasPrefix(name, prefix))
	})
}

// SysctlName normalizes a name to the form with dots as separators. If the first separator is a slash, any dots belong to
// the parts (as in some network interface names), so dots and slashes are swapped.
func SysctlName(name string) string {
	i := strings.IndexAny(name, "./")
	if i < 0 || name[i] == '.' {
		return name
	}
	return strings.Map(func(r rune) rune {
		switch r {
		case '.':
			return '/'
		case '/':
			return '.'
		}
		return r
	}, name)
}

// namespaceOf returns the kind of namespace that a parameter belongs to: "IPC", "Net", or "" for none.
func namespaceOf(name string) string {
	switch {
	case name == "kernel.sem", strings.HasPrefix(name, "kernel.shm"), strings.HasPrefix(name, "kernel.msg"),
		strings.HasPrefix(name, "fs.mqueue."):
		return "IPC"
	case strings.HasPrefix(name, "net."):
		return "Net"
	}
	return ""
}

package oci

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// allCapabilities lists the capabilities of Linux 5.9 and newer, in the order of their numbers.
const allCapabilities = `CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE
	NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE
	SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL
	SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE`

// defaultCapabilities are the capabilities that containers have had by default since Docker's early days.
const defaultCapabilities = `CHOWN DAC_OVERRIDE FSETID FOWNER MKNOD NET_RAW SETGID SETUID SETFCAP SETPCAP
	NET_BIND_SERVICE SYS_CHROOT KILL AUDIT_WRITE`

// held lists the capabilities in a mask. The agent cannot grant others.
func held(mask uint64) []string {
	var out []string
	for i, name := range strings.Fields(allCapabilities) {
		if mask&(1<<i) != 0 {
			out = append(out, name)
		}
	}
	return out
}

// capabilities returns a container's capabilities: the defaults, plus those that it adds, minus those that it drops. ALL
// stands for all capabilities in the mask.
func capabilities(sc *corev1.SecurityContext, mask uint64) []string {
	if privileged(sc) {
		return prefixed(held(mask))
	}
	caps := strings.Fields(defaultCapabilities)
	if sc == nil || sc.Capabilities == nil {
		return prefixed(caps)
	}
	drop := short(sc.Capabilities.Drop)
	add := short(sc.Capabilities.Add)
	if slices.Contains(add, "ALL") {
		caps = held(mask)
	}
	if slices.Contains(drop, "ALL") {
		caps = nil
	}
	for _, c := range add {
		if c != "ALL" && !slices.Contains(caps, c) {
			caps = append(caps, c)
		}
	}
	return prefixed(slices.DeleteFunc(caps, func(c string) bool { return slices.Contains(drop, c) }))
}

func short(caps []corev1.Capability) []string {
	out := make([]string, 0, len(caps))
	for _, c := range caps {
		out = append(out, strings.TrimPrefix(strings.ToUpper(string(c)), "CAP_"))
	}
	return out
}

func prefixed(caps []string) []string {
	out := make([]string, 0, len(caps))
	for _, c := range caps {
		out = append(out, "CAP_"+c)
	}
	slices.Sort(out)
	return out
}

func privileged(sc *corev1.SecurityContext) bool {
	return sc != nil && sc.Privileged != nil && *sc.Privileged
}

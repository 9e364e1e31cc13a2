package compose

import (
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

func (s *service) security() {
	c := corev1.SecurityContext{
		Privileged: unlessZero(s.Privileged), ReadOnlyRootFilesystem: unlessZero(s.ReadOnly),
		Capabilities: unlessZero(corev1.Capabilities{Add: capabilities(s.CapAdd), Drop: capabilities(s.CapDrop)}),
	}
	s.user(&c)
	if !s.Privileged { // as in Docker
		c.SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}
	}
	for _, option := range s.SecurityOpt {
		s.securityOption(&c, option)
	}
	var pod corev1.PodSecurityContext
	for _, group := range s.GroupAdd {
		if id := numericID(s.at("group_add").item(group), group); id != nil {
			pod.SupplementalGroups = append(pod.SupplementalGroups, *id)
		}
	}
	for _, name := range sorted(s.Sysctls) {
		pod.Sysctls = append(pod.Sysctls, corev1.Sysctl{Name: name, Value: s.Sysctls[name]})
		s.at("sysctls").note("a node rejects the pod unless each sysctl is safe, or is in the agent's --allowed-unsafe-sysctls")
	}
	s.container.SecurityContext = &c
	s.pod.SecurityContext = unlessZero(pod)
	s.pod.HostPID = s.sharesWithNode("pid", s.Pid)
	s.pod.HostIPC = s.sharesWithNode("ipc", s.Ipc)
	// In a shared process namespace, the sandbox is process 1 and reaps orphans.
	s.pod.ShareProcessNamespace = unlessZero(valueOf(s.Init) && !s.pod.HostPID)
}

var accountName = regexp.MustCompile(`^[A-Za-z_][\w.-]*\$?$`)

// user sets the IDs. Pods have no field for a name, so the agent gets names in an annotation, and looks them up in the image.
func (s *service) user(c *corev1.SecurityContext) {
	user, group, _ := strings.Cut(s.User, ":")
	isName := func(text string) bool { return text != "root" && accountName.MatchString(text) }
	if isName(user) || isName(group) {
		s.w.template.Annotations[composepod.UserAnnotation] = s.User
		return
	}
	c.RunAsUser = numericID(s.at("user"), user)
	c.RunAsGroup = numericID(s.at("user"), group)
}

func (s *service) runsAsNonRoot() bool {
	return valueOf(s.container.SecurityContext.RunAsUser) != 0 || s.w.template.Annotations[composepod.UserAnnotation] != ""
}

// numericID parses the ID of a user or group, and returns nil for "". The name "root" yields 0. Any other name is recorded
// as an error, so Load fails and discards the result.
func numericID(at key, name string) *int64 {
	if name == "" {
		return nil
	}
	id, err := strconv.ParseUint(name, 10, 31)
	if err != nil && name != "root" {
		at.reject("pods accept only numeric user and group IDs: look up the ID of %.80q in the image's /etc/passwd or /etc/group", name)
	}
	return new(int64(id))
}

func capabilities(names []string) (out []corev1.Capability) {
	for _, name := range names {
		out = append(out, corev1.Capability(strings.TrimPrefix(strings.ToUpper(name), "CAP_")))
	}
	return out
}

func (s *service) securityOption(c *corev1.SecurityContext, option string) {
	at := s.at("security_opt").item(option)
	name, value, _ := strings.Cut(strings.Replace(option, "=", ":", 1), ":")
	switch {
	case name == "no-new-privileges" && s.Privileged:
		at.noteIgnored("the container is privileged")
	case name == "no-new-privileges":
		c.AllowPrivilegeEscalation = new(value == "false")
	case name == "seccomp" && value == "unconfined":
		c.SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeUnconfined}
	case name == "apparmor" && value == "unconfined":
		c.AppArmorProfile = &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeUnconfined}
	case name == "label":
		at.noteIgnored("Holt does not set SELinux labels")
	default:
		at.reject("Holt translates only no-new-privileges, seccomp:unconfined and apparmor:unconfined: %s", useManifests)
	}
}

func (s *service) sharesWithNode(name, mode string) bool {
	if mode != "" && mode != "host" && mode != "private" && mode != "shareable" {
		s.at(name).reject("each service runs in its own pod, and can share this Linux namespace only with the host: %s", useManifests)
	}
	return mode == "host"
}

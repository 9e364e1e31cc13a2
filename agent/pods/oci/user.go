package oci

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
)

// Resolver looks up user and group names in a root file system. image.Store implements it.
type Resolver interface {
	ResolveUser(rootfs, user string) (uid, gid uint32, groups []uint32, err error)
}

// User returns the user that a container runs as, which comes from the security context or else from the image. It also
// enforces runAsNonRoot, with the kubelet's messages.
func User(pod *corev1.Pod, c *corev1.Container, imageUser, rootfs string, resolver Resolver) (specs.User, error) {
	asked, group, nonRoot := asUser(pod, c)
	name := imageUser
	if asked != nil {
		name = strconv.FormatInt(*asked, 10)
	}
	if nonRoot {
		if err := verifyNonRoot(pod, c, asked, imageUser); err != nil {
			return specs.User{}, err
		}
	}
	uid, gid, groups, err := resolver.ResolveUser(rootfs, name)
	if err != nil {
		return specs.User{}, err
	}
	if group != nil {
		gid = uint32(*group)
	}
	if sc := pod.Spec.SecurityContext; sc != nil {
		if policy := sc.SupplementalGroupsPolicy; policy != nil && *policy == corev1.SupplementalGroupsPolicyStrict {
			groups = nil // ignore the group memberships in the image
		}
		for _, g := range sc.SupplementalGroups {
			groups = append(groups, uint32(g))
		}
		if sc.FSGroup != nil {
			groups = append(groups, uint32(*sc.FSGroup))
		}
	}
	// The primary group must also be a supplementary group. Otherwise a setgid program could drop it, and escape the rules
	// that deny that group access (CVE-2022-36109).
	groups = append(groups, gid)
	slices.Sort(groups)
	return specs.User{UID: uid, GID: gid, AdditionalGids: slices.Compact(groups)}, nil
}

// StatusUser converts a container's user to the form in the container's status.
func StatusUser(user specs.User) *corev1.ContainerUser {
	out := &corev1.LinuxContainerUser{UID: int64(user.UID), GID: int64(user.GID)}
	for _, g := range user.AdditionalGids {
		out.SupplementalGroups = append(out.SupplementalGroups, int64(g))
	}
	return &corev1.ContainerUser{Linux: out}
}

// verifyNonRoot accepts only numeric users, because the image decides which ID a name stands for.
func verifyNonRoot(pod *corev1.Pod, c *corev1.Container, asked *int64, imageUser string) error {
	where := fmt.Sprintf("(pod: %q, container: %s)", fmt.Sprintf("%s_%s(%s)", pod.Name, pod.Namespace, pod.UID), c.Name)
	if asked != nil {
		if *asked == 0 {
			return fmt.Errorf("container's runAsUser breaks non-root policy %s", where)
		}
		return nil
	}
	name, _, _ := strings.Cut(imageUser, ":")
	if name == "" {
		name = "0"
	}
	uid, err := strconv.ParseInt(name, 10, 64)
	switch {
	case err != nil:
		return fmt.Errorf("container has runAsNonRoot and image has non-numeric user (%s), cannot verify user is non-root %s", name, where)
	case uid == 0:
		return fmt.Errorf("container has runAsNonRoot and image will run as root %s", where)
	}
	return nil
}

// asUser merges the container's security context over the pod's.
func asUser(pod *corev1.Pod, c *corev1.Container) (user, group *int64, nonRoot bool) {
	if sc := pod.Spec.SecurityContext; sc != nil {
		user = sc.RunAsUser
		group = sc.RunAsGroup
		nonRoot = sc.RunAsNonRoot != nil && *sc.RunAsNonRoot
	}
	if sc := c.SecurityContext; sc != nil {
		if sc.RunAsUser != nil {
			user = sc.RunAsUser
		}
		if sc.RunAsGroup != nil {
			group = sc.RunAsGroup
		}
		if sc.RunAsNonRoot != nil {
			nonRoot = *sc.RunAsNonRoot
		}
	}
	return user, group, nonRoot
}

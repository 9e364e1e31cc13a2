package oci

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
)

// Resolver turns names of a root file system into numbers; image.Store is one.
type Resolver interface {
	ResolveUser(rootfs, user string) (uid, gid uint32, groups []uint32, err error)
}

// User says as whom a container runs: as its pod says, or else as its image says. runAsNonRoot is kept here, in the
// kubelet's words.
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
			groups = nil // what the image says of its users does not count
		}
		for _, g := range sc.SupplementalGroups {
			groups = append(groups, uint32(g))
		}
		if sc.FSGroup != nil {
			groups = append(groups, uint32(*sc.FSGroup))
		}
	}
	// The primary group is among them, or a setgid program would get rid of it and of what is denied to it
	// (CVE-2022-36109).
	groups = append(groups, gid)
	slices.Sort(groups)
	return specs.User{UID: uid, GID: gid, AdditionalGids: slices.Compact(groups)}, nil
}

// Told is how the API tells as whom a container runs.
func Told(user specs.User) *corev1.ContainerUser {
	out := &corev1.LinuxContainerUser{UID: int64(user.UID), GID: int64(user.GID)}
	for _, g := range user.AdditionalGids {
		out.SupplementalGroups = append(out.SupplementalGroups, int64(g))
	}
	return &corev1.ContainerUser{Linux: out}
}

// verifyNonRoot looks at numbers alone: whom a name stands for is up to the image.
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

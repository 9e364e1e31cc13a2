package pods

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// configure prepares the container's file system, and builds the request for the shim. After an error, reason is the
// waiting reason to show in the container's status.
func (s *starter) configure(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container,
	img image.Image) (request protocol.Container, reason string, err error) {
	const (
		createError = "CreateContainerError"
		configError = "CreateContainerConfigError"
	)
	services := slices.Concat(s.m.parts.Sources.Services(pod.Namespace), kubernetesService(s.m.parts.Sources, pod))
	env, err := oci.Env(ctx, pod, c, oci.Surroundings{
		HostIPs: s.state.rec.Facts.HostIPs(), PodIPs: s.state.rec.Facts.PodIPs(), Allocatable: s.m.cfg.Allocatable, Services: services,
		Volumes: s.volumes.places,
	}, s.m.parts.Sources)
	if err != nil {
		return request, configError, err
	}
	s.box.arguments.remember(c, env)

	rootfs, err := s.mountRootfs(ctx, pod, c.Name, f.ID, img)
	if err != nil {
		return request, createError, err
	}
	defaultUser := cmp.Or(pod.Annotations[composepod.UserAnnotation], img.Config.User)
	user, err := oci.User(pod, c, defaultUser, rootfs, s.m.parts.Users)
	if err != nil {
		return request, configError, err
	}
	f.User = oci.StatusUser(user)

	if err := s.state.makeMessageFile(f.ID); err != nil {
		return request, createError, err
	}
	if err := s.emptyTmpfs(pod, c); err != nil {
		return request, createError, err
	}
	done, err := s.m.pauses.beginStart(s.state.uid) // fillVolumes and mounts write to the volumes
	if err != nil {
		return request, createError, err
	}
	if err := s.fillVolumes(ctx, pod, c, rootfs, user); err != nil {
		done()
		return request, createError, err
	}
	mounts, err := s.box.files.mounts(ctx, pod, c, s.volumes.places, env, s.state.messageFile(f.ID))
	done()
	if errors.Is(err, volume.ErrNotInImage) {
		return request, createError, err
	}
	if err != nil {
		return request, configError, err
	}
	declared, err := s.declaredVolumes(ctx, pod, c, f.ID, img, rootfs)
	if err != nil {
		return request, createError, err
	}

	devices, err := s.state.devicesOf(ctx, pod, c)
	if err != nil {
		return request, configError, err
	}
	disks, err := blockDevices(pod, c, s.volumes.places)
	if err != nil {
		return request, configError, err
	}
	annotated, err := annotatedDevices(pod, c, s.volumes.places)
	if err != nil {
		return request, configError, err
	}
	devices.Nodes = slices.Concat(devices.Nodes, disks, annotated)
	limits, err := s.limitsOf(pod, c)
	if err != nil {
		return request, configError, err
	}

	name, err := kernelName(pod, s.m.cfg.ClusterDomain)
	if err != nil {
		return request, configError, err
	}
	shm := s.box.files.shm()
	if pod.Spec.HostIPC {
		shm = "/dev/shm"
	}
	spec, err := oci.Spec(oci.Container{
		Pod:          pod,
		Container:    c,
		Image:        img.Config,
		Rootfs:       rootfs,
		User:         user,
		Env:          env,
		Hostname:     name,
		Shm:          shm,
		Mounts:       append(declared, mounts...),
		Devices:      devices,
		Limits:       limits,
		Capacity:     s.m.cfg.Capacity,
		OOMFloor:     s.m.oomFloor,
		Capabilities: s.m.capabilities,
		Profiles:     s.m.cfg.SeccompDir,
		HugePages:    s.m.pages,
		AppArmor:     s.m.appArmor,
		NoSeccomp:    s.m.cfg.NoSeccomp,
	})
	return protocol.Container{
		ID: f.ID, Spec: spec, LogPath: s.state.logFiles().File(c.Name, f.Attempt), LogMaxSize: s.m.cfg.LogMaxSize,
		Stdin: c.Stdin, StdinOnce: c.StdinOnce, TTY: c.TTY, Target: s.targetID(pod, c.Name),
	}, configError, err
}

// limitsOf returns the limits that the pod's annotations set for a container. It records an Event if the node lowers any.
func (s *starter) limitsOf(pod *corev1.Pod, c *corev1.Container) (oci.Limits, error) {
	if !isAppContainer(pod, c.Name) {
		return oci.Limits{}, nil
	}
	limits, err := oci.LimitsOf(pod.Annotations, s.m.cfg.PodPids)
	if err == nil && len(limits.Lowered) > 0 {
		s.state.event("limits", corev1.EventTypeWarning, "LimitLowered", strings.Join(limits.Lowered, " "))
	}
	return limits, err
}

// kubernetesService returns the Service default/kubernetes, whose environment variables every pod gets.
func kubernetesService(sources Sources, pod *corev1.Pod) []*corev1.Service {
	if pod.Namespace == corev1.NamespaceDefault {
		return nil // it is already among the Services of the pod's namespace
	}
	for _, s := range sources.Services(corev1.NamespaceDefault) {
		if s.Name == "kubernetes" {
			return []*corev1.Service{s}
		}
	}
	return nil
}

package compose

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// finishUpgrade is the next step for a key that needs more than Cluster.LacksRules allows.
const finishUpgrade = "finish the upgrade of all servers and nodes, and deploy again"

// processLimits translates ulimits and the limit of processes.
func (s *service) processLimits() {
	for _, name := range sorted(s.Ulimits) {
		limit := valueOf(s.Ulimits[name])
		item := fmt.Sprintf("%s=%d:%d", name, cmp.Or(limit.Single, limit.Soft), cmp.Or(limit.Single, limit.Hard))
		if _, err := composepod.Ulimits(item); err != nil {
			s.at("ulimits", name).reject("%v", err)
		}
		s.addLimit(s.at("ulimits"), composepod.UlimitsAnnotation, item)
	}
	at := s.at("pids_limit")
	pids := s.PidsLimit
	if pids == 0 {
		at = s.at("deploy", "resources", "limits", "pids")
		pids = valueOf(s.Deploy.Resources.Limits).Pids
	}
	if pids != 0 {
		s.addLimit(at, composepod.PidsLimitAnnotation, strconv.FormatInt(max(pids, -1), 10))
	}
}

// addLimit gives a note instead of an error during an upgrade, because v0.4.0 deploys such a service too.
func (s *service) addLimit(at key, annotation, item string) {
	if s.t.cluster.LacksRules {
		at.note("ignored, because a part of the cluster is too old for this key: %s", finishUpgrade)
		return
	}
	s.addToList(annotation, item)
}

// devices gives the service devices of its node. nodeAccess asks for the user's consent.
func (s *service) devices() {
	// A label must not turn a directory from --host-path into devices, for which nobody has been asked.
	if s.w.template.Annotations[composepod.DevicesAnnotation] != "" {
		s.reject("%s cannot be set directly: use the key devices", composepod.DevicesAnnotation)
	}
	if len(s.Devices) == 0 {
		return
	}
	at := s.at("devices")
	if s.t.cluster.LacksRules {
		at.reject("a part of the cluster is too old for this key: %s", finishUpgrade)
	}
	for _, d := range s.Devices {
		device := composepod.Device{HostPath: d.Source, Path: cmp.Or(d.Target, d.Source), Permissions: cmp.Or(d.Permissions, "rwm")}
		if strings.Trim(device.Path, "rwm") == "" { // Docker also accepts SOURCE:PERMISSIONS
			device.Permissions = device.Path
			device.Path = d.Source
		}
		if err := device.Validate(); err != nil {
			at.reject("%v", err)
		}
		device.Volume = s.addVolume("device", corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: d.Source}})
		s.addToList(composepod.DevicesAnnotation, device.String())
	}
	s.writesHostPath = true // many devices can be opened only once
	if len(s.nodeRequirements) == 0 && s.Deploy.Mode != "global" {
		at.noteAbout(informative, s.Name, "these services need devices, but may run on any node: %s; "+
			"unless all nodes have the devices, add node.hostname == NODE to deploy.placement.constraints")
	}
}

package compose

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// VolumesLabel marks the pods that must share a node, because they share volumes.
const VolumesLabel = "holt.dev/volume-group"

func (s *service) placement() {
	if system, rest, _ := strings.Cut(s.Platform, "/"); system != "" && system != "linux" {
		s.at("platform").reject("nodes can only run Linux images: use linux/amd64 or linux/arm64")
	} else if name, _, _ := strings.Cut(rest, "/"); name != "" {
		s.pod.NodeSelector = map[string]string{corev1.LabelArchStable: architecture(name)}
	}
	for _, text := range s.Deploy.Placement.Constraints {
		s.requireNode(constraint(s.at("deploy", "placement", "constraints").item(text), text))
	}
}

func (s *service) requireNode(r corev1.NodeSelectorRequirement) {
	s.nodeRequirements = append(s.nodeRequirements, r)
	terms := []corev1.NodeSelectorTerm{{MatchExpressions: s.nodeRequirements}}
	s.pod.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: terms}}}
	s.w.node = PinnedNode(s.pod)
}

// PinnedNode returns the node to which the pods of a translated service are pinned, or "".
func PinnedNode(pod *corev1.PodSpec) string {
	affinity := valueOf(valueOf(pod.Affinity).NodeAffinity)
	for _, term := range valueOf(affinity.RequiredDuringSchedulingIgnoredDuringExecution).NodeSelectorTerms {
		for _, r := range term.MatchExpressions {
			if r.Key == corev1.LabelHostname && r.Operator == corev1.NodeSelectorOpIn && len(r.Values) == 1 {
				return r.Values[0]
			}
		}
	}
	return ""
}

func architecture(name string) string {
	return strings.NewReplacer("x86_64", "amd64", "aarch64", "arm64").Replace(name)
}

// constraint translates a placement constraint. An invalid one is recorded as an error, so Load fails and discards the
// result.
func constraint(at key, text string) corev1.NodeSelectorRequirement {
	operator := corev1.NodeSelectorOpIn
	sign := "=="
	if strings.Contains(text, "!=") {
		operator = corev1.NodeSelectorOpNotIn
		sign = "!="
	}
	name, value, _ := strings.Cut(text, sign)
	name = strings.TrimSpace(name)
	value = strings.TrimSpace(value)
	nodeLabel, ok := strings.CutPrefix(name, "node.labels.")
	if !ok {
		nodeLabel = map[string]string{"node.hostname": corev1.LabelHostname, "node.platform.os": corev1.LabelOSStable,
			"node.platform.arch": corev1.LabelArchStable}[name]
	}
	if nodeLabel == corev1.LabelArchStable {
		value = architecture(value)
	}
	if value == "" || len(validation.IsQualifiedName(nodeLabel))+len(validation.IsValidLabelValue(value)) > 0 {
		at.reject("nodes have no such property: use node.hostname, node.platform.arch or node.labels.NAME with == or !=")
	}
	return corev1.NodeSelectorRequirement{Key: nodeLabel, Operator: operator, Values: []string{value}}
}

// keepTogether puts services that share claims on one node. Otherwise two claims of a later service could be created on
// different nodes.
func (t *translation) keepTogether() {
	for _, s := range t.services {
		group, claims := t.sharers(s)
		singlePod := len(group) == 1 && !s.mayHaveSeveralPods() && s.w.surge == 0
		if len(claims) == 0 || singlePod {
			continue
		}
		name := label(slices.Min(claims))
		s.w.template.Labels[VolumesLabel] = name
		s.pod.Affinity = new(valueOf(s.pod.Affinity))
		s.pod.Affinity.PodAffinity = &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{
			TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: map[string]string{VolumesLabel: name}}}}}
	}
}

// sharers returns the services that share claims with s, directly or through other services, and those claims.
// External claims do not count, because several nodes may be able to mount them.
func (t *translation) sharers(s *service) (group []*service, claims []string) {
	group = []*service{s}
	for i := 0; i < len(group); i++ {
		for _, claim := range group[i].claims {
			if t.origins[claimKind+" "+claim] == "" {
				continue
			}
			claims = append(claims, claim)
			for _, other := range t.services {
				if slices.Contains(other.claims, claim) && !slices.Contains(group, other) {
					group = append(group, other)
				}
			}
		}
	}
	return group, claims
}

package namespace

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/restoredjob"
	"github.com/holt-project/holt/internal/sites/ingress"
)

// This file has the rules for single kinds.

// isDerived reports whether the cluster maintains an object by itself, so that a restore neither writes nor deletes it. neighbors has
// the other objects of its namespace.
func isDerived(u object, neighbors map[key]object) bool {
	isAPI := u.GetNamespace() == metav1.NamespaceDefault && u.GetName() == "kubernetes"
	switch kindOf(u) {
	case apply.Pod:
		return metav1.GetControllerOf(u) != nil || u.GetAnnotations()[corev1.MirrorPodAnnotationKey] != ""
	case apply.Claim:
		return isEphemeral(u)
	case apply.Service:
		return isAPI || isControlledBy(u, apply.Gateway)
	case endpointsKind:
		service := neighbors[key{apply.Service, u.GetName()}]
		return isAPI || service != nil && len(field[map[string]any](service.Object, "spec.selector")) > 0
	case sliceKind:
		return isAPI || isControlledBy(u, apply.Service, endpointsKind) || strings.HasSuffix(u.GetLabels()[discoveryv1.LabelManagedBy], ".k8s.io")
	case apply.ConfigMap, apply.Secret:
		isKept := u.GetAnnotations()["holt.dev/kept-name"] != ""
		isOwn := is(u, apply.ConfigMap) && (u.GetName() == "kube-root-ca.crt" || u.GetName() == journalName)
		return isKept || isOwn || field[string](u.Object, "type") == "holt.dev/acme-order"
	}
	return isTransient(kindOf(u)) || kindOf(u).Group == "resource.k8s.io" && isControlledBy(u, apply.Pod)
}

// isEphemeral reports whether a claim is that of a pod's generic ephemeral volume. A StatefulSet can also give a claim to a pod, but
// the name of such a claim ends in that of the pod. claim may be nil.
func isEphemeral(claim object) bool {
	return claim != nil && isControlledBy(claim, apply.Pod) && strings.HasPrefix(claim.GetName(), metav1.GetControllerOf(claim).Name+"-")
}

// isIssued reports whether Holt has obtained the certificate in a Secret.
func isIssued(secret object) bool { return secret.GetAnnotations()["holt.dev/acme-fingerprint"] != "" }

func hasEnded(pod object) bool {
	phase := corev1.PodPhase(field[string](pod.Object, "status.phase"))
	return phase == corev1.PodSucceeded || phase == corev1.PodFailed
}

// jobHasOutcome reports whether a Job has finished, or only waits for its last pods to stop.
func jobHasOutcome(job object) bool {
	outcomes := []batchv1.JobConditionType{batchv1.JobComplete, batchv1.JobFailed, batchv1.JobSuccessCriteriaMet, batchv1.JobFailureTarget}
	return slices.ContainsFunc(typed[batchv1.Job](job).Status.Conditions, func(c batchv1.JobCondition) bool {
		return c.Status == corev1.ConditionTrue && slices.Contains(outcomes, c.Type)
	})
}

func isManagedElsewhere(job object) bool {
	manager := field[string](job.Object, "spec.managedBy")
	return manager != "" && manager != batchv1.JobControllerName
}

// asNew removes what the cluster has added to an object, so that it can be created again.
func asNew(u object) {
	switch kindOf(u) {
	case apply.Job:
		asNewJob(u)
	case apply.Pod:
		for _, name := range []string{"nodeName", "ephemeralContainers", "priority", "preemptionPolicy"} {
			unstructured.RemoveNestedField(u.Object, "spec", name)
		}
	case apply.Secret:
		if field[string](u.Object, "type") == string(corev1.SecretTypeServiceAccountToken) { // the token is of the old ServiceAccount
			delete(u.Object, "data")
			annotate(u, corev1.ServiceAccountUIDKey, "")
		}
	}
	if !isCustom(kindOf(u)) { // a custom resource may have its status as an ordinary field
		delete(u.Object, "status")
	}
	metadata := field[map[string]any](u.Object, "metadata")
	for name := range metadata {
		if !slices.Contains([]string{"name", "namespace", "labels", "annotations"}, name) {
			delete(metadata, name)
		}
	}
}

func asNewJob(job object) {
	if jobHasOutcome(job) {
		status, _ := json.Marshal(job.Object["status"]) // it was decoded from JSON
		annotate(job, restoredjob.StatusAnnotation, string(status))
	}
	// With this annotation, the CronJob would count its missed runs from this Job, and repeat one that has finished since.
	annotate(job, batchv1.CronJobScheduledTimestampAnnotation, "")
	if field[bool](job.Object, "spec.manualSelector") {
		return
	}
	unstructured.RemoveNestedField(job.Object, "spec", "selector")
	for _, label := range []string{batchv1.ControllerUidLabel, "controller-uid"} {
		unstructured.RemoveNestedField(job.Object, "metadata", "labels", label)
		unstructured.RemoveNestedField(job.Object, "spec", "template", "metadata", "labels", label)
	}
}

// stop makes a workload come back without pods. It returns false if the workload has to be left out instead.
func (p *plan) stop(s *step, projects deploy.Projects) bool {
	u := s.desired
	s.isStopped = true
	subject := apply.Name(u) + " -n " + p.options.target()
	start, isHandled := projects.Stop(u)
	spec := field[map[string]any](u.Object, "spec")
	replicas := field[int64](spec, "replicas")
	finished := strings.FieldsFunc(u.GetAnnotations()[composepod.FinishedReplicasAnnotation], func(r rune) bool { return r == ',' })
	switch {
	case isHandled:
	case is(u, apply.Pod):
		p.omit(u, "a pod cannot be created stopped")
		return false
	case is(u, apply.Job):
		if !jobHasOutcome(u) && !field[bool](spec, "suspend") {
			spec["suspend"] = true
			start = fmt.Sprintf(`kubectl patch %s -p '{"spec":{"suspend":false}}'`, subject)
		}
	case replicas > int64(len(finished)):
		spec["replicas"] = int64(0)
		if !isControlledBy(u, apply.Deployment) {
			start = fmt.Sprintf("kubectl scale %s --replicas=%d", subject, replicas)
		}
	}
	if start != "" && !slices.Contains(p.starts, start) {
		p.starts = append(p.starts, start)
	}
	return true
}

// hostsOf returns the host names that an Ingress, a Gateway or a route asks for.
func hostsOf(u object) []string {
	if is(u, apply.Ingress) {
		return ingress.Hosts(typed[networkingv1.Ingress](u))
	}
	hosts, _, _ := unstructured.NestedStringSlice(u.Object, "spec", "hostnames")
	for _, listener := range mapsAt(u.Object, "spec.listeners") {
		if host := field[string](listener, "hostname"); host != "" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// whyHostIsTaken returns "" unless a saved object asks for a host that it does not have now, and that another namespace uses.
func (p *plan) whyHostIsTaken(u, live object) string {
	hosts := hostsOf(u)
	if live != nil {
		hosts = slices.DeleteFunc(hosts, func(host string) bool { return slices.Contains(hostsOf(live), host) })
	}
	for _, other := range p.survey.sites {
		if sharesHostsWith(other, p.options.target()) || sharesHostsWith(u, other.GetNamespace()) || isAttachedTo(u, other) || isAttachedTo(other, u) {
			continue
		}
		for _, host := range hostsOf(other) {
			if slices.Contains(hosts, host) {
				p.offerToAdd("Ingresses and routes", "--claim-hosts")
				return fmt.Sprintf("the namespace %s now uses the host %s", other.GetNamespace(), host)
			}
		}
	}
	return ""
}

func sharesHostsWith(site object, namespace string) bool {
	others := strings.FieldsFunc(site.GetAnnotations()[ingress.ShareAnnotation], func(r rune) bool { return r == ',' || r == ' ' })
	return slices.Contains(others, "*") || slices.Contains(others, namespace)
}

func isAttachedTo(route, gateway object) bool {
	return is(gateway, apply.Gateway) && slices.ContainsFunc(mapsAt(route.Object, "spec.parentRefs"), func(parent map[string]any) bool {
		return parent["name"] == gateway.GetName() && parent["namespace"] == gateway.GetNamespace()
	})
}

// dropClusterIPs lets the cluster choose a Service's addresses. A headless Service stays headless.
func dropClusterIPs(service object) {
	if field[string](service.Object, "spec.clusterIP") != corev1.ClusterIPNone {
		unstructured.RemoveNestedField(service.Object, "spec", "clusterIP")
		unstructured.RemoveNestedField(service.Object, "spec", "clusterIPs")
	}
}

func dropNodePorts(service object) {
	unstructured.RemoveNestedField(service.Object, "spec", "healthCheckNodePort")
	for _, port := range mapsAt(service.Object, "spec.ports") {
		delete(port, "nodePort")
	}
}

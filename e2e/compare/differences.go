package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
)

// difference is one way in which two answers differ.
type difference struct {
	// cause is the same for all cases that one rule explains. It begins with the class of the difference.
	cause string
	// holt and kubernetes are what each server said in this case.
	holt, kubernetes string
}

var (
	subscript = regexp.MustCompile(`\[[^\]]*\]`)
	// variable matches the parts of a message that repeat the case's values.
	variable = regexp.MustCompile(`"(\\.|[^"\\])*"|\{.*\}|\[[^\]]*\]|\([^)]*\)|-?\b\d+\b`)
	// template matches the way from a workload to its pods, so that one rule of pods is one cause.
	template = regexp.MustCompile(`^(spec\.jobTemplate\.)?(spec\.)?template\.spec\b`)
)

func generalPath(path string) string {
	return template.ReplaceAllString(subscript.ReplaceAllString(path, ""), "spec")
}

func generalText(text string) string {
	return fmt.Sprintf("%.130s", variable.ReplaceAllString(oneLine(text), "_"))
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// differences compares the answers to one case.
func differences(r request, holt, kubernetes answer) []difference {
	if holt.accepted() && kubernetes.accepted() {
		return append(warningDifferences(holt, kubernetes), objectDifferences(r, holt, kubernetes)...)
	}
	ours := refusalOf(holt)
	theirs := refusalOf(kubernetes)
	added := ours.without(theirs)
	lacking := theirs.without(ours)
	var all []difference
	add := func(cause string) { all = append(all, difference{cause, ours.message, theirs.message}) }
	each := func(class string, paths []string, of refusal) {
		for _, path := range paths {
			add(fmt.Sprintf("%s: %s: %s", class, path, of.errors[path]))
		}
	}
	switch {
	case holt.accepted():
		each("only Holt accepts", lacking, theirs)
	case kubernetes.accepted():
		each("only Holt refuses", added, ours)
	case holt.Code != kubernetes.Code:
		add(fmt.Sprintf("status code: %d, in Kubernetes %d", holt.Code, kubernetes.Code))
	case len(added) == len(ours.errors):
		add(fmt.Sprintf("path: %s, in Kubernetes %s", added[0], lacking[0]))
	default:
		each("further error that Holt lacks", lacking, theirs)
		each("further error that Holt adds", added, ours)
	}
	return all
}

// refusal has the first error for each path. A refusal without fields has the empty path.
type refusal struct {
	message string
	errors  map[string]string
}

// without returns the sorted paths that the other refusal does not have.
func (r refusal) without(other refusal) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.errors)), func(path string) bool {
		_, both := other.errors[path]
		return both
	})
}

func refusalOf(a answer) refusal {
	if a.accepted() {
		return refusal{message: "accepted"}
	}
	status := metav1.Status{Message: a.Body}
	_ = json.Unmarshal([]byte(a.Body), &status) // a body that is not a Status is its own message
	r := refusal{oneLine(status.Message), map[string]string{}}
	if a.Code != http.StatusUnprocessableEntity || status.Details == nil || len(status.Details.Causes) == 0 {
		r.errors[""] = generalText(status.Message)
		return r
	}
	for _, cause := range slices.Backward(status.Details.Causes) {
		r.errors[generalPath(cause.Field)] = generalText(cause.Message)
	}
	return r
}

func warningDifferences(holt, kubernetes answer) (all []difference) {
	only := func(class string, one, other []string) {
		for _, text := range one {
			if !slices.Contains(other, text) {
				all = append(all, difference{class + generalText(generalPath(text)), fmt.Sprint(holt.Warnings), fmt.Sprint(kubernetes.Warnings)})
			}
		}
	}
	only("warning that Holt lacks: ", kubernetes.Warnings, holt.Warnings)
	only("warning that Holt adds: ", holt.Warnings, kubernetes.Warnings)
	return all
}

func objectDifferences(r request, holt, kubernetes answer) (all []difference) {
	ours := leavesOf(r, holt)
	theirs := leavesOf(r, kubernetes)
	paths := maps.Clone(ours)
	maps.Copy(paths, theirs)
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		if ours[path] != theirs[path] {
			all = append(all, difference{"object: " + generalPath(path), path + " = " + ours[path], path + " = " + theirs[path]})
		}
	}
	return all
}

var (
	// free matches the fields whose values a server picks freely. Only their presence is compared.
	free = regexp.MustCompile(`^metadata\.(uid|creationTimestamp)$|^spec\.(clusterIP|clusterIPs\[\d\]|healthCheckNodePort|ports\[\d+\]\.nodePort)$|` +
		`controller-uid\]?$|\.(lastTransitionTime|lastPhaseTransitionTime|lastUpdateTime|timeAdded)$`)
	// caller matches the fields that describe the client, which has another certificate for each server.
	caller      = regexp.MustCompile(`^spec\.(username|groups|extra)\b`)
	tokenVolume = regexp.MustCompile(`kube-api-access-\w+`)
	uuid        = regexp.MustCompile(`^"[0-9a-f-]{36}"$`)
	simpleKey   = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9]*$`)
)

// leavesOf returns the values in an accepted object that both servers must agree on, by their paths.
func leavesOf(r request, a answer) map[string]string {
	var obj object
	_ = json.Unmarshal([]byte(tokenVolume.ReplaceAllString(a.Body, "kube-api-access")), &obj) // send has encoded it
	kind, _ := obj["kind"].(string)
	if r.verb != "create" {
		dropControllersWork(obj)
	}
	leaves := map[string]string{}
	flatten(obj, "", leaves)
	// Only Holt runs controllers, and they write the status of the stored example.
	withStatus := r.verb == "status" || r.verb == "approval" || r.verb == "create" && !strings.HasSuffix(kind, "Review")
	generated := r.verb == "create" && (leaves["metadata.generateName"] != "" || uuid.MatchString(leaves["metadata.name"]))
	for path, value := range leaves {
		switch {
		case path == "metadata.resourceVersion", !withStatus && strings.HasPrefix(path, "status"),
			kind == "CertificateSigningRequest" && caller.MatchString(path):
			delete(leaves, path)
		case free.MatchString(path) && value != `"None"`, generated && path == "metadata.name":
			leaves[path] = "set"
		}
	}
	return leaves
}

// dropControllersWork removes what Holt's controllers add to a stored example outside its status.
func dropControllersWork(obj object) {
	unstructured.RemoveNestedField(obj, "metadata", "annotations", revisions.Annotation)
	unstructured.RemoveNestedField(obj, "metadata", "annotations", nodenet.EncryptionAnnotation)
	unstructured.RemoveNestedField(obj, "metadata", "annotations", "autoscaling.alpha.kubernetes.io/conditions")
	if obj["kind"] == "ServiceCIDR" {
		unstructured.RemoveNestedField(obj, "metadata", "finalizers")
	}
	if spec, _ := obj["spec"].(object); obj["kind"] == "Node" && spec["taints"] != nil {
		spec["taints"] = slices.DeleteFunc(spec["taints"].([]any), func(t any) bool { return strings.Contains(encode(t), "node.kubernetes.io/") })
	}
}

// flatten treats null, an empty list, an empty status and empty annotations as missing.
func flatten(v any, path string, into map[string]string) {
	obj, _ := v.(object)
	list, _ := v.([]any)
	for key, value := range obj {
		if simpleKey.MatchString(key) {
			flatten(value, strings.TrimPrefix(path+"."+key, "."), into)
		} else {
			flatten(value, path+"["+key+"]", into)
		}
	}
	for i, value := range list {
		flatten(value, fmt.Sprintf("%s[%d]", path, i), into)
	}
	if v != nil && list == nil && len(obj) == 0 && path != "status" && path != "metadata.annotations" {
		into[path] = encode(v)
	}
}

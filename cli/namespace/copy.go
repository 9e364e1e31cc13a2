package namespace

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kjson "k8s.io/apimachinery/pkg/util/json"
	kyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
)

// maxReleaseBytes bounds what one of Helm's release records expands to.
const maxReleaseBytes = 64 << 20

var (
	// namespaceFields are the fields, labels and annotations whose value is the name of a namespace.
	namespaceFields = []string{"namespace", corev1.LabelMetadataName, "meta.helm.sh/release-namespace"}
	// privateVolumes are the types of a pod's volumes that reach no storage outside its namespace.
	privateVolumes = []string{"name", "configMap", "secret", "projected", "downwardAPI", "emptyDir", "image", "persistentVolumeClaim", "ephemeral"}
	// sourceComment is the line with which Helm names an object's template.
	sourceComment = regexp.MustCompile(`(?m)^# Source: .*\n`)
)

// copier turns saved objects into those of a copy. Unless the restore is a copy, it leaves names as they are.
type copier struct {
	plan     *plan
	from, to string
	// projects has the IDs that the projects have in the copy.
	projects deploy.Projects
	replacer *strings.Replacer
}

func newCopier(p *plan) *copier {
	c := &copier{plan: p, from: p.options.Namespace, to: p.options.target(), projects: deploy.Projects{}}
	pairs := compose.ReferencesInCopy(c.from, c.to)
	original := deploy.ProjectsOf(p.source.saved.Objects)
	for oldID, newID := range original.IDsIn(c.to) {
		pairs = append(pairs, oldID, newID)
		c.projects[newID] = original[oldID]
	}
	c.replacer = strings.NewReplacer(pairs...)
	return c
}

// edit changes an object for the copy. It returns the reason if the object is left out.
func (c *copier) edit(u object) (omitted string) {
	switch {
	case isCustom(kindOf(u)) && !c.plan.options.CustomResources:
		return "its operator could act on the original's outside services"
	case is(u, siteKinds...):
		return "a copy shares no host name with the original"
	case is(u, apply.Secret) && isIssued(u):
		return "it has the certificate of the original's host"
	case is(u, apply.Service):
		c.editService(u)
	case is(u, apply.Secret):
		if err := c.editSecret(u); err != nil {
			return "Helm's record of the release cannot be read: " + err.Error()
		}
	case is(u, apply.ConfigMap) && u.GetLabels()["owner"] == "helm" && field[string](u.Object, "data.release") != "":
		record, err := c.editHelmRelease([]byte(field[string](u.Object, "data.release"))) // HELM_DRIVER=configmap
		if err != nil {
			return "Helm's record of the release cannot be read: " + err.Error()
		}
		field[map[string]any](u.Object, "data")["release"] = string(record)
	case is(u, apply.ConfigMap):
		if err := deploy.EditForCopy(u, func(released object) bool { return c.edit(released) == "" }); err != nil {
			return "the project's saved releases cannot be read: " + err.Error()
		}
	}
	if isCustom(kindOf(u)) {
		delete(u.Object, "status")
	}
	c.editPodSpec(u)
	for _, template := range mapsAt(u.Object, "spec.volumeClaimTemplates") {
		unstructured.RemoveNestedField(template, "spec", "volumeName")
	}
	name := u.GetName()
	c.rewrite("", u.Object)
	u.SetName(name)
	return ""
}

func (c *copier) editService(u object) {
	dropClusterIPs(u)
	dropNodePorts(u)
	spec := field[map[string]any](u.Object, "spec")
	delete(spec, "externalIPs")
	annotate(u, loadbalancer.AddressesAnnotation, "")
	if spec["type"] == string(corev1.ServiceTypeLoadBalancer) { // it would compete for the same ports of the nodes
		spec["type"] = string(corev1.ServiceTypeClusterIP)
		c.plan.notef("%s becomes a ClusterIP Service, because the original has its ports.", apply.Name(u))
		for _, name := range []string{"loadBalancerIP", "loadBalancerClass", "loadBalancerSourceRanges", "allocateLoadBalancerNodePorts"} {
			delete(spec, name)
		}
		annotate(u, corev1.AnnotationLoadBalancerSourceRangesKey, "")
	}
	if spec["type"] != string(corev1.ServiceTypeNodePort) {
		delete(spec, "externalTrafficPolicy")
	}
}

// editPodSpec takes away the ports and the storage that a workload would share with the original.
func (c *copier) editPodSpec(u object) {
	spec := apply.PodSpec(u)
	notef := func(format string, args ...any) {
		if !isControlledBy(u, apply.Deployment, apply.StatefulSet, apply.DaemonSet, apply.CronJob) {
			c.plan.notef("%s "+format, append([]any{apply.Name(u)}, args...)...)
		}
	}
	if field[bool](spec, "hostNetwork") {
		delete(spec, "hostNetwork")
		notef("does not use the node's network in the copy.")
	}
	for _, container := range slices.Concat(mapsAt(spec, "initContainers"), mapsAt(spec, "containers")) {
		for _, port := range mapsAt(container, "ports") {
			if port["hostPort"] != nil {
				notef("does not get the host port %v in the copy.", port["hostPort"])
			}
			delete(port, "hostPort")
			delete(port, "hostIP")
		}
	}
	for _, volume := range mapsAt(spec, "volumes") {
		for kind := range volume {
			if !slices.Contains(privateVolumes, kind) {
				delete(volume, kind)
				volume["emptyDir"] = map[string]any{}
				notef("gets an empty directory in place of its %s volume %s, which it would share with the original.", kind, volume["name"])
			}
		}
	}
}

func isHelmRelease(secret object) bool {
	return field[string](secret.Object, "type") == "helm.sh/release.v1"
}

// editSecret rewrites the names in a Secret's values, such as the URL of a database.
func (c *copier) editSecret(u object) error {
	data := field[map[string]any](u.Object, "data")
	for name, encoded := range data {
		text, _ := encoded.(string)
		value, err := base64.StdEncoding.DecodeString(text)
		switch {
		case err != nil: // the API has validated it
		case isHelmRelease(u) && name == "release":
			if value, err = c.editHelmRelease(value); err != nil {
				return err
			}
			data[name] = base64.StdEncoding.EncodeToString(value)
		case utf8.Valid(value):
			data[name] = base64.StdEncoding.EncodeToString([]byte(c.replacer.Replace(string(value))))
		}
	}
	return nil
}

// editHelmRelease moves a release record, which is JSON that has been compressed and then encoded as base64. Helm would otherwise upgrade
// or uninstall the objects of the original.
func (c *copier) editHelmRelease(record []byte) ([]byte, error) {
	reader, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(record)))
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(io.LimitReader(reader, maxReleaseBytes))
	if err != nil {
		return nil, err
	}
	var release map[string]any
	if err := kjson.Unmarshal(plain, &release); err != nil {
		return nil, err
	}
	for _, part := range append(mapsAt(release, "hooks"), release) {
		if manifest, exists := part["manifest"].(string); exists {
			if part["manifest"], err = c.confineManifest(manifest); err != nil {
				return nil, err
			}
		}
	}
	release["hooks"] = slices.DeleteFunc(field[[]any](release, "hooks"), func(hook any) bool {
		fields, _ := hook.(map[string]any)
		return fields["manifest"] == ""
	})
	c.rewrite("", release)
	var packed bytes.Buffer
	writer := gzip.NewWriter(&packed)
	if err := json.NewEncoder(writer).Encode(release); err != nil {
		return nil, err
	}
	_ = writer.Close() // writing to a buffer cannot fail
	return base64.StdEncoding.AppendEncode(nil, packed.Bytes()), nil
}

// confineManifest moves the objects of a release into the copy. It decodes them, because YAML has many ways to write a namespace, and
// Helm would delete from the original any object whose namespace is missed.
func (c *copier) confineManifest(manifest string) (string, error) {
	var confined strings.Builder
	documents := kyaml.NewYAMLReader(bufio.NewReader(strings.NewReader(manifest)))
	for {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return confined.String(), nil
		}
		if err != nil {
			return "", err
		}
		var content map[string]any
		if err := kyaml.Unmarshal(document, &content); err != nil {
			return "", err
		}
		for _, inside := range c.objectsInside(content) {
			// With the same changes as the copy itself, no rollback brings back the original's hosts, ports or storage.
			if omitted := c.edit(&unstructured.Unstructured{Object: inside}); omitted != "" {
				continue
			}
			encoded, err := yaml.Marshal(inside)
			if err != nil {
				return "", err
			}
			confined.WriteString("---\n" + sourceComment.FindString(string(document)) + string(encoded))
		}
	}
}

// objectsInside returns an object or the items of a List, except those outside the original's namespace, such as a ClusterRole. These
// stay the original's, and uninstalling the copy would delete them.
func (c *copier) objectsInside(content map[string]any) (inside []map[string]any) {
	u := &unstructured.Unstructured{Object: content}
	if u.IsList() {
		for _, item := range mapsAt(content, "items") {
			inside = append(inside, c.objectsInside(item)...)
		}
		return inside
	}
	_, isNamespaced := c.plan.survey.resources[u.GroupVersionKind()]
	if isNamespaced && cmp.Or(u.GetNamespace(), c.from) == c.from {
		inside = append(inside, content)
	}
	return inside
}

// rewrite replaces the references to the original in decoded JSON. It changes maps and lists in place.
func (c *copier) rewrite(name string, value any) any {
	switch value := value.(type) {
	case string:
		return c.rewriteField(name, value)
	case map[string]any:
		for name, part := range value {
			value[name] = c.rewrite(name, part)
		}
	case []any:
		for i, part := range value {
			value[i] = c.rewrite(name, part)
		}
	}
	return value
}

func (c *copier) rewriteField(name, value string) string {
	if value == c.from && slices.Contains(namespaceFields, name) {
		return c.to
	}
	return c.replacer.Replace(value)
}

package compose

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// This file is about the workloads of v0.4.0, which lack ValuesInSecretsAnnotation. They have the values of variables in their commands
// and annotations, and mounted files in ConfigMaps. Nothing says which words came from variables, so only those that the present
// files have in the same place count as public.

// StoredData returns the data of a Secret or a ConfigMap that a deploy of the project has created, or nil if there is no such object.
type StoredData func(kind, name string) map[string][]byte

// present returns the workload that the files have under a name. It is empty if they have none.
func (p *Project) present(name string) *workload {
	for _, w := range p.workloads {
		if w.name == name {
			return w
		}
	}
	return &workload{}
}

func (w *workload) publicWords() publicWords {
	public := publicWords{}
	for i := range w.template.Spec.Containers {
		for _, word := range wordsOf(&w.template.Spec.Containers[i]) {
			if word.index == len(public[word.place]) { // both probes have the same command
				public[word.place] = append(public[word.place], word.value())
			}
		}
	}
	return public
}

// publicAnnotations returns old annotations with the present values of the labels among them. It leaves out the other labels.
func publicAnnotations(old, present map[string]string) map[string]string {
	public := map[string]string{}
	for name, value := range old {
		if composepod.IsOwnAnnotation(name) {
			public[name] = value
		} else if presentValue, ok := present[name]; ok {
			public[name] = presentValue
		}
	}
	return public
}

// MayShowValues reports whether a pod template that v0.4.0 has made for a workload shows more than the present files would.
func (p *Project) MayShowValues(name string, old *corev1.PodTemplateSpec) bool {
	present := p.present(name)
	public := present.publicWords()
	isPrivate := func(w word) bool { return !public.has(w) }
	hasPrivateWord := func(c corev1.Container) bool { return slices.ContainsFunc(wordsOf(&c), isPrivate) }
	isCopy := func(v corev1.Volume) bool { return v.ConfigMap != nil && !present.mountsConfigMap(v.ConfigMap.Name) }
	hasPrivateLabel := !maps.Equal(old.Annotations, publicAnnotations(old.Annotations, present.template.Annotations))
	return hasPrivateLabel || slices.ContainsFunc(old.Spec.Containers, hasPrivateWord) || slices.ContainsFunc(old.Spec.Volumes, isCopy)
}

func (w *workload) mountsConfigMap(name string) bool {
	return slices.ContainsFunc(w.template.Spec.Volumes, func(v corev1.Volume) bool { return v.ConfigMap != nil && v.ConfigMap.Name == name })
}

// PublicAnnotations returns what may stay of the annotations that v0.4.0 has given a workload.
func (p *Project) PublicAnnotations(name string, old map[string]string) map[string]string {
	return publicAnnotations(old, p.present(name).annotations)
}

// MoveValuesToSecrets changes a pod template that v0.4.0 has made for a workload, and returns the Secrets that it then needs. Its pods
// run as before. If the files have not changed since, the result equals that of Stages, so going from one to the other restarts nothing.
func (p *Project) MoveValuesToSecrets(name string, template *corev1.PodTemplateSpec, read StoredData) ([]*unstructured.Unstructured, error) {
	var secrets []*corev1.Secret
	addSecret := func(prefix string, data map[string][]byte) string {
		secret := &corev1.Secret{Immutable: new(true), Data: data}
		named(secret, "v1", "Secret", p.secretName(prefix, data))
		secrets = append(secrets, secret)
		return secret.Name
	}
	present := p.present(name)
	template.Annotations = publicAnnotations(template.Annotations, present.template.Annotations)
	if composepod.KeepsFiles(present.template.Annotations) {
		metav1.SetMetaDataAnnotation(&template.ObjectMeta, composepod.KeepFilesAnnotation, "true")
	}
	moveFiles(template.Spec.Volumes, read, addSecret)
	variables := takeVariables(&template.Spec.Containers[0], read)
	useSecret(template, variables, present.publicWords(), func(data map[string][]byte) string { return addSecret(join(name, "env"), data) })

	var manifests []*unstructured.Unstructured
	for _, secret := range secrets {
		u, err := p.manifest(secret)
		if err != nil {
			return nil, err
		}
		manifests = append(manifests, u)
	}
	return manifests, nil
}

// moveFiles replaces the volumes of ConfigMaps by those of Secrets. It leaves an external or deleted ConfigMap alone.
func moveFiles(volumes []corev1.Volume, read StoredData, addSecret func(prefix string, data map[string][]byte) string) {
	for i, v := range volumes {
		if v.ConfigMap == nil {
			continue
		}
		if data := read("ConfigMap", v.ConfigMap.Name); data != nil {
			prefix := strings.TrimSuffix(v.ConfigMap.Name, "-"+hash(nil, data))
			volumes[i].VolumeSource = secretVolume(addSecret(prefix, data), v.ConfigMap.Items)
		}
	}
}

// takeVariables removes a container's variables, and returns their values. One whose Secret has been deleted stays, so that a
// rollback reports the missing Secret.
func takeVariables(c *corev1.Container, read StoredData) map[string]string {
	variables := map[string]string{}
	var unresolved []corev1.EnvVar
	for _, e := range c.Env {
		if e.ValueFrom == nil {
			variables[e.Name] = unescape(e.Value)
			continue
		}
		source := valueOf(e.ValueFrom.SecretKeyRef)
		if value, ok := read("Secret", source.Name)[source.Key]; ok {
			variables[e.Name] = string(value)
		} else {
			unresolved = append(unresolved, e)
		}
	}
	c.Env = unresolved
	return variables
}

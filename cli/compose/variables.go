package compose

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

const (
	// secretsDir is where a service's secrets are mounted by default.
	secretsDir = "/run/secrets/"
	// SecretTargetsAnnotation of a workload lists the secrets that are mounted elsewhere, one path on each line.
	SecretTargetsAnnotation = "holt.dev/secret-targets"
)

func (s *service) noteIfSecret(use fileUse) {
	if use.section == "secrets" && !strings.HasPrefix(use.Target, secretsDir) {
		s.w.annotations[SecretTargetsAnnotation] += use.Target + "\n"
	}
}

// Variables is a version of a workload, seen as the holder of variables. These are its environment, the words of its commands that
// come from variables, and its secrets.
type Variables struct {
	Workload string
	Template *corev1.PodTemplateSpec
	// SecretTargets is the value of SecretTargetsAnnotation.
	SecretTargets string
}

// Difference says how the variables of a saved version differ from the present ones.
type Difference struct {
	// Changed names the variables that have another value now, or are new. Removed names those that only the saved version has.
	Changed, Removed []string
	// InOtherCommand means that the saved version has values in a command that has changed since. Nothing says which present values
	// belong there, so they stay as they were saved.
	InOtherCommand bool
	// NewHosts maps each word that may be a host name, and that a variable's value has gained, to one such variable.
	NewHosts map[string]string
}

// hostLabel matches a word that may be one label of a host name.
var hostLabel = regexp.MustCompile(`[\w-]+`)

func (d *Difference) noteNewHosts(variable, saved, present string) {
	savedWords := sets.New(hostLabel.FindAllString(saved, -1)...)
	for _, word := range hostLabel.FindAllString(present, -1) {
		if !savedWords.Has(word) {
			d.NewHosts[word] = variable
		}
	}
}

// KeepVariables gives the template of saved the values of present, and returns the Secrets that it then needs. The project needs
// only its Namespace, Origin and Key.
func (p *Project) KeepVariables(saved, present Variables, read StoredData) (d Difference, secrets []*unstructured.Unstructured, err error) {
	d.Changed = keepSecretFiles(saved, present)
	d.NewHosts = map[string]string{}
	container := saved.Template.Spec.Containers[0].DeepCopy()
	presentContainer := present.Template.Spec.Containers[0].DeepCopy()
	values := takeVariables(container, read)
	presentValues := takeVariables(presentContainer, read)
	merged := maps.Clone(values)
	for _, name := range sorted(presentValues) {
		value, existed := values[name]
		isArgument := strings.HasPrefix(name, composepod.ArgumentPrefix)
		switch {
		case existed && value == presentValues[name]:
		case !isArgument:
			merged[name] = presentValues[name]
			d.Changed = append(d.Changed, name)
			if existed { // the saved version does not read the others
				d.noteNewHosts(name, value, presentValues[name])
			}
		case slices.Equal(commandWith(container, name), commandWith(presentContainer, name)):
			merged[name] = presentValues[name]
			d.Changed = append(d.Changed, "the values in its commands")
		}
	}
	presentTexts := sets.New(slices.Collect(maps.Values(presentValues))...)
	for _, name := range sorted(merged) {
		_, remains := presentValues[name]
		if strings.HasPrefix(name, composepod.ArgumentPrefix) {
			d.InOtherCommand = d.InOtherCommand || !presentTexts.Has(merged[name])
		} else if !remains {
			d.Removed = append(d.Removed, name)
		}
	}
	d.Changed = sets.List(sets.New(d.Changed...))
	if maps.Equal(merged, values) {
		return d, nil, nil
	}

	container.Env = slices.DeleteFunc(container.Env, func(e corev1.EnvVar) bool { return slices.Contains(d.Changed, e.Name) })
	secret := &corev1.Secret{Immutable: new(true)}
	setVariables(container, merged, func(data map[string][]byte) string {
		secret.Data = data
		return named(secret, "v1", "Secret", p.secretName(join(saved.Workload, "env"), data)).GetName()
	})
	saved.Template.Spec.Containers[0] = *container
	manifest, err := p.manifest(secret)
	return d, []*unstructured.Unstructured{manifest}, err
}

// commandWith returns the words of the command that refers to a variable.
func commandWith(c *corev1.Container, variable string) (command []string) {
	words := wordsOf(c)
	at := slices.IndexFunc(words, func(w word) bool { return *w.field == composepod.Reference(variable) })
	for _, w := range words {
		if at >= 0 && w.place == words[at].place && w.index == len(command) { // both probes have the same command
			command = append(command, *w.field)
		}
	}
	return command
}

// keepSecretFiles has saved mount the present content of each secret, and returns the paths of those that differ.
func keepSecretFiles(saved, present Variables) (changed []string) {
	targets := strings.Split(cmp.Or(present.SecretTargets, saved.SecretTargets), "\n")
	for _, m := range saved.Template.Spec.Containers[0].VolumeMounts {
		if !strings.HasPrefix(m.MountPath, secretsDir) && !slices.Contains(targets, m.MountPath) {
			continue
		}
		old := secretAt(saved.Template, m.MountPath)
		current := secretAt(present.Template, m.MountPath)
		if old != nil && current != nil && old.SecretName != current.SecretName {
			*old = *current
			changed = append(changed, m.MountPath)
		}
	}
	return changed
}

func secretAt(template *corev1.PodTemplateSpec, target string) *corev1.SecretVolumeSource {
	for _, m := range template.Spec.Containers[0].VolumeMounts {
		for _, v := range template.Spec.Volumes {
			if m.MountPath == target && v.Name == m.Name {
				return v.Secret
			}
		}
	}
	return nil
}

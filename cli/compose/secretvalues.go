package compose

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// place is a field of a container in which words can come from a Secret. It is a part of their variables' names.
type place string

const (
	inCommand    place = "COMMAND"
	inArgs       place = "ARGS"
	inWorkingDir place = "WORKING_DIR"
	inHealth     place = "HEALTH"
	inPostStart  place = "POST_START"
	inPreStop    place = "PRE_STOP"
)

func (p place) isHook() bool { return p == inPostStart || p == inPreStop }

// word is one word of a container's commands.
type word struct {
	place place
	index int
	field *string // in the container
}

// value returns the word as the program gets it. Hooks are not escaped, because Kubernetes expands no variables in them.
func (w word) value() string {
	if w.place.isHook() {
		return *w.field
	}
	return unescape(*w.field)
}

// unescape undoes literal.
func unescape(text string) string { return strings.ReplaceAll(text, "$$", "$") }

// wordsOf returns the words of all commands of a container, and its working directory.
func wordsOf(c *corev1.Container) (words []word) {
	add := func(p place, command []string) {
		for i := range command {
			words = append(words, word{p, i, &command[i]})
		}
	}
	add(inCommand, c.Command)
	add(inArgs, c.Args)
	add(inHealth, valueOf(valueOf(c.ReadinessProbe).Exec).Command)
	add(inHealth, valueOf(valueOf(c.StartupProbe).Exec).Command)
	add(inPostStart, valueOf(valueOf(valueOf(c.Lifecycle).PostStart).Exec).Command)
	add(inPreStop, valueOf(valueOf(valueOf(c.Lifecycle).PreStop).Exec).Command)
	if c.WorkingDir != "" {
		words = append(words, word{inWorkingDir, 0, &c.WorkingDir})
	}
	return words
}

// publicWords has the words that may stay in a workload, each at its position.
type publicWords map[place][]string

func (public publicWords) has(w word) bool {
	known := public[w.place]
	// The agent would mistake a typed word that looks like a reference for one.
	return w.index < len(known) && known[w.index] == w.value() && !composepod.IsReference(w.value())
}

// useSecret has the container get its variables, and all words that are not public, from one Secret. It calls addSecret with
// the Secret's data, unless there is none.
//
// A word is always replaced as a whole, after compose-go has split the command. Its value is never parsed again, so it may contain
// anything.
func useSecret(template *corev1.PodTemplateSpec, variables map[string]string, public publicWords, addSecret func(map[string][]byte) string) {
	c := &template.Spec.Containers[0]
	for _, w := range wordsOf(c) {
		if public.has(w) {
			continue
		}
		name := fmt.Sprintf("%s%s_%d", composepod.ArgumentPrefix, w.place, w.index)
		variables[name] = w.value()
		*w.field = composepod.Reference(name)
		if w.place == inHealth || w.place.isHook() {
			metav1.SetMetaDataAnnotation(&template.ObjectMeta, composepod.SecretArgumentsAnnotation, "true")
		}
	}
	setVariables(c, variables, addSecret)
}

// setVariables has a container get the variables from one Secret, whose name addSecret returns.
func setVariables(c *corev1.Container, variables map[string]string, addSecret func(map[string][]byte) string) {
	if len(variables) == 0 {
		return
	}
	data := map[string][]byte{}
	for name, value := range variables {
		data[dataKey(name)] = []byte(value)
	}
	secret := corev1.LocalObjectReference{Name: addSecret(data)}
	for _, name := range sorted(variables) {
		source := &corev1.SecretKeySelector{LocalObjectReference: secret, Key: dataKey(name)}
		c.Env = append(c.Env, corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{SecretKeyRef: source}})
	}
}

// secretValues must run after the steps that set the container's commands, or their words would stay in the workload.
func (s *service) secretValues() {
	useSecret(&s.w.template, s.env, s.typed, func(data map[string][]byte) string {
		return s.t.addSecret(s.at("environment"), join(s.w.name, "env"), data)
	})
}

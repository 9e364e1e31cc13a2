package pods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/probe"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// secretWords has the words of a Compose service's commands that come from a Secret, by the references that stand for them.
type secretWords map[string]string

func isArgumentVariable(e corev1.EnvVar) bool {
	return strings.HasPrefix(e.Name, composepod.ArgumentPrefix)
}

// conceal replaces the values of some words by their references, because everyone who may view the pod can read its errors.
func (w secretWords) conceal(err error, words ...string) error {
	if err == nil {
		return nil
	}
	var replacements []string
	for reference, value := range w {
		if value != "" && slices.Contains(words, value) {
			replacements = append(replacements, strconv.Quote(value), strconv.Quote(reference), value, reference)
		}
	}
	if replacements == nil {
		return err
	}
	return errors.New(strings.NewReplacer(replacements...).Replace(err.Error()))
}

// secretArguments remembers the secretWords of a pod's containers, so that their probes and hooks work without the servers, and
// after the Secret has been deleted. It is safe for concurrent use.
type secretArguments struct {
	mu          sync.Mutex
	byContainer map[string]secretWords // guarded by mu
}

func (a *secretArguments) remember(c *corev1.Container, env *oci.Variables) {
	words := secretWords{}
	for _, e := range c.Env {
		if value, isSet := env.Lookup(e.Name); isSet && isArgumentVariable(e) {
			words[composepod.Reference(e.Name)] = value
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byContainer == nil {
		a.byContainer = map[string]secretWords{}
	}
	a.byContainer[c.Name] = words
}

// of returns nil for a container that an earlier run of the agent has started.
func (a *secretArguments) of(c *corev1.Container) secretWords {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byContainer[c.Name]
}

// withSecretArguments makes the probes and hooks of a Compose service get their secretWords. Other pods behave as in Kubernetes.
func (box *sandbox) withSecretArguments(at probe.Target) probe.Target {
	pod, _ := box.state.desired()
	if pod == nil || !composepod.HasSecretArguments(pod.Annotations) {
		return at
	}
	at.Runner = secretRunner{Runner: at.Runner, arguments: &box.arguments, source: box.m.parts.Sources, pod: pod, container: at.Container}
	// A probe would replace the references with empty strings if it knew their variables.
	at.Container = at.Container.DeepCopy()
	at.Container.Env = slices.DeleteFunc(at.Container.Env, isArgumentVariable)
	return at
}

// secretRunner fills in the secretWords at the last moment, so that messages about the command show only the references.
type secretRunner struct {
	probe.Runner
	arguments *secretArguments
	source    oci.Source
	pod       *corev1.Pod
	container *corev1.Container
}

// Run implements probe.Runner.
func (r secretRunner) Run(ctx context.Context, args []string, limit int, started func()) (int, string, error) {
	words, err := r.words(ctx)
	if err != nil {
		return 0, "", err
	}
	filled := slices.Clone(args)
	for i, word := range args {
		if value, isSecret := words[word]; isSecret {
			filled[i] = value
		}
	}
	code, output, err := r.Runner.Run(ctx, filled, limit, started)
	return code, output, words.conceal(err, filled[0])
}

// words reads the Secret again if the agent has restarted since the container started.
func (r secretRunner) words(ctx context.Context) (secretWords, error) {
	if words := r.arguments.of(r.container); words != nil {
		return words, nil
	}
	c := &corev1.Container{Name: r.container.Name}
	for _, e := range r.container.Env {
		if isArgumentVariable(e) {
			c.Env = append(c.Env, e)
		}
	}
	env, err := oci.Env(ctx, r.pod, c, oci.Surroundings{}, r.source)
	if err != nil {
		return nil, fmt.Errorf("read the command's arguments: %w", err)
	}
	r.arguments.remember(c, env)
	return r.arguments.of(c), nil
}

package compose

import (
	"cmp"
	"maps"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"
)

func (s *service) process() {
	c := s.container
	c.Command = Literals(s.Entrypoint)
	c.Args = Literals(s.Command)
	c.WorkingDir = literal(s.WorkingDir)
	s.typed[inCommand] = s.at("entrypoint").typedWords(shellWords)
	s.typed[inArgs] = s.at("command").typedWords(shellWords)
	s.typed[inWorkingDir] = s.at("working_dir").typedWords(func(dir string) []string { return []string{dir} })
	c.Stdin = s.StdinOpen
	c.TTY = s.Tty
	cleared := s.clearsEntrypoint()
	switch {
	case cleared && len(s.Command) == 0:
		s.at("entrypoint").reject("an empty entrypoint leaves no program to run: add a command")
	case cleared:
		c.Command = c.Args
		c.Args = nil
		s.typed[inCommand] = s.typed[inArgs]
	case s.Command != nil && len(s.Command) == 0 && s.Entrypoint == nil:
		s.at("command").note("an empty command leaves the image's CMD in force: set entrypoint to remove it")
	}
	s.remember(s.at("entrypoint"), s.Entrypoint...)
	s.remember(s.at("command"), s.Command...)
}

func (s *service) clearsEntrypoint() bool {
	return s.Entrypoint != nil && strings.Join(s.Entrypoint, "") == ""
}

// literal escapes text so that Kubernetes does not expand $(NAME) or $$ in it.
func literal(text string) string {
	if strings.Contains(text, "$(") || strings.Contains(text, "$$") {
		return strings.ReplaceAll(text, "$", "$$")
	}
	return text
}

// Literals escapes texts so that Kubernetes does not expand $(NAME) or $$ in them.
func Literals(texts []string) (out []string) {
	for _, text := range texts {
		out = append(out, literal(text))
	}
	return out
}

func (s *service) resources() {
	limits := valueOf(s.Deploy.Resources.Limits)
	requests := valueOf(s.Deploy.Resources.Reservations)
	const defaultPeriod = 100_000 // microseconds
	cpus := cmp.Or(s.CPUS, float32(limits.NanoCPUs), float32(s.CPUQuota)/float32(cmp.Or(s.CPUPeriod, defaultPeriod)))
	r := &s.container.Resources
	r.Limits = quantities(cpus, cmp.Or(s.MemLimit, limits.MemoryBytes))
	r.Requests = quantities(float32(requests.NanoCPUs), cmp.Or(s.MemReservation, requests.MemoryBytes))
	for name, limit := range r.Limits {
		request := r.Requests[name]
		r.Requests[name] = request // without a request of 0, Kubernetes reserves the whole limit
		if request.Cmp(limit) > 0 {
			s.at("deploy", "resources").reject("the %s reservation exceeds the limit: lower the reservation", name)
		}
	}
	s.processLimits()
}

func quantities(cpus float32, memory types.UnitBytes) corev1.ResourceList {
	list := corev1.ResourceList{}
	if cpus > 0 {
		list[corev1.ResourceCPU] = *resource.NewMilliQuantity(max(1, int64(math.Round(float64(cpus)*1000))), resource.DecimalSI)
	}
	if memory > 0 {
		list[corev1.ResourceMemory] = *resource.NewQuantity(int64(memory), resource.BinarySI)
	}
	return list
}

// annotations keeps Docker's labels as annotations, because their values are free text.
func (s *service) annotations() {
	s.w.template.Annotations = s.fileLabels()
	maps.Copy(s.w.template.Annotations, typedAnnotations(s.at("labels"), s.Labels))
	maps.Copy(s.w.template.Annotations, typedAnnotations(s.at("annotations"), s.Annotations))
	s.w.annotations = typedAnnotations(s.at("deploy", "labels"), s.Deploy.Labels)
	if s.clearsEntrypoint() {
		s.w.annotations[NoEntrypointAnnotation] = "true"
	}
}

// fileLabels returns the annotations for the labels of label_file that the key labels does not override.
func (s *service) fileLabels() map[string]string {
	labels := types.Mapping{}
	typed := map[string]string{}
	for _, file := range s.LabelFiles {
		text := s.t.readVariables(s.at("label_file").item(filepath.Base(file)).find().position, types.EnvFile{Path: file, Required: true}, labels)
		inFile, _ := dotenv.UnmarshalWithLookup(text, unknownVariable) // readVariables has reported any error
		maps.Copy(typed, inFile)
	}
	for name := range s.Labels {
		delete(labels, name)
	}
	return validAnnotations(s.at("label_file"), labels, func(name, value string) bool { return typed[name] == value })
}

func typedAnnotations(at key, labels map[string]string) map[string]string {
	return validAnnotations(at, labels, func(name, value string) bool {
		return value == "" || at.at(name).isNumberOrBoolean() || at.at(name).isTyped(name, value)
	})
}

// validAnnotations leaves out the labels that use variables, because an annotation cannot refer to a Secret.
func validAnnotations(at key, labels map[string]string, isTyped func(name, value string) bool) map[string]string {
	const reason = "everyone who may view a workload can read its annotations"
	valid := map[string]string{}
	for name, value := range labels {
		if tool, _, _ := strings.Cut(name, "."); slices.Contains([]string{"traefik", "caddy", "kompose"}, tool) {
			at.note("%s labels have no effect: use %s to publish a website", tool, extension)
		}
		switch {
		case len(validation.IsQualifiedName(strings.ToLower(name))) > 0:
			at.item(name).note("ignored: %.80q is not a valid annotation name", name)
		case isTyped(name, value):
			valid[name] = value
		case strings.Contains(name, "holt.dev/"): // leaving it out would change what Holt does
			at.item(name).reject("%s cannot use a variable, because %s: write the value into the file, or for a password "+
				"in a command, put it under environment and write $$NAME", name, reason)
		default:
			at.item(name).noteAbout(informative, name, "labels that use variables are left out, because "+reason+": %s")
		}
	}
	return valid
}

// unlessZero returns a pointer to value, or nil for the zero value. That keeps empty structures out of the manifests.
func unlessZero[T any](value T) *T {
	if reflect.ValueOf(value).IsZero() {
		return nil
	}
	return &value
}

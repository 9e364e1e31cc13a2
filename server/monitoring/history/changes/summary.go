package changes

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

const (
	maxPhrases = 3
	maxValue   = 48
)

func creationSummary(v fsm.Value) string {
	var containers []corev1.Container
	switch v := v.(type) {
	case *corev1.Node:
		return "joined"
	case *corev1.Secret:
		return createdWith("key", slices.Sorted(maps.Keys(v.Data)))
	case *corev1.Pod:
		containers = v.Spec.Containers
	case *appsv1.Deployment:
		containers = v.Spec.Template.Spec.Containers
	case *appsv1.StatefulSet:
		containers = v.Spec.Template.Spec.Containers
	case *appsv1.DaemonSet:
		containers = v.Spec.Template.Spec.Containers
	}
	var images []string
	for i := range containers {
		images = append(images, shortImage(containers[i].Image))
	}
	return createdWith("image", images)
}

func createdWith(noun string, names []string) string {
	if len(names) == 0 {
		return "created"
	}
	if len(names) > 1 {
		noun += "s"
	}
	return "created with " + noun + " " + listed(names, len(names))
}

func listed(phrases []string, total int) string {
	if total > maxPhrases {
		return fmt.Sprintf("%s and %d more", strings.Join(phrases[:maxPhrases], ", "), total-maxPhrases)
	}
	return strings.Join(phrases, ", ")
}

// summarize classifies an edit and describes its most important fields, with images first and metadata last.
func summarize(key fsm.Key, fields []holtapi.ChangedField) (holtapi.ChangeType, string) {
	containers, rest := describeContainers(fields)
	references, rest := describeReferences(rest)
	references = append(containers, references...)
	var images, others, metadata []holtapi.ChangedField
	for _, f := range rest {
		switch {
		case strings.HasSuffix(f.Path, "].name") && strings.Contains(f.Path, ".env["): // the value's field says it
		case strings.HasSuffix(f.Path, "].image"):
			images = append(images, f)
		case strings.Contains(f.Path, "metadata."):
			metadata = append(metadata, f)
		default:
			others = append(others, f)
		}
	}
	others = append(others, metadata...)
	if len(images)+len(references)+len(others) == 0 {
		others = fields
	}

	phrases := slices.Concat(firstPhrases(images), references, firstPhrases(others))
	return editType(key, fields), listed(phrases, len(images)+len(references)+len(others))
}

// containerName matches the path of a container's name, which changes only if the container is added or removed.
var containerName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(.*ontainers\[([^\]]+)\]\.)name$`) })

// describeContainers returns one phrase for each added or removed container, and the fields of all other containers.
func describeContainers(fields []holtapi.ChangedField) (phrases []string, rest []holtapi.ChangedField) {
	rest = slices.Clone(fields)
	for _, f := range fields {
		if !strings.HasSuffix(f.Path, "].name") {
			continue
		}
		match := containerName().FindStringSubmatch(f.Path)
		if match == nil {
			continue
		}
		verb := " added"
		if f.To == nil {
			verb = " removed"
		}
		noun := "container "
		if strings.Contains(match[1], "initContainers[") {
			noun = "init container "
		}
		phrases = append(phrases, noun+clip(match[2], maxValue)+verb)
		rest = slices.DeleteFunc(rest, func(other holtapi.ChangedField) bool { return strings.HasPrefix(other.Path, match[1]) })
	}
	return phrases, rest
}

// octal returns a file mode as people write it.
func octal(decimal string) string {
	if mode, err := strconv.ParseUint(decimal, 10, 32); err == nil {
		return fmt.Sprintf("%04o", mode)
	}
	return decimal
}

func editType(key fsm.Key, fields []holtapi.ChangedField) holtapi.ChangeType {
	t := holtapi.ChangeEdited
	for _, f := range fields {
		if strings.HasPrefix(f.Path, "spec.template.") && apps.ID(key) != "" {
			return holtapi.ChangeRollout
		}
		if f.Path == "spec.replicas" {
			t = holtapi.ChangeScaled
		}
	}
	return t
}

// firstPhrases describes as many of the fields as a summary can show.
func firstPhrases(fields []holtapi.ChangedField) (phrases []string) {
	for _, f := range fields[:min(len(fields), maxPhrases)] {
		phrases = append(phrases, phrase(f))
	}
	return phrases
}

// switches has the words for turning a field on and off.
var switches = map[string][2]string{
	"spec.unschedulable": {"cordoned", "uncordoned"}, "spec.paused": {"paused", "resumed"}, "spec.suspend": {"suspended", "resumed"},
}

func phrase(f holtapi.ChangedField) string {
	if words, ok := switches[f.Path]; ok {
		if f.To == true {
			return words[0]
		}
		return words[1]
	}
	name := fieldName(f.Path)
	from := holtapi.PlainValue(f.From)
	to := holtapi.PlainValue(f.To)
	if name == "image" && shortImage(from) != shortImage(to) {
		from = shortImage(from)
		to = shortImage(to)
	}
	if strings.HasSuffix(f.Path, ".defaultMode") {
		from = octal(from)
		to = octal(to)
	}
	shown := to != holtapi.HiddenValue && max(len(from), len(to)) <= maxValue && to != "" && from != "" && !strings.ContainsAny(from+to, "\n{")
	switch {
	case f.To == nil:
		return name + " removed"
	case name == "annotation kubectl.kubernetes.io/restartedAt" && from < to: // an undo brings an earlier time back
		return "restarted"
	case f.From == nil && shown:
		return name + " set to " + to
	case f.From == nil:
		return name + " added"
	case shown:
		return name + " " + from + " → " + to
	}
	return name + " changed"
}

func shortImage(image string) string {
	return clip(image[strings.LastIndexByte(image, '/')+1:], maxValue)
}

type renaming struct {
	path *regexp.Regexp
	name string
}

var renamings = sync.OnceValue(func() []renaming {
	const key = `(?:\.|\[")([^"]+)(?:"\])?$`
	return []renaming{
		{regexp.MustCompile(`\.resources\.(limit|request)s` + key), "$2 $1"},
		{regexp.MustCompile(`metadata\.(label|annotation)s` + key), "$1 $2"},
		{regexp.MustCompile(`^(?:data|binaryData)` + key), "key $1"},
		{regexp.MustCompile(`\.env\[(.+?)\]`), "env $1"},
		{regexp.MustCompile(`ontainers\[.+?\]\.(.+)`), "$1"},
		{regexp.MustCompile(`^spec\.(?:jobTemplate\.spec\.)?(?:template\.spec\.)?(.+)`), "$1"},
	}
})

// fieldName shortens a path to the words that people use.
func fieldName(path string) string {
	path = clip(path, maxText)
	for _, r := range renamings() {
		if match := r.path.FindStringSubmatchIndex(path); match != nil {
			return string(r.path.ExpandString(nil, r.name, path, match))
		}
	}
	return path
}

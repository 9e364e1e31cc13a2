package composepod

import (
	"regexp"
	"strings"
	"sync"
)

const (
	// ArgumentPrefix begins the names of the variables that bring a word of a command from a Secret. The command has $(NAME) in the
	// place of that word.
	ArgumentPrefix = "HOLT_ARG_"
	// SecretArgumentsAnnotation marks a pod whose exec probes or hooks have such words. Kubernetes would not fill them in.
	SecretArgumentsAnnotation = "holt.dev/secret-arguments"
	// SupportAnnotation of a Node has the version of an agent that obeys SecretArgumentsAnnotation. See nodesupport.Lacks.
	SupportAnnotation = "holt.dev/secret-arguments-support"
)

// HasSecretArguments reports whether the annotations have SecretArgumentsAnnotation.
func HasSecretArguments(annotations map[string]string) bool {
	return annotations[SecretArgumentsAnnotation] == "true"
}

// Reference returns the word that stands for a variable's value.
func Reference(variable string) string { return "$(" + variable + ")" }

// IsReference reports whether a word stands for a variable whose name has ArgumentPrefix.
func IsReference(word string) bool { return strings.HasPrefix(word, "$("+ArgumentPrefix) }

// IsOwnAnnotation reports whether Holt or kubectl sets an annotation, as opposed to a label in a Compose file.
func IsOwnAnnotation(name string) bool {
	return strings.HasPrefix(name, "holt.dev/") || strings.HasPrefix(name, "kubectl.kubernetes.io/")
}

var commandField = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\.(command|args|workingDir)$`) })

// MayHoldVariable reports whether a workload that v0.4.0 has translated may have the value of a variable in a field. The path is
// that of a holtapi.ChangedField.
func MayHoldVariable(path string) bool {
	if _, name, isAnnotation := strings.Cut(path, "metadata.annotations"); isAnnotation {
		return !IsOwnAnnotation(strings.TrimLeft(name, `.["`))
	}
	return commandField().MatchString(path)
}

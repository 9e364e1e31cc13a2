package engine

import (
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
)

var (
	commentLine  = regexp.MustCompile(`(?m)^[ \t]*#.*\n`)
	continuation = regexp.MustCompile(`\\[ \t]*\r?\n`)
	// fromOption matches the --from of COPY, and the from= in a --mount of RUN.
	fromOption = regexp.MustCompile(`^--(?:mount=(?:.*,)?)?from=([^,]+)`)
)

// ImageUse is a place where a Dockerfile builds on an image, or copies from one.
type ImageUse struct {
	// Text is the word in the Dockerfile, and Name is the same word with its variables replaced.
	Text, Name string
	// IsAlsoStage is set if a later stage has the same name, as in FROM base AS base. A named context would replace that stage.
	IsAlsoStage bool
}

// ImagesUsed returns the images that a Dockerfile uses with the given build arguments. It does not validate the Dockerfile,
// which is left to the builder.
func ImagesUsed(dockerfile string, args map[string]string) []ImageUse {
	scan := imageScan{args: args, variables: map[string]string{}}
	for line := range strings.Lines(joinLines(dockerfile)) {
		words := strings.Fields(line)
		if len(words) > 1 {
			scan.instruction(strings.ToUpper(words[0]), words[1:])
		}
	}
	for i, use := range scan.uses {
		scan.uses[i].IsAlsoStage = scan.isStage(use.Name)
	}
	return scan.uses
}

// joinLines returns a Dockerfile with one line for each instruction, and without comments.
func joinLines(dockerfile string) string {
	text := strings.TrimPrefix(dockerfile, "\ufeff")
	text = commentLine.ReplaceAllString(text, "")
	return continuation.ReplaceAllString(text, "")
}

// imageScan collects the images and the stages of a Dockerfile.
type imageScan struct {
	args map[string]string
	// variables are the ARGs before the first FROM. Later ones do not apply to a FROM.
	variables map[string]string
	uses      []ImageUse
	stages    []string
}

func (s *imageScan) instruction(name string, words []string) {
	options := 0
	for options < len(words) && strings.HasPrefix(words[options], "--") {
		options++
	}
	operands := words[options:]
	switch {
	case name == "ARG" && len(s.uses) == 0:
		for _, word := range operands {
			s.declare(word)
		}
	case name == "FROM" && len(operands) > 0:
		s.use(operands[0])
		if len(operands) == 3 { // FROM IMAGE AS STAGE
			s.stages = append(s.stages, strings.ToLower(operands[2]))
		}
	case name == "COPY", name == "RUN":
		for _, option := range words[:options] {
			if match := fromOption.FindStringSubmatch(option); match != nil {
				s.use(match[1])
			}
		}
	}
}

func (s *imageScan) declare(declaration string) {
	name, fallback, _ := strings.Cut(declaration, "=")
	value, given := s.args[name]
	if !given {
		value = s.expand(fallback)
	}
	s.variables[name] = value
}

func (s *imageScan) isStage(name string) bool {
	return slices.Contains(s.stages, strings.ToLower(name))
}

func (s *imageScan) use(word string) {
	use := ImageUse{Text: word, Name: s.expand(word)}
	if use.Name != "" && !s.isStage(use.Name) && !slices.Contains(s.uses, use) {
		s.uses = append(s.uses, use)
	}
}

// maxWord is longer than any image's name. Without it, ARGs that repeat each other could grow exponentially.
const maxWord = 1024

// expand removes a word's quotes, and replaces its variables. It returns "" if it does not understand the word.
func (s *imageScan) expand(word string) string {
	lookup := func(name string) (string, bool) {
		value, ok := s.variables[name]
		return value, ok
	}
	if len(word) > maxWord {
		return ""
	}
	// Compose files and Dockerfiles share the shell's syntax for defaults and alternatives.
	expanded, err := template.SubstituteWithOptions(strings.Trim(word, `"'`), lookup, template.WithoutLogging)
	if err != nil || len(expanded) > maxWord {
		return ""
	}
	return expanded
}

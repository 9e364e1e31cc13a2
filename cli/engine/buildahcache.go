package engine

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

var (
	mountOption       = regexp.MustCompile(`--mount=(\S+)`)
	mountWithoutFiles = regexp.MustCompile(`(^|,)type=(cache|secret|ssh|tmpfs)(,|$)`)
	// unusualSyntax matches a here-document or an escape directive, after which a line may not be what it seems.
	unusualSyntax = regexp.MustCompile(`(?im)<<|^\W*#\s*escape\s*=`)
)

// guardBuildahCache changes a build so that Buildah's cache cannot return the result of other sources, which may even be those
// of another project. If that takes turning the cache off, it also returns the reason.
//
// Buildah leaves two things out of a step's key: mounted files, in some or all cases depending on its version (its issues 5400
// and 6609), and the values of the arguments in instructions such as ENV and USER (issue 5501).
func guardBuildahCache(b Build) (guarded Build, reason string) {
	keyed := addArgumentKeys(b.Text, b.Args)
	switch {
	case mountsFiles(b.Text):
		reason = "mounted files"
	case keyed == b.Text:
		return b, ""
	case unusualSyntax.MatchString(b.Text) || nameMatters(b.Dockerfile):
		reason = "build arguments"
	default:
		b.Dockerfile = ""
		b.Text = keyed
		return b, ""
	}
	b.Flags = append(slices.Clip(b.Flags), "--no-cache=true")
	return b, reason
}

// mountsFiles reports whether a Dockerfile may mount files from the build context, a stage or an image. A mount whose type it
// does not recognize counts too, because bind is the default.
func mountsFiles(dockerfile string) bool {
	for _, match := range mountOption.FindAllStringSubmatch(joinLines(dockerfile), -1) {
		options := match[1]
		if !mountWithoutFiles.MatchString(options) || strings.Contains(options, "from=") {
			return true
		}
	}
	return false
}

// nameMatters reports whether Buildah would treat a copy of the Dockerfile differently, because it preprocesses a file with
// this name, or finds an ignore file by it.
func nameMatters(dockerfile string) bool {
	if dockerfile == "" {
		return false
	}
	for _, suffix := range []string{".dockerignore", ".containerignore"} {
		if _, err := os.Lstat(dockerfile + suffix); !os.IsNotExist(err) {
			return true
		}
	}
	return strings.HasSuffix(dockerfile, ".in")
}

// addArgumentKeys puts another ARG before each ARG of a stage. Its name is a hash of the arguments up to that point, and
// Buildah does include names in its keys. A changed value therefore repeats the steps after it, as it does in Docker.
func addArgumentKeys(dockerfile string, args map[string]string) string {
	var keyed strings.Builder
	hash := sha256.New()
	inStage := false
	for _, instruction := range splitInstructions(dockerfile) {
		words := strings.Fields(joinLines(instruction))
		switch {
		case len(words) == 0:
		case strings.EqualFold(words[0], "FROM"):
			inStage = true
		case strings.EqualFold(words[0], "ARG"):
			fmt.Fprintf(hash, "%q", instruction)
			for _, declaration := range words[1:] {
				name, _, _ := strings.Cut(declaration, "=")
				value, given := args[name]
				fmt.Fprintf(hash, "%t%q", given, value)
			}
			if inStage {
				fmt.Fprintf(&keyed, "ARG holt_cache_key_%x=1\n", hash.Sum(nil)[:8])
			}
		}
		keyed.WriteString(instruction)
	}
	return keyed.String()
}

// splitInstructions cuts a Dockerfile after each line that is not continued. Together, the parts are the whole text.
func splitInstructions(dockerfile string) []string {
	var parts []string
	var part strings.Builder
	continued := false
	for line := range strings.Lines(dockerfile) {
		part.WriteString(line)
		content := strings.TrimSpace(strings.TrimPrefix(line, "\ufeff"))
		if content != "" && !strings.HasPrefix(content, "#") {
			continued = strings.HasSuffix(content, `\`)
		}
		if !continued {
			parts = append(parts, part.String())
			part.Reset()
		}
	}
	return append(parts, part.String())
}
